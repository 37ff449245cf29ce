"""Faults that wait for a write under other faults. The simulator stands in for a real cluster."""

import pytest

from checkers.faults import faults
from checkers.history import read
from harness.planning.plan import make_plan
from harness.planning.spec import SECOND, RunSpec
from harness.running.faults.nemesis_driver import AwaitedWrite
from harness.running.run import execute
from nemeses.fault import Fault


@pytest.fixture(autouse=True)
def awaits_writes(monkeypatch):
    for module in ("ending.quiet_period", "phases"):
        monkeypatch.setattr(
            f"harness.running.{module}.awaited_write", lambda _, reads: AwaitedWrite(reads, 5 * SECOND)
        )


@pytest.fixture
def run(tmp_path):
    def after_killing(target, **checker):
        schedule = [
            Fault(start_ms=1500, stop_ms=1600, family="kill", shape="explicit", target=target),
            Fault(start_ms=1550, stop_ms=2000, family="pause", shape="one", target="one", after_write=True),
        ]
        spec = RunSpec(nodes=4, seed=1, rate=30, time_limit=3, faults=schedule, options={"checker": checker})
        return execute(make_plan(spec), tmp_path, report=False), list(read(tmp_path / "history.jsonl"))

    return after_killing


def test_the_earlier_fault_lasts_until_the_rest_of_the_cluster_has_written(run):
    outcome, history = run("leader")
    kill, pause = faults(history)
    between = history[kill.start.index : pause.start.index]
    assert outcome.verdict == "valid"
    assert any(op.type != "invoke" and op.f in ("write", "cas") for op in between)
    assert kill.start.time + SECOND // 10 < pause.start.time < kill.stop.time < pause.stop.time
    assert "late_s" not in outcome.summary


@pytest.mark.parametrize(("may_fail", "verdict"), [(2, "invalid"), (1, "unknown")])
def test_a_cluster_that_never_writes_is_healed_and_does_not_pass(run, may_fail, verdict):
    outcome, history = run(("n0", "n1"), may_fail=may_fail)
    [kill] = [fault for fault in faults(history) if fault.start]
    assert outcome.verdict == verdict
    assert kill.stop.time - kill.start.time > 5 * SECOND


def test_faults_that_wait_for_one_another_still_end(tmp_path):
    pause = {"family": "pause", "shape": "one", "target": "one"}
    schedule = [
        Fault(start_ms=0, stop_ms=5000, family="restart", shape="explicit", target=("n0",)),
        Fault(start_ms=1000, stop_ms=2000, family="restart", shape="explicit", target=("n1",)),
        Fault(start_ms=3000, stop_ms=3500, after_write=True, **pause),
    ]
    spec = RunSpec(nodes=5, seed=1, rate=1, time_limit=6, faults=schedule)
    execute(make_plan(spec), tmp_path, report=False)
    assert [fault for fault in faults(list(read(tmp_path / "history.jsonl"))) if fault.stop]


@pytest.mark.parametrize(("target", "verdict"), [("leader", "valid"), (("n0", "n1"), "invalid")])
def test_a_crash_lasts_until_the_others_have_written_or_have_had_the_time(tmp_path, target, verdict):
    crash = Fault(
        start_ms=1500, stop_ms=1550, family="kill", shape="explicit", target=target, until_write=True
    )
    options = {"checker": {"may_fail": 2}}
    spec = RunSpec(nodes=4, seed=1, rate=30, time_limit=2, faults=[crash], options=options)
    outcome = execute(make_plan(spec), tmp_path, report=False)
    history = list(read(tmp_path / "history.jsonl"))
    [kill] = faults(history)
    served = [op for op in history[kill.start.index : kill.stop.index] if op.type == "ok"]
    assert outcome.verdict == verdict
    assert bool(served) == (verdict == "valid") == (kill.stop.time - kill.start.time < 5 * SECOND)
