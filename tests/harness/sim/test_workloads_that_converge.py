"""Sets, counters, registers and views of members on a system that converges: valid under faults, and told in time."""

from __future__ import annotations

import re
from pathlib import Path

import msgspec
import pytest

from harness.planning.spec import RunSpec
from harness.running.run import execute
from tests.harness.report.reader import payload
from tests.sample_size import sized

WORKLOADS = (
    "broadcast",
    "g-set",
    "g-counter",
    "pn-counter",
    "or-set",
    "or-sets",
    "lww-register",
    "mv-register",
    "membership",
)


def spec(workload: str, seed: int = 4) -> RunSpec:
    """Return a specification whose faults last long enough for members to be declared dead, mostly after 4 s."""
    return RunSpec(
        system="gossip",
        workload=workload,
        nemesis=["partition", "kill"],
        nodes=5,
        time_limit=25.0,
        interval=10.0,
        rate=20.0,
        seed=seed,
        options={"config": {"suspicion_max_timeout_mult": 1}},
    )


@pytest.mark.nightly
@pytest.mark.parametrize("workload", WORKLOADS)
def test_the_sound_build_is_valid(tmp_path: Path, workload: str) -> None:
    found = execute(spec(workload), tmp_path, report=workload == "g-set")
    assert found.verdict == "valid", [(r.checker, r.why) for r in found.results if r.why]
    judged = {result.checker: result.coverage for result in found.results}
    assert judged["membership"]["declared_dead"] > 0
    if workload != "membership":
        lags = found.summary["convergence"]["lag_ms"]
        assert 0 < lags["p50"] <= lags["max"]
    if workload == "g-set":
        assert payload((tmp_path / "report.html").read_text())["spreading"]


@pytest.mark.nightly
@pytest.mark.parametrize("workload", sized(["g-set"], ["g-set", "lww-register"]))
def test_members_that_lose_their_disks_get_from_the_others_what_these_have(
    tmp_path: Path, workload: str
) -> None:
    run = msgspec.structs.replace(
        spec(workload), nemesis=["disk:lost"], interval=4.0, rate=sized(20.0, 100.0)
    )
    found = execute(run, tmp_path, report=False)
    assert found.verdict == "valid", [(r.checker, r.why) for r in found.results if r.why]
    assert found.summary["bite"]["disk"]["bit"] > 3


@pytest.mark.nightly
def test_what_a_lost_disk_excuses_stops_no_run(tmp_path: Path) -> None:
    run = msgspec.structs.replace(
        spec("lww-register", 1), nemesis=["disk:lost"], interval=1.0, rate=100.0, stop_on_violation=True
    )
    found = execute(run, tmp_path, report=False)
    assert (found.verdict, found.summary["stopped"]) == ("valid", None)


@pytest.mark.nightly
@pytest.mark.parametrize("workload", WORKLOADS)
@pytest.mark.splitbrain(seeds=30)
def test_so_it_is_with_other_seeds(tmp_path: Path, workload: str, seed: int) -> None:
    found = execute(spec(workload, seed), tmp_path, report=False)
    assert found.verdict == "valid", [(r.checker, r.why) for r in found.results if r.why]


@pytest.mark.nightly
def test_an_element_that_should_be_gone_is_told_to_somebody_who_was_not_there(tmp_path: Path) -> None:
    """The text names the element, who removed it, where it still is, and why."""
    run = msgspec.structs.replace(
        spec("or-set"), nemesis=["partition"], bug="early-collection", interval=8.0, rate=40.0
    )
    for seed in range(1, 20):
        execute(msgspec.structs.replace(run, seed=seed), tmp_path)
        page = (tmp_path / "report.html").read_text()
        headline = re.search(r"element (\d+) was present after its removal", page)
        if headline is not None:
            break
    assert headline is not None
    assert re.search(
        rf"{headline[1]} was present.* client \d+ at n\d .*removed.*\(invoked at \d+\.\d+ s\)", page
    )
    assert "never learned" in page
    assert "discard tombstones" in page
