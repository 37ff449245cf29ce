"""Members come to rest when requests do."""

from __future__ import annotations

import pytest

from checkers.history import Op
from checkers.liveness.rest import Rest
from tests.checkers.histories import History, types
from tests.checkers.traces import Event, judge

BEGIN: list[Event] = [("n0", "started", {}, 0), ("n1", "started", {}, 0)]


def asked(*, again_ms: int = 40_000, fault: tuple[int, int] | None = None) -> list[Op]:
    """Return a request at the beginning, one at the end, and a fault between them if asked."""
    h = History()
    h.done(0, "write", 1, at_ms=0)
    for at_ms, what in zip(fault or (), ("start", "stop"), strict=False):
        h.nemesis("pause", {"fault": 0, "phase": what, "targets": ["n1"]}, at_ms=at_ms)
    h.done(0, "read", 1, at_ms=again_ms)
    return h.ops


def usage(at_ms: int, *, sent: int = 0, data: int | None = 0, log: int = 0) -> Event:
    return ("n0", "usage", {"data_bytes": data, "log_bytes": log, "sent_bytes": sent}, at_ms)


def found(*events: Event, ops: list[Op] | None = None, **options: object) -> list[str]:
    return types(judge(Rest(), *BEGIN, *events, ops=ops or asked(), nodes=["n0", "n1"], **options))


@pytest.mark.parametrize(
    ("last", "expected"),
    [
        (usage(30_000, sent=320_000), []),
        (usage(30_000, sent=320_001), ["still-sending"]),
        (usage(30_000, data=16_000), []),
        (usage(30_000, data=16_001), ["still-growing"]),
        (usage(30_000, log=16_001), ["still-growing"]),
        (usage(30_000, data=None), []),
    ],
)
def test_what_members_may_still_do_at_rest(last: Event, expected: list[str]) -> None:
    assert found(usage(10_000), last) == expected


def test_who_holds_much_may_vary_by_a_tenth() -> None:
    assert found(usage(10_000, data=1_000_000), usage(30_000, data=1_100_000)) == []
    assert found(usage(10_000, data=1_000_000), usage(30_000, data=1_200_000)) == ["still-growing"]


def test_slower_systems_send_fewer_heartbeats() -> None:
    busy = [usage(10_000), usage(30_000, sent=100_000)]
    assert found(*busy) == []
    assert found(*busy, patience_s=20) == ["still-sending"]


GROWS = [usage(10_000), usage(20_000, log=99_000)]


@pytest.mark.parametrize(
    ("events", "ops"),
    [
        ([usage(1000), usage(4000, log=99_000)], asked()),  # they may still be at work
        (GROWS, asked(again_ms=12_000)),  # the next request came
        (GROWS, asked(fault=(11_000, 14_000))),
        ([*GROWS, ("n1", "learned", {"id": "n0:1"}, 21_000)], asked()),  # there was still news
        ([GROWS[0], ("n0", "started", {}, 15_000), GROWS[1]], asked()),  # another life
    ],
)
def test_who_is_not_at_rest_is_not_judged(events: list[Event], ops: list[Op]) -> None:
    result = judge(Rest(), *BEGIN, *events, ops=ops)
    assert (result.verdict, result.why.partition(":")[0]) == ("valid", "not checked")


@pytest.mark.parametrize(("gap_ms", "verdict"), [(500, "valid"), (5000, "unknown")])
def test_replication_is_excused_only_in_gaps_that_could_be_checked(gap_ms: int, verdict: str) -> None:
    h = History()
    for at_ms in range(0, 10_001, gap_ms):
        h.done(0, "write", 1, at_ms=at_ms)
    work: list[Event] = [("n0", "apply", {}, at_ms) for at_ms in range(0, 10_001, 500)]
    result = judge(Rest(), *BEGIN, *work, ops=h.ops, settle_s=0)
    assert (result.verdict, "excused" in result.coverage) == (verdict, verdict == "unknown")
