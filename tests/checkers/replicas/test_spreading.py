"""How long updates are on their way, with and without faults."""

from __future__ import annotations

from typing import Any

import pytest

from checkers.replicas.spreading import Spreading
from checkers.result import Result
from tests.checkers.histories import History, excused
from tests.checkers.traces import Event, judge
from tests.text import mentions

NODES = ("n0", "n1", "n2")


def update(n: int, at_ms: int) -> Event:
    return ("n0", "update", {"id": f"n0:{n}", "f": "add", "value": n}, at_ms)


def learned(node: str, n: int, at_ms: int) -> Event:
    return (node, "learned", {"id": f"n0:{n}", "from": "n0"}, at_ms)


def judged(*events: Event, faults: tuple[tuple[int, int], ...] = (), **options: Any) -> Result:
    h = History()
    for number, (start, stop) in enumerate(faults):
        h.nemesis("partition", {"fault": number, "phase": "start", "targets": []}, at_ms=start)
        h.nemesis("partition", {"fault": number, "phase": "stop", "targets": []}, at_ms=stop)
    return judge(Spreading(), *events, ops=h.ops, **{"nodes": NODES, **options})


def test_lags_are_counted_by_update_and_member() -> None:
    events = [update(1, 0), learned("n1", 1, 10), update(2, 20), learned("n2", 1, 30), learned("n1", 2, 100)]
    again = learned("n1", 1, 5000)  # it had lost it in a crash: no news
    result = judged(*events, again)
    assert result.verdict == "valid"
    coverage = result.coverage
    assert (coverage["updates"], coverage["learned"], coverage["never_learned"]) == (2, 3, 1)
    assert (coverage["lag_ms"]["p50"], coverage["lag_ms"]["max"]) == (30, 80)
    assert [(p["half_ms"], p["all_ms"]) for p in coverage["curve"]] == [(10, 30), (80, 80)]


def test_time_under_faults_does_not_count() -> None:
    events = [update(1, 1000), learned("n1", 1, 9000)]
    for faults, wait in (
        ((), 8000),
        (((500, 8000),), 1000),
        (((2000, 3000), (4000, 8500)), 1000),
        (((0, 500), (8000, 20_000)), 7000),
        (((1000, 9000),), 0),
    ):
        assert judged(*events, faults=faults).coverage["lag_without_faults_ms"]["max"] == wait
    split = ((500, 8000),)
    assert judged(*events, faults=split, max_convergence_s=1).verdict == "unknown", "all was excused"
    prompt = judged(events[0], learned("n2", 1, 1010), events[1], faults=split, max_convergence_s=1)
    assert (prompt.verdict, excused(prompt)) == ("valid", [(1, 2)])
    late = judged(*events, faults=split, max_convergence_s=0.9)
    assert mentions(late.anomalies[0].explanation, "n1", "9.000000 s", "1.000000 s", "0.900000 s")


def test_a_run_without_updates_has_nothing_to_spread() -> None:
    assert judged().why == "no operations were invoked"
    assert "second node" in judged(update(1, 0)).why
    h = History()
    h.done(0, "read", result=[])
    assert judge(Spreading(), ops=h.ops, nodes=NODES).verdict == "valid"
    h.done(0, "add", 1)
    assert "update events" in judge(Spreading(), ops=h.ops, nodes=NODES).why


@pytest.mark.parametrize(("away", "verdict"), [("n0", "valid"), ("n1", "valid"), ("n2", "invalid")])
def test_a_permanent_fault_excuses_only_the_updates_from_and_to_its_node(away: str, verdict: str) -> None:
    h = History()
    h.permanent("link", away, at_ms=0)
    events = [update(1, 1000), learned("n2", 1, 1010), learned("n1", 1, 9000)]
    assert judge(Spreading(), *events, ops=h.ops, nodes=NODES, max_convergence_s=1).verdict == verdict


def test_updates_that_a_node_never_reported_are_mentioned() -> None:
    everywhere = [update(1, 0), learned("n1", 1, 10), learned("n2", 1, 10)]
    assert not judged(*everywhere).tolerated
    result = judged(*everywhere, update(2, 20), update(3, 30), learned("n1", 3, 40))
    assert (result.verdict, [(one.type, one.count) for one in result.tolerated]) == (
        "valid",
        [("never-learned", 2)],
    )


@pytest.mark.parametrize(("at_ms", "missing"), [(900, 2), (1001, 0)])
def test_the_updates_of_the_probe_have_no_time_to_spread(at_ms: int, missing: int) -> None:
    h = History()
    h.nemesis("probe", {"sent": 1000 * 10**6}, at_ms=1002)
    events = [update(1, 0), learned("n1", 1, 10), learned("n2", 1, 30), update(2, at_ms)]
    assert judge(Spreading(), *events, ops=h.ops, nodes=NODES).coverage["never_learned"] == missing
