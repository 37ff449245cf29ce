"""Faults whose name has a duration."""

from __future__ import annotations

from itertools import pairwise
from pathlib import Path

import pytest

import splitbrain
from checkers.faults import faults
from checkers.history import read
from harness.errors import UsageError
from harness.planning.fields import command_of
from harness.planning.plan import make_plan
from harness.planning.random_streams import Streams
from harness.planning.spec import SECOND, RunSpec
from nemeses.aiming import aim
from nemeses.schedule import check_faults, plan

PLACES = {"api": ["api"], "db": ["db"], "30s": ["30s"]}


@pytest.mark.parametrize(
    ("name", "nodes", "length_ms"),
    [
        ("kill:db:30s", ("db",), 30_000),
        ("pause:db:2m", ("db",), 120_000),
        ("partition:api/db:1.5s", ("api",), 1_500),
        ("kill:all:api:250ms", ("api",), 250),
        ("kill:1h", (), 3_600_000),
        ("kill:leader:5s", (), 5_000),
        ("kill:30s", ("30s",), 0),
        ("kill:30s:5s", ("30s",), 5_000),
    ],
)
def test_a_duration_ends_a_name_unless_a_service_is_called_that(
    name: str, nodes: tuple[str, ...], length_ms: int
) -> None:
    found = aim(name, PLACES)
    assert (found.nodes, found.length_ms) == (nodes, length_ms)


@pytest.mark.parametrize(
    "name",
    ["kill:n0:30", "kill:30sec", "kill:0s", "kill:13h", "kill:5s:n0", "kill:crash-loop:5s", "step:5s"],
)
def test_a_duration_that_cannot_be_kept_is_rejected(name: str) -> None:
    with pytest.raises(UsageError, match="duration"):
        make_plan(RunSpec(nemesis=[name]))


@pytest.mark.parametrize("heal", ["all", "quorum"])
@pytest.mark.parametrize("time_limit", [1.0, 40.0, 400.0])
def test_the_time_limit_grows_to_hold_every_fault(time_limit: float, heal: str) -> None:
    names = ["kill:n1:30s", "partition", "pause:7s"]
    planned = make_plan(RunSpec(nemesis=names, time_limit=time_limit, heal=heal))  # type: ignore[arg-type]
    healed = [fault for fault in planned.schedule.faults if not fault.permanent]
    lengths = {(fault.family, fault.stop_ms - fault.start_ms) for fault in healed}
    assert {one for one in lengths if one[0] != "partition"} == {("kill", 30_000), ("pause", 7_000)}
    assert any(fault.family == "partition" for fault in healed)
    assert max(fault.end_ms for fault in healed) < 1_000 * planned.spec.time_limit
    assert (planned.spec.time_limit == time_limit) == (time_limit == 400)
    assert make_plan(planned.spec).schedule == planned.schedule
    assert ",".join(names) in command_of(planned.spec)


def test_the_faults_of_an_application_take_turns_and_repeat_if_there_is_time() -> None:
    names = ["kill:db:10s", "partition:api/db:5s", "restart:api"]
    found = plan(names, ["api", "db"], 100_000, 3_000, Streams(1).stream("s"), places=PLACES, take_turns=True)
    check_faults(found.faults)
    assert all(one.end_ms < after.start_ms for one, after in pairwise(found.faults))
    assert all(fault.when_ready for fault in found.faults)
    assert [fault.family for fault in found.faults].count("kill") == 2


def test_long_and_short_byzantine_faults_share_their_nodes() -> None:
    for seed in range(5):
        spec = RunSpec(system="bft", nodes=4, nemesis=["byzantine", "byzantine:5s"], seed=seed)
        assert len({fault.target for fault in make_plan(spec).schedule.faults}) == 1


def test_a_run_keeps_the_node_down_for_that_long(tmp_path: Path) -> None:
    result = splitbrain.run("raft", nemesis=["kill:n1:12s"], nodes=3, rate=10, time_limit=1, store=tmp_path)
    assert result.directory is not None
    [fault] = faults(read(result.directory / "history.jsonl"))
    assert fault.stop is not None
    assert (result.verdict, (fault.stop.time - fault.since) // SECOND) == ("valid", 12)
