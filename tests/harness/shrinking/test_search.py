"""The smallest schedule that still fails."""

from __future__ import annotations

from collections import Counter
from pathlib import Path

import pytest

from harness.diagnosis.console import run_headline
from harness.planning.spec import RunSpec
from harness.shrinking.delta_debugging import fewer_faults, reseeded, weaker_faults
from harness.shrinking.search import fails
from nemeses.fault import Fault
from nemeses.schedule import Schedule


def numbered(*starts: int) -> Schedule:
    return Schedule(
        faults=[
            Fault(start_ms=start, stop_ms=start + 100, family="kill", shape="one", target="one")
            for start in starts
        ]
    )


def smallest(schedule, fails) -> Schedule:
    spec = fewer_faults(RunSpec(faults=schedule.faults), lambda specs: next(filter(fails, specs), None))
    return Schedule(faults=spec.faults)


def test_only_the_faults_that_it_takes_stay() -> None:
    assert smallest(numbered(*range(8)), lambda s: {2, 5} <= {f.start_ms for f in s.faults}) == numbered(2, 5)


def test_faults_that_stand_for_each_other_are_not_both_kept() -> None:
    assert smallest(numbered(1, 2, 3), lambda s: len(s.faults) >= 2) == numbered(1, 2)


def test_what_fails_without_any_fault_keeps_none() -> None:
    assert smallest(numbered(1, 2), lambda _: True) == Schedule()


def test_a_link_is_never_disturbed_by_nothing() -> None:
    late = Fault(
        start_ms=0, stop_ms=100, family="link", shape="delay", target=("n0",), parameters={"delay_us": 50_000}
    )
    spec = weaker_faults(
        RunSpec(faults=[late]), lambda specs: next((s for s in specs if s.faults[0].family == "link"), None)
    )
    assert spec.faults[0].parameters["delay_us"] >= 1_000


def test_short_runs_with_few_faults_get_the_most_seeds() -> None:
    tried = Counter(len(run.faults) for run in reseeded(RunSpec(), numbered(1000, 2000, 3000), 5000))
    assert tried[1] == tried[2] > tried[3] > 0


@pytest.mark.nightly
def test_of_a_run_that_need_not_fail_again_the_record_is_kept(tmp_path: Path) -> None:
    spec = RunSpec(bug="no-sessions", nemesis=["partition", "link"], seed=2, nodes=3, time_limit=5, rate=100)
    kept = tmp_path / "kept"
    (kept / "older").mkdir(parents=True)
    assert not fails("set-full:lost", kept, spec)
    assert [path.name for path in kept.iterdir()] == ["older"]
    assert fails("linearizability:nonlinearizable", kept, spec)
    assert run_headline(kept)[0].startswith("Guarantee: Linearizability")
    assert not (kept / "older").exists()
