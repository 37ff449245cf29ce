"""What a page says that clients saw before and during a fault."""

from __future__ import annotations

import pytest

from checkers.columns import History
from checkers.history import NEMESIS, Op
from harness.diagnosis.case import of_history
from harness.report.fault_impact import Traffic

MS = 1_000_000


def traffic(operations, final_ms=None):
    """``operations`` has the start and the latency in ms, and the outcome."""
    ops = (
        [] if final_ms is None else [Op(0, final_ms * MS, NEMESIS, "info", "phase", value={"name": "final"})]
    )
    for process, (start, latency, outcome) in enumerate(operations):
        ops += [
            Op(0, start * MS, process, "invoke", "read"),
            Op(0, (start + latency) * MS, process, outcome, "read"),
        ]
    ops.sort(key=lambda op: op.time)
    for index, op in enumerate(ops):
        op.index = index
    return Traffic(of_history(History.from_ops(ops), []))


def steady(start, stop, latency=2, outcome="ok"):
    return [(time, latency, outcome) for time in range(start, stop, 20)]


def test_an_outage_shows_although_the_rate_during_its_fault_is_high():
    found = traffic([*steady(0, 4000), *steady(4000, 5600, 1, "fail"), *steady(5600, 9000, 10)])
    impact = found.impact(4000 * MS, 8000 * MS)
    assert (impact.outage_ns, impact.during.stall) == (1610 * MS, (4000 * MS, 5610 * MS))
    assert (impact.before.median, impact.during.median) == (2 * MS, 10 * MS)
    assert (impact.before.ok_per_s, impact.during.ok_per_s) == (50, 30)
    assert (impact.during.ok, impact.during.sent) == (120, 200)


def test_an_outage_outlasts_its_fault_but_does_not_belong_to_an_earlier_one():
    found = traffic([*steady(0, 2000), (2000, 900, "ok"), *steady(2900, 4000)])
    assert found.impact(2000 * MS, 2100 * MS).outage_ns == 900 * MS
    assert found.impact(1700 * MS, 1800 * MS).outage_ns == 0


@pytest.mark.parametrize("last", ["ok", "fail"])
def test_the_quiet_period_is_no_outage_and_the_final_reads_are_no_throughput(last):
    found = traffic([*steady(0, 2000), (2000, 1, last), *[(5001, 1, "ok")] * 500], final_ms=5000)
    impact = found.impact(1000 * MS, None)
    assert (impact.outage_ns, impact.during.ok_per_s) == (0, pytest.approx(50, abs=1))


def test_a_fault_without_requests_has_no_figures():
    impact = traffic([(3001, 1, "ok"), (3002, 1, "ok")], final_ms=3000).impact(3000 * MS, None)
    assert (impact.outage_ns, impact.during.median, impact.during.sent) == (0, None, 0)
