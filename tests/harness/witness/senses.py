"""What a witness experienced in a period: on a node, or on the link from one node to another.

Each sense returns None if the period has too few events to tell. They use medians, which a busy machine hardly moves.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import pairwise
from statistics import median
from typing import Any, NamedTuple

from tests.harness.witness.log import SECOND, Event, Log, Period

OFFSET_STEP_S, RATE_STEP = 20, 0.25
"""Clock faults are multiples of these. All drifts of a run together move a clock by less than half an offset step."""
DELAY_S = 0.3
"""the delay of a slow link or disk"""
STUTTER_S = 0.06
"""A throttled node spends most of its time in longer gaps between ticks."""
FEW = 4


class Sense(NamedTuple):
    read: Callable[..., Any]
    """(period, log) for a node, and (period, sender's log, receiver's log, sender's name) for a link"""
    normal: Any
    adds_up: bool = False
    """whether overlapping faults add up; otherwise the latest applies"""

    @property
    def name(self) -> str:
        return self.read.__name__


def activity(period: Period, log: Log) -> str:
    return "running" if log.during(period) else "silent"


def pace(period: Period, log: Log) -> str | None:
    gaps = [(b["token"] - a["token"]) / SECOND for a, b in pairwise(log.during(period, "tick"))]
    if len(gaps) + 1 < FEW:
        return None
    return "throttled" if sum(gap for gap in gaps if gap > STUTTER_S) > sum(gaps) / 2 else "full"


def offset(period: Period, log: Log) -> int | None:
    errors = [log.clock_error(tick) for tick in log.during(period, "tick")]
    return round(median(errors) / OFFSET_STEP_S) * OFFSET_STEP_S if errors else None


def drift(period: Period, log: Log) -> float | None:
    ticks = log.during(period, "tick")
    if len(ticks) < 3 * FEW:
        return None
    pairs = zip(ticks, ticks[len(ticks) // 2 :], strict=False)
    rate = median((log.clock_error(b) - log.clock_error(a)) / (b["time"] - a["time"]) for a, b in pairs)
    return round(rate / RATE_STEP) * RATE_STEP


def monotonic_drift(period: Period, log: Log) -> float | None:
    """Only a program logs its monotonic clock beside the true one."""
    ticks = [tick for tick in log.during(period, "tick") if "monotonic" in tick]
    if len(ticks) < 3 * FEW:
        return None
    pairs = zip(ticks, ticks[len(ticks) // 2 :], strict=False)
    rate = median((b["monotonic"] - a["monotonic"]) / (b["token"] - a["token"]) - 1 for a, b in pairs)
    return round(rate / RATE_STEP) * RATE_STEP


def disk(period: Period, log: Log) -> str | None:
    writes = [w for w in log.during(period, "write") if w["time"] - w["took"] / SECOND > period.begin]
    if errors := [write["result"] for write in writes if write["result"].startswith("E")]:
        return errors[-1]
    took = [write["took"] / SECOND for write in writes if write["result"] == "synced"]
    return None if not took else "slow" if median(took) > DELAY_S * 0.6 else "healthy"


def _heard(period: Period, sender: Log, receiver: Log, name: str) -> list[Event]:
    """Return the pings that arrived in the period, except those that were sent before it."""
    pings = [ping for ping in receiver.during(period, "heard") if ping["peer"] == name]
    return [ping for ping in pings if sender.sent.get(ping["token"], period.end) > period.begin]


def reach(period: Period, sender: Log, receiver: Log, name: str) -> str | None:
    if _heard(period, sender, receiver, name):
        return "connected"
    are_running = all(len(log.during(period, "tick")) >= FEW for log in (sender, receiver))
    return "cut" if are_running else None


def delay(period: Period, sender: Log, receiver: Log, name: str) -> float | None:
    pings = [ping for ping in _heard(period, sender, receiver, name) if ping["token"] in sender.sent]
    fastest = min((ping["time"] - sender.sent[ping["token"]] for ping in pings), default=None)
    return None if fastest is None else round(round(fastest / DELAY_S) * DELAY_S, 2)


def copies(period: Period, sender: Log, receiver: Log, name: str) -> str | None:
    tokens = [
        ping["token"] for ping in _heard(period, sender, receiver, name) if ping["token"] in sender.sent
    ]
    return None if len(tokens) < FEW else "several" if len(tokens) > 1.3 * len(set(tokens)) else "one"


def content(period: Period, sender: Log, receiver: Log, name: str) -> str | None:
    known = [ping["token"] in sender.sent for ping in _heard(period, sender, receiver, name)]
    return None if len(known) < FEW else "intact" if median(known) else "altered"


ACTIVITY, PACE, DISK = Sense(activity, "running"), Sense(pace, "full"), Sense(disk, "healthy")
OFFSET, DRIFT = Sense(offset, 0, adds_up=True), Sense(drift, 0, adds_up=True)
MONOTONIC_DRIFT = Sense(monotonic_drift, 0, adds_up=True)
REACH, DELAY = Sense(reach, "connected"), Sense(delay, 0, adds_up=True)
COPIES, CONTENT = Sense(copies, "one"), Sense(content, "intact")
OF_NODES = (ACTIVITY, PACE, OFFSET, DRIFT, MONOTONIC_DRIFT, DISK)
OF_LINKS = (REACH, DELAY, COPIES, CONTENT)
