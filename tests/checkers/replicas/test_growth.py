"""Logs and memory that grow without bound are found; states that grow are not."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from checkers.exemptions import exemptions
from checkers.replicas.growth import Growth
from harness.planning.spec import RunSpec
from harness.running.run import execute
from nodes.raft.snapshots import Snapshots
from tests.checkers.histories import History, types
from tests.checkers.traces import Event, judge

Curve = Callable[[int], int]


def samples(
    log: Curve = lambda s: 100 + 5000 * s, memory: Curve = lambda _: 900, snapshots: Curve = lambda _: 0
) -> list[Event]:
    """Return ten seconds of a node that applies 100 entries a second."""
    events: list[Event] = []
    for s in range(10):
        usage = {"log_bytes": log(s), "data_bytes": memory(s), "snapshots": snapshots(s)}
        events += [("n0", "apply", {"index": 100 * s}, 1000 * s), ("n0", "usage", usage, 1000 * s)]
    return events


def found(events: list[Event], **options: Any) -> list[str]:
    return types(judge(Growth(), *events, **{"snapshot_entries": 20, "cache_bytes": 64_000, **options}))


def test_a_log_without_snapshots() -> None:
    assert found(samples()) == ["unbounded-log"]
    assert found(samples(), snapshot_entries=200) == []
    assert found(samples(), snapshot_entries=0) == []
    assert found(samples(), patience_s=9) == []
    assert found(samples(snapshots=lambda s: s // 2)) == []
    assert found(samples(log=lambda s: 1_000_000 + 5000 * s)) == [], (
        "a snapshot of this state does not pay off yet"
    )


@pytest.mark.parametrize(("before", "expected"), [(895, []), (0, ["unbounded-log"])])
def test_a_restarted_node_goes_on_from_what_it_had_applied(before: int, expected: list[str]) -> None:
    def usage(log: int, at_ms: int) -> Event:
        return ("n0", "usage", {"log_bytes": log, "data_bytes": 900, "snapshots": 0}, at_ms)

    restart: list[Event] = [("n0", "apply", {"index": before}, 0), ("n0", "started", {}, 1), usage(100, 1)]
    later: list[Event] = [("n0", "apply", {"index": 900}, 1000), usage(5000, 1000), usage(5000, 4000)]
    assert found([*restart, *later]) == expected


@pytest.mark.parametrize(
    ("family", "node", "excused"), [("disk", "n0", True), ("disk", "n1", False), ("link", "n0", False)]
)
def test_a_slow_disk_may_delay_a_snapshot(family: str, node: str, excused: bool) -> None:
    run = History()
    run.nemesis(family, {"fault": 0, "phase": "start", "targets": [node]})
    assert found(samples(), ops=run.ops) == ([] if excused else ["unbounded-log"])
    assert bool(exemptions(judge(Growth(), *samples(), ops=run.ops, snapshot_entries=20))) == excused


@pytest.mark.parametrize(("healed_ms", "verdict"), [(2900, "invalid"), (3100, "unknown")])
def test_a_fault_excuses_only_the_memory_that_grew_during_it(healed_ms: int, verdict: str) -> None:
    run = History()
    run.nemesis("link", {"fault": 0, "phase": "start", "targets": ["n1"]})
    run.nemesis("link", {"fault": 0, "phase": "stop"}, at_ms=healed_ms)
    events = samples(lambda _: 900, lambda s: 100_000 * s, lambda s: s)
    assert judge(Growth(), *events, ops=run.ops, cache_bytes=64_000).verdict == verdict


def test_memory_that_the_log_does_not_account_for() -> None:
    def grows(s: int) -> int:
        return 100_000 * s

    assert found(samples(lambda _: 900, grows, lambda s: s)) == ["unbounded-memory"]
    assert found(samples(lambda _: 900, grows, lambda s: s), cache_bytes=1_000_000) == []
    run = History()
    run.nemesis("link", {"fault": 0, "phase": "start", "targets": ["n1"]})
    assert found(samples(lambda _: 900, grows, lambda s: s), ops=run.ops) == [], "a peer may lag"
    assert found(samples(lambda s: grows(s) // 4, grows, lambda s: s)) == [], "the state grows"
    assert found(samples(lambda _: 900, lambda s: grows(min(s, 6)), lambda s: s)) == [], "a cache fills up"


@pytest.mark.parametrize("compacts", [True, False])
def test_raft_that_takes_no_snapshot(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, compacts: bool) -> None:
    if not compacts:
        monkeypatch.setattr(Snapshots, "is_due", lambda *_: False)
    spec = RunSpec(nodes=1, time_limit=6.0, rate=100, seed=1, options={"config": {"log_entries_max": 5}})
    result = next(r for r in execute(spec, tmp_path, report=False).results if r.checker == "growth")
    assert types(result) == ([] if compacts else ["unbounded-log"])
    assert bool(result.coverage["snapshots"]) == compacts
