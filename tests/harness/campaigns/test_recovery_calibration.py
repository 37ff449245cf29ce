"""How long a system takes to serve again: as it says, or as one run shows, in which its leader goes."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import msgspec
import pytest

import harness.running.run
from checkers.result import Result
from harness.campaigns.recovery_calibration import LEAST_S, Recoveries, recovery_s
from harness.errors import HarnessError
from harness.planning.plan import looked_up
from harness.planning.spec import RunSpec
from harness.running.run import Outcome
from harness.systems.port import Adapter

CLIENT = """
command, port = ["true"], 9000
class Client:
    open = invoke = close = lambda *_: None
"""


@pytest.fixture
def theirs(tmp_path: Path) -> RunSpec:
    path = tmp_path / "mine.py"
    path.write_text(CLIENT)
    return RunSpec(system=str(path), env="process", nodes=3, nemesis=["kill"])


def answering(monkeypatch: pytest.MonkeyPatch, *gaps_ms: float, answered: int = 9) -> list[RunSpec]:
    """Replace runs by fakes whose longest times without an answer are these. Returns the list of runs made."""
    made: list[RunSpec] = []

    def execute(spec: RunSpec, folder: Path, **_: Any) -> Outcome:
        made.append(spec)
        coverage = {"answered": answered, "longest_gap_ms": gaps_ms[len(made) - 1]}
        return Outcome("valid", [Result("valid", "availability", coverage=coverage)], {}, folder)

    monkeypatch.setattr(harness.running.run, "execute", execute)
    return made


def test_one_run_of_each_size_measures_it(theirs: RunSpec, monkeypatch: pytest.MonkeyPatch) -> None:
    made = answering(monkeypatch, 2_600.0, 4_000.0)
    known = Recoveries()
    assert [known.with_recovery_time(theirs).recovery_s for _ in range(2)] == [2.6, 2.6]
    assert known.with_recovery_time(msgspec.structs.replace(theirs, nodes=5)).recovery_s == 4.0
    assert [spec.nodes for spec in made] == [3, 5]
    first = made[0].faults[0]
    assert (first.family, first.target) == ("kill", "leader")
    assert first.stop_ms < made[0].time_limit * 1_000


def test_leases_outlast_a_recovery(theirs: RunSpec, monkeypatch: pytest.MonkeyPatch) -> None:
    Path(theirs.system).write_text(CLIENT + "requests = {'grant', 'release'}\n")
    answering(monkeypatch, 2_600.0)
    run = msgspec.structs.replace(theirs, workload="lease", interval=1.0)
    asked = {
        stated: looked_up(
            Recoveries().with_recovery_time(msgspec.structs.replace(run, options=options))
        ).workload_options
        for stated, options in ((False, {}), (True, {"workload": {"ttl_ms": 700}}))
    }
    assert {stated: options["ttl_ms"] for stated, options in asked.items()} == {False: 5_200, True: 700}


@pytest.mark.parametrize("stated", [{"interval": 2.0}, {"recovery_s": 7.0}, {"nemesis": []}])
def test_what_a_run_states_is_kept(stated: dict[str, Any]) -> None:
    spec = RunSpec(**{"nemesis": ["kill"], **stated})
    assert Recoveries().with_recovery_time(spec) == spec


def test_what_a_system_says_is_believed(theirs: RunSpec, monkeypatch: pytest.MonkeyPatch) -> None:
    said = [
        recovery_s(looked_up(RunSpec(options={"config": {"election_ms_max": ms}}))) for ms in (300, 3_000)
    ]
    assert said == [0.45, 4.5]
    monkeypatch.setattr(Adapter, "recovery_s", 3.0)
    assert recovery_s(looked_up(theirs)) == 3.0


def test_nothing_is_known_where_the_run_could_not_tell(
    theirs: RunSpec, monkeypatch: pytest.MonkeyPatch
) -> None:
    answering(monkeypatch, 3.0)
    assert recovery_s(looked_up(theirs)) == LEAST_S, "members take as long to start"
    answering(monkeypatch, 9_000.0, answered=0)
    assert recovery_s(looked_up(theirs)) is None

    def execute(*_: Any, **__: Any) -> Outcome:
        raise HarnessError("no member starts")

    monkeypatch.setattr(harness.running.run, "execute", execute)
    assert recovery_s(looked_up(theirs)) is None
