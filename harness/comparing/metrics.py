"""The metrics that ``splitbrain compare`` and ``splitbrain gate`` compare, and their tolerances."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Literal

import msgspec

from harness.errors import UsageError, nearest

TOLERANCE, WIDE_TOLERANCE = 0.1, 0.25
"""Values that differ by less than this share count as equal. The wide one is for tail latency and recovery times."""
WIDEST_TOLERANCE = 0.5
"""for amounts that a new helper function, index or field raises noticeably"""
CPU_TOLERANCE = 0.15
PERCENT_MAX = 1000
RESOURCES = (
    "work",
    "work_growth",
    "memory",
    "memory_growth",
    "snapshot_bytes",
    "disk_bytes",
    "backlog_bytes",
)
"""the metrics of the gate's long runs"""
COSTS = ("messages", "bytes", "syncs")
"""the metrics per operation. With the prefix ``idle_`` they are per second without requests"""


class Metric(msgspec.Struct, frozen=True):
    """A metric to compare; higher is worse. Values below ``least`` are negligible and are clamped to it.

    ``unit`` is ``s`` for durations, ``share`` for fractions, ``number`` for other amounts, or ``runs`` for counts,
    to which each run contributes 0 or 1. Counts have no tolerance.
    """

    name: str
    words: str
    unit: Literal["runs", "s", "share", "number"]
    least: float = 0.0
    tolerance: float = TOLERANCE

    def allowed(self, tolerances: Mapping[str, float]) -> float:
        """Return the tolerance as a share. ``tolerances`` has the percentages that the user has set."""
        if self.unit == "runs":
            return 0.0
        return tolerances[self.name] / 100 if self.name in tolerances else self.tolerance

    def shown(self, value: float) -> str:
        """Format a value: ``5.31 ms``, ``0.2 %``, ``1,250``."""
        if self.unit == "share":
            return f"{float(f'{100 * value:.2g}'):g} %"
        if self.unit == "s":
            return f"{1000 * value:.3g} ms" if value < 1 else f"{value:.3g} s"
        return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


METRICS = {
    metric.name: metric
    for metric in (
        Metric("invalid", "runs that failed", "runs"),
        Metric("unknown", "runs without a verdict", "runs"),
        Metric("stalls", "runs that stopped serving", "runs"),
        Metric("latency_p50", "median latency", "s", 1e-5),
        Metric("latency_p99", "99th percentile latency", "s", 1e-5, WIDE_TOLERANCE),
        Metric("unanswered", "requests without a response", "share", 0.001),
        Metric("recovery", "longest recovery after a fault", "s", 0.05, WIDE_TOLERANCE),
        Metric("gap", "longest time without a response", "s", 0.05, WIDE_TOLERANCE),
        Metric("messages", "messages per operation", "number", 0.01),
        Metric("bytes", "bytes per operation", "number", 1),
        Metric("syncs", "syncs per operation", "number", 0.01),
        Metric("packets", "packets per operation", "number", 0.01),
        Metric("cpu", "CPU time per operation", "s", 1e-5, CPU_TOLERANCE),
        Metric("idle_messages", "messages per idle second", "number", 1),
        Metric("idle_bytes", "bytes per idle second", "number", 100),
        Metric("idle_syncs", "syncs per idle second", "number", 1),
        Metric("failover", "time to fail over", "s", 0.05, WIDE_TOLERANCE),
        Metric("leader_changes", "leader changes", "number", 1, WIDEST_TOLERANCE),
        Metric("detection", "time to detect a crash", "s", 0.05, WIDE_TOLERANCE),
        Metric("quorum_recovery", "time to recover from a lost quorum", "s", 0.05, WIDE_TOLERANCE),
        Metric("convergence", "time to converge", "s", 0.05, WIDE_TOLERANCE),
        Metric("repair_bytes", "bytes to repair a node", "number", 1000, WIDE_TOLERANCE),
        Metric("work", "units of computation", "number", 100, WIDEST_TOLERANCE),
        Metric("work_growth", "units of computation that a large state adds", "number", 15, WIDEST_TOLERANCE),
        Metric("memory", "bytes in memory", "number", 100_000, WIDEST_TOLERANCE),
        Metric("memory_growth", "bytes of memory that each operation leaves", "number", 2, WIDEST_TOLERANCE),
        Metric("snapshot_bytes", "bytes in snapshots", "number", 1000, WIDE_TOLERANCE),
        Metric("disk_bytes", "bytes in the data directories", "number", 10_000, WIDEST_TOLERANCE),
        Metric("backlog_bytes", "bytes sent per request", "number", 100, WIDEST_TOLERANCE),
    )
}
OF_CAMPAIGNS = tuple(
    name
    for name in METRICS
    if name not in ("stalls", "leader_changes", "detection", "repair_bytes", *RESOURCES)
)
OF_THE_GATE = tuple(name for name in METRICS if name not in ("invalid", "unknown", "recovery", "gap"))
OF_SIMULATIONS = tuple(name for name in OF_THE_GATE if name not in ("packets", "cpu"))


def parse_tolerances(texts: Iterable[str], names: Collection[str] = OF_THE_GATE) -> dict[str, float]:
    """Return the percentage for each metric that the values of ``--tolerance`` set. Raises UsageError.

    ``NAME=PERCENT`` sets one of the metrics ``names``, and ``PERCENT`` alone sets all others.
    """
    known = [name for name in names if METRICS[name].unit != "runs"]
    general: dict[str, float] = {}
    named: dict[str, float] = {}
    for text in texts:
        name, equals, number = text.rpartition("=")
        if equals and name not in known:
            hint = nearest(name, known)
            raise UsageError(f"--tolerance: no metric {name!r} has a tolerance{hint}")
        try:
            percent = float(number.removesuffix("%"))
        except ValueError:
            percent = -1
        if not 0 <= percent <= PERCENT_MAX:
            raise UsageError(
                f"--tolerance: expected NAME=PERCENT or PERCENT, from 0 to {PERCENT_MAX}, got {text!r}"
            )
        if equals:
            named[name] = percent
        else:
            general = dict.fromkeys(known, percent)
    return general | named
