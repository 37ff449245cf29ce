"""Faults keep within what a protocol says it tolerates."""

import pytest
from msgspec.structs import replace

from harness.cli.init_templates import PROTOCOL
from harness.errors import UsageError
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.planning.subject import fair_damage
from harness.sim.disk import SimFiles
from nemeses.fault import Fault
from nemeses.port import Damage
from nodes.description import System
from nodes.kernel import Record
from nodes.raft.system import SYSTEM as RAFT
from nodes.wal import Wal


def declaring(tmp_path, drift_ppm, **fields):
    change = f"\nimport msgspec\nSYSTEM = msgspec.structs.replace(SYSTEM, drift_ppm={drift_ppm})\n"
    (tmp_path / "mine.py").write_text(PROTOCOL + change)
    return RunSpec(system=str(tmp_path / "mine.py"), **fields)


def rates(spec):
    plans = (make_plan(replace(spec, seed=seed)) for seed in range(5))
    return {f.parameters["rate_ppm"] for plan in plans for f in plan.schedule.faults if f.shape == "drift"}


@pytest.mark.parametrize(("declared", "greatest"), [(100_000, 100_000), (None, 900_000), (0, None)])
def test_generated_drift_reaches_the_declared_limit(tmp_path, declared, greatest):
    assert max(map(abs, rates(declaring(tmp_path, declared, nemesis=["clock"]))), default=None) == greatest


def test_drift_cannot_be_generated_if_none_is_tolerated(tmp_path):
    with pytest.raises(UsageError, match="drift_ppm"):
        make_plan(declaring(tmp_path, 0, nemesis=["clock:drift"]))


def test_a_handwritten_drift_may_exceed_the_limit(tmp_path):
    drift = Fault(
        start_ms=0, stop_ms=9, family="clock", shape="drift", target="all", parameters={"rate_ppm": 500_000}
    )
    assert rates(declaring(tmp_path, 1000, faults=[drift])) == {500_000}


class State(Record, frozen=True, tag="state"):
    text: str


@pytest.mark.parametrize(("tolerates", "kept"), [((), True), (("disk:bit-flip",), False)])
def test_state_that_only_a_snapshot_holds_is_lost_only_if_that_is_tolerated(tolerates, kept):
    files, installed = SimFiles(), State("received from a peer" * 50)
    log = Wal(files, State)
    log.recover()
    log.compact([installed])
    log.sync()
    log.mark_synced()
    system = System("mine", RAFT.build, None, State, frozenset(), tolerates=frozenset(tolerates))
    assert files.damage(fair_damage(RunSpec(system="mine.py"), system, Damage("bit-flip", 500_000)))
    assert (Wal(files, State).recover() == [installed]) is kept
