"""Faults excuse slow decisions only while they last, or if the cluster cannot tolerate them."""

from __future__ import annotations

import pytest

from checkers.byzantine.rounds import BftProgress
from tests.checkers.histories import History, excused
from tests.checkers.traces import MS, Event, judge

KEYS = {f"n{n}": f"{n:064x}" for n in range(4)}
SLOW: list[Event] = [
    ("n0", "started", {"chain": "test", "keys": KEYS, "clients": f"{9:064x}"}),
    *(("n0", "role", {"height": 1, "round": at}, 1000 + at) for at in range(1, 5)),
    ("n0", "decide", {"height": 2, "round": 0}, 5000),
]


@pytest.mark.parametrize(("dead", "verdict"), [(["n3"], "invalid"), (["n2", "n3"], "valid")])
def test_a_tolerated_permanent_fault_excuses_nothing(dead: list[str], verdict: str) -> None:
    run = History()
    run.permanent("link", *dead, at_ms=0)
    assert judge(BftProgress(), *SLOW, ops=run.ops, rounds_max=3).verdict == verdict


@pytest.mark.parametrize(
    ("healed_ms", "verdict", "counts"), [(1000, "invalid", []), (1001, "valid", [(1, 2)])]
)
def test_a_fault_excuses_only_the_rounds_that_began_during_it(healed_ms, verdict, counts) -> None:
    run = History()
    run.nemesis("link", {"fault": 0, "phase": "start", "targets": ["n3"]})
    run.nemesis("link", {"fault": 0, "phase": "stop"}, at_ms=healed_ms)
    result = judge(BftProgress(), *SLOW, ops=run.ops, rounds_max=3)
    assert (result.verdict, excused(result)) == (verdict, counts)


@pytest.mark.parametrize(("since_ms", "verdict"), [(1000, "valid"), (1005, "invalid")])
def test_a_fault_counts_from_when_its_injection_began(since_ms, verdict) -> None:
    run = History()
    run.nemesis("link", {"fault": 0, "phase": "start", "targets": ["n3"], "since": since_ms * MS}, at_ms=2000)
    run.nemesis("link", {"fault": 0, "phase": "stop"}, at_ms=3000)
    assert judge(BftProgress(), *SLOW, ops=run.ops, rounds_max=3).verdict == verdict
