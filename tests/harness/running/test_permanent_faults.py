"""Faults that never heal: how they are planned, injected, audited, checked, shrunk and reported."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import msgspec
import pytest

from checkers.faults import away, faults, phase_position
from checkers.history import Op
from harness.errors import UsageError
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import Outcome, execute
from harness.shrinking.delta_debugging import pinned
from nemeses.fault import Fault
from nemeses.schedule import MalformedScheduleError, Schedule, parse_yaml, to_yaml


def stays(family: str, shape: str, target: Any, start_ms: int = 500, **parameters: Any) -> Fault:
    return Fault(
        start_ms=start_ms,
        stop_ms=1000,
        family=family,
        shape=shape,
        target=target,
        parameters=parameters,
        permanent=True,
    )


def run(folder: Path, *planned: Fault, report: bool = False, **fields: Any) -> tuple[Outcome, list[Op]]:
    spec = RunSpec(
        **{"nodes": 3, "time_limit": 2.5, "quiet": 0.5, "rate": 20, "faults": list(planned), **fields}
    )
    outcome = execute(spec, folder, report=report)
    lines = (folder / "history.jsonl").read_bytes().splitlines()
    return outcome, [msgspec.json.decode(line, type=Op) for line in lines]


def test_the_field_is_written_only_when_it_is_set() -> None:
    fault = stays("kill", "one", ("n0",))
    assert parse_yaml(to_yaml(Schedule(faults=[fault]))).faults == [fault]
    assert "permanent" not in to_yaml(Schedule(faults=[msgspec.structs.replace(fault, permanent=False)]))


@pytest.mark.parametrize("change", [{"permanent": False}, {"start_ms": 5}, {"target": "leader"}])
def test_a_node_never_starts_only_by_name_and_from_the_beginning(change: dict[str, Any]) -> None:
    fault = msgspec.structs.replace(stays("kill", "never-starts", ("n0",), 0), **change)
    with pytest.raises(MalformedScheduleError, match="requires `permanent: true`, `start_ms: 0`"):
        parse_yaml(to_yaml(Schedule(faults=[fault])))


@pytest.mark.parametrize(
    ("fields", "counts"),
    [
        ({"nodes": 5}, {1, 2}),
        ({"system": "bft", "nodes": 7, "nemesis": ["byzantine"], "liars": 1}, {1}),
        ({"system": "bft", "nodes": 4, "nemesis": ["byzantine"]}, {0}),
        (
            {"system": "gossip", "workload": "g-set", "nodes": 5, "options": {"config": {"overlay": "ring"}}},
            {1},
        ),
    ],
)
def test_the_plan_leaves_a_quorum(fields: dict[str, Any], counts: set[int]) -> None:
    plans = [make_plan(RunSpec(heal="quorum", seed=seed, **fields)) for seed in range(8)]
    assert {sum(fault.permanent for fault in plan.schedule.faults) for plan in plans} == counts


@pytest.mark.parametrize("fields", [{"nodes": 2}, {"faults": [stays("kill", "one", "one")]}])
def test_a_quorum_that_cannot_be_planned_is_rejected(fields: dict[str, Any]) -> None:
    with pytest.raises(UsageError, match="heal"):
        make_plan(RunSpec(heal="quorum", **fields))


@pytest.mark.nightly_except("from 500 ms kill:leader leader", "from 500 ms partition:one-way leader")
@pytest.mark.parametrize(
    "fault",
    [
        stays("kill", "leader", "leader"),
        stays("kill", "never-starts", ("n0",), 0),
        stays("power-loss", "one", "one"),
        stays("pause", "leader", "leader"),
        stays("partition", "one-way", "leader", direction="in"),
        stays("partition", "partial", "leader"),
        stays("disk", "slow", "follower", delay_us=50_000),
    ],
    ids=str,
)
def test_the_remaining_nodes_serve_and_get_the_final_reads(fault: Fault, tmp_path: Path) -> None:
    outcome, history = run(tmp_path, fault)
    (recorded,) = faults(history)
    assert (outcome.verdict, recorded.stop, recorded.took_effect) == ("valid", None, True)
    final = {op.node for op in history[phase_position(history, "final") :] if op.type == "invoke"}
    assert final == {"n0", "n1", "n2"} - away([recorded])
    assert len(final) == 2


def test_the_healing_of_another_fault_does_not_restart_the_node(tmp_path: Path) -> None:
    other = Fault(start_ms=300, stop_ms=1500, family="kill", shape="explicit", target=("n1",))
    outcome, _ = run(tmp_path, other, stays("kill", "explicit", ("n1",)))
    assert outcome.verdict == "valid"
    assert (tmp_path / "trace.jsonl").read_text().count('"node":"n1","kind":"started"') == 1


def test_a_write_that_only_an_absent_node_holds_is_not_lost(tmp_path: Path) -> None:
    cut = stays("partition", "explicit", ("n0",))
    config = {
        "probe_interval_ms": 100,
        "probe_timeout_ms": 50,
        "reconnect_interval_ms": 300,
        "gossip_interval_ms": 20,
    }
    outcome, history = run(tmp_path, cut, system="gossip", workload="g-set", options={"config": config})
    assert any((op.type, op.f, op.node) == ("ok", "add", "n0") and op.time > 10**9 for op in history)
    assert outcome.verdict == "valid"


@pytest.mark.nightly_except("0")
@pytest.mark.parametrize("seed", range(4))
def test_crashed_gossip_nodes_do_not_keep_two_survivors_apart(tmp_path: Path, seed: int) -> None:
    crashes = stays("kill", "explicit", tuple(f"n{i}" for i in range(2, 9)))
    cut = Fault(start_ms=600, stop_ms=8000, family="partition", shape="explicit", target=("n0",))
    config = {"probe_interval_ms": 100, "probe_timeout_ms": 50, "lifeguard": False}
    settings = {"system": "gossip", "workload": "g-set", "nodes": 9, "time_limit": 9, "seed": seed}
    outcome, _ = run(tmp_path, crashes, cut, options={"config": config}, **settings)
    assert outcome.verdict == "valid"
    events = map(msgspec.json.decode, (tmp_path / "trace.jsonl").read_bytes().splitlines())
    reunited = min(e["time"] for e in events if e["kind"] == "learned" and e["time"] > 8 * 10**9)
    assert reunited < 11.5 * 10**9  # simulated time: about one reconnect interval after the heal


def test_a_run_is_pinned_and_reported_with_its_permanent_faults(tmp_path: Path) -> None:
    spec = RunSpec(nodes=5, time_limit=2, quiet=0.5, rate=10, heal="quorum")
    _, history = run(tmp_path, report=True, **msgspec.structs.asdict(spec))
    same = pinned(spec, make_plan(spec).schedule, history)
    _, again = run(tmp_path / "again", **msgspec.structs.asdict(same))
    assert away(faults(again)) == away(faults(history)) != set()
    assert "effect was measured" not in (tmp_path / "report.html").read_text()
