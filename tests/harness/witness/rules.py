"""The table of what each fault must do to a witness, and of the faults that no witness can experience."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import permutations
from typing import Any, NamedTuple

from checkers.faults import Fault
from checkers.history import Op
from tests.harness.witness import senses
from tests.harness.witness.log import SECOND, Log, Period, Restart
from tests.harness.witness.senses import (
    ACTIVITY,
    CONTENT,
    COPIES,
    DELAY,
    DISK,
    DRIFT,
    MONOTONIC_DRIFT,
    OFFSET,
    PACE,
    REACH,
    Sense,
)

NODES = ("n0", "n1", "n2")
LINKS = tuple(permutations(NODES, 2))
Place = tuple[str, ...]
"""one node, or the sender and the receiver of a link"""
GLANCE_S, STEP_S = 0.45, 0.05
"""the length and the distance of the periods in which to look for a fault's effect"""
DRIFTED_S = 0.05
"""more than the error of a clock without a fault"""


class Run(NamedTuple):
    logs: dict[str, Log]
    history: Sequence[Op]
    slack: float
    """how long a busy machine may keep a node from running or starting"""
    sees_errors: bool
    """whether the witness sees its I/O errors and has unsynced files, as a program does"""
    out_of_reach: Sequence[str]
    """the fault types that miss the witness because of how it was started"""

    def read(self, sense: Sense, place: Place, period: Period) -> Any:
        logs = [self.logs[node] for node in place]
        return sense.read(period, *logs, *place[:-1])


class Record(NamedTuple):
    """A fault as the history records it, with its rule and its scheduled length."""

    fault: Fault
    rule: Rule
    scheduled_s: float

    @property
    def whole(self) -> Period:
        """From the beginning of the injection to the end of the healing."""
        assert self.fault.stop is not None
        return Period(self.fault.since / SECOND, self.fault.stop.time / SECOND)

    @property
    def scheduled(self) -> Period:
        """The part of the recorded interval before healing can have begun."""
        assert self.fault.start is not None
        start = self.fault.start.time / SECOND
        return Period(start, min(self.whole.end, start + self.scheduled_s))

    def in_force(self, slack: float) -> Period:
        """Return the recorded interval, without the time that healing may take."""
        end = min(self.fault.until / SECOND, self.whole.end - slack)
        return Period(self.scheduled.begin, max(self.scheduled.end, end))

    @property
    def is_observable(self) -> bool:
        return self.fault.evidence.get("observable") is not False

    @property
    def is_claimed(self) -> bool:
        return self.fault.took_effect and self.is_observable

    def places(self, sense: Sense) -> list[Place]:
        if sense in senses.OF_LINKS:
            return [link for link in LINKS if self.rule.on_link(self.fault, *link)]
        return [(node,) for node in self.rule.on_nodes(self.fault)]

    def restarts(self, run: Run) -> list[Restart]:
        """Return the restarts of the targets that the fault may have caused or delayed."""
        found = [restart for node in self.fault.targets for restart in run.logs[node].restarts]
        return [restart for restart in found if restart.down.touches(self.whole)]


# --- how a witness shows that it felt a fault -------------------------------------------------------------------


def _glances(period: Period) -> Iterator[Period]:
    for step in range(max(1, int((period.length - GLANCE_S) / STEP_S) + 1)):
        begin = period.begin + step * STEP_S
        yield Period(begin, begin + GLANCE_S)


def sensed(record: Record, run: Run) -> bool:
    for sense, value in record.rule.gives.items():
        periods = [record.scheduled, *_glances(record.whole)]
        seen = {run.read(sense, place, period) for place in record.places(sense) for period in periods}
        if value in seen or (sense.adds_up and seen - {None, 0}):
            return True
    return False


def drifted(record: Record, run: Run) -> bool:
    """A node that ran too briefly to measure a rate can still read the offset that a drift has built up."""
    logs = [run.logs[node] for node in record.fault.targets]
    errors = (log.clock_error(tick) for log in logs for tick in log.during(record.whole, "tick"))
    beside_jumps = (math.remainder(error, senses.OFFSET_STEP_S) for error in errors)
    return sensed(record, run) or any(error > DRIFTED_S for error in beside_jumps)


def restarted(record: Record, run: Run) -> bool:
    return bool(record.restarts(run))


def lost_data(record: Record, run: Run) -> bool:
    """A protocol's log hides a torn end, and its node does not start on other damage. So there a restart suffices."""
    return any(restart.lost or not run.sees_errors for restart in record.restarts(run))


def failed_to_write(record: Record, run: Run) -> bool:
    return sensed(record, run) if run.sees_errors else restarted(record, run)


def changed_version(record: Record, run: Run) -> bool:
    return any(restart.changed_version for restart in record.restarts(run))


def all_restarted(record: Record, run: Run) -> bool:
    """A first node may die again before it has logged its start, so one restart of each target suffices."""
    return all(
        any(restart.down.touches(record.whole) for restart in run.logs[node].restarts)
        for node in record.fault.targets
    )


def _requests(record: Record, run: Run) -> list[dict[str, Any]]:
    period = Period(record.whole.begin - STEP_S, record.whole.end)
    return [event for node in record.fault.targets for event in run.logs[node].during(period, "request")]


def got_other_requests(record: Record, run: Run) -> bool:
    return any(request["type"] in ("read", "compact") for request in _requests(record, run))


def answered_in_vain(record: Record, run: Run) -> bool:
    answered = {op.value for op in run.history if op.type == "ok"}
    return any(request["echo"] and request["echo"] not in answered for request in _requests(record, run))


def heard_altered(record: Record, run: Run) -> bool:
    period = Period(record.whole.begin, record.whole.end + run.slack + senses.DELAY_S)
    return any(
        ping["peer"] == sender and ping["token"] not in run.logs[sender].sent
        for sender, receiver in record.places(CONTENT)
        for ping in run.logs[receiver].during(period, "heard")
    )


def _was_held(ping: dict[str, Any], sent: Mapping[int, float], record: Record) -> bool:
    return bool(sent.get(ping["token"], ping["time"]) + GLANCE_S < record.scheduled.end <= ping["time"])


def heard_late(record: Record, run: Run) -> bool:
    """One late ping suffices, as from a node that restarts just before the fault ends."""
    return any(
        ping["time"] - sent >= senses.DELAY_S * 0.9
        for sender, receiver in record.places(DELAY)
        for ping in run.logs[receiver].events
        if ping.get("peer") == sender and (sent := run.logs[sender].sent.get(ping["token"])) is not None
        if record.whole.begin <= sent <= record.whole.end
    )


def missed_a_ping(record: Record, run: Run) -> bool:
    """TCP sends a dropped ping again after the fault, so one that arrived only then counts too."""
    for sender, receiver in record.places(REACH):
        pings = [ping for ping in run.logs[receiver].events if ping.get("peer") == sender]
        sent = run.logs[sender].sent
        heard = {ping["token"] for ping in pings if not _was_held(ping, sent, record)}
        period = Period(record.whole.begin - STEP_S, record.whole.end)
        if any(tick["token"] not in heard for tick in run.logs[sender].during(period, "tick")):
            return True
    return False


# --- where a fault acts -----------------------------------------------------------------------------------------


def touching(fault: Fault, sender: str, receiver: str) -> bool:
    return sender in fault.targets or receiver in fault.targets


def across(fault: Fault, sender: str, receiver: str) -> bool:
    return (sender in fault.targets) != (receiver in fault.targets)


def outwards(fault: Fault, sender: str, receiver: str) -> bool:
    return sender in fault.targets and receiver not in fault.targets


def from_targets(fault: Fault, sender: str, _receiver: str) -> bool:
    return sender in fault.targets


def to_victims(fault: Fault, sender: str, receiver: str) -> bool:
    return sender in fault.targets and receiver in fault.detail["victims"]


def dependencies(fault: Fault) -> Sequence[str]:
    return fault.detail["dependencies"] or fault.targets


@dataclass(frozen=True, eq=False)
class Rule:
    """A fault with fixed parameters, and what a witness must experience under it."""

    variant: str
    parameters: Mapping[str, int | str] = field(default_factory=dict)
    gives: Mapping[Sense, Any] = field(default_factory=dict)
    """what these senses must read for as long as the fault is in force"""
    felt: Callable[[Record, Run], bool] = sensed
    """whether the witness felt the fault at all"""
    may: frozenset[str] = frozenset()
    """what else it explains: a ``restart``, a ``crash`` that leaves a node down, or lost ``synced`` or ``unsynced``
    writes"""
    on_link: Callable[[Fault, str, str], bool] = touching
    on_nodes: Callable[[Fault], Sequence[str]] = lambda fault: fault.targets
    needs_process: bool = False
    """whether it may do nothing to nodes that are down. Any other fault applies even if it claims no effect"""
    setting: str = ""
    """Of overlapping faults with the same setting on a node, only the latest applies."""

    @property
    def family(self) -> str:
        return self.variant.partition(":")[0]


SILENT, CUT = {ACTIVITY: "silent"}, {REACH: "cut"}
RESTART = frozenset({"restart"})
CRASH = RESTART | {"crash"}
LOSS = frozenset({"synced", "unsynced"})
ALWAYS = 1_000_000
DELAY_US = int(senses.DELAY_S * 1e6)


def _down(variant: str, felt: Any = restarted, may: frozenset[str] = RESTART, **parameters: int) -> Rule:
    return Rule(variant, parameters, SILENT, felt, may)


def _in_order(variant: str, **parameters: int) -> Rule:
    return Rule(
        variant,
        {"others": "n2", **parameters},
        SILENT,
        all_restarted,
        RESTART,
        on_nodes=dependencies,
        needs_process=True,
    )


def _refusing(variant: str, error: str, may: frozenset[str] = CRASH) -> Rule:
    return Rule(variant, {}, {DISK: error}, failed_to_write, may, setting="disk")


def _byzantine(variant: str, gives: Mapping[Sense, str], felt: Any, on_link: Any) -> Rule:
    return Rule(variant, {"share_ppm": ALWAYS}, gives, felt, on_link=on_link, setting="byzantine")


RULES = {
    "partition": Rule("partition:explicit", {}, CUT, missed_a_ping, on_link=across),
    "one-way": Rule("partition:one-way", {"direction": "out"}, CUT, missed_a_ping, on_link=outwards),
    "loss": Rule("link:loss", {"loss_ppm": ALWAYS}, CUT, missed_a_ping),
    "delay": Rule("link:delay", {"delay_us": DELAY_US, "jitter_us": 0}, {DELAY: senses.DELAY_S}, heard_late),
    "duplication": Rule("link:duplication", {"duplicate_ppm": ALWAYS}, {COPIES: "several"}),
    "kill": _down("kill:explicit"),
    "restart": _down("restart:explicit"),
    "power-loss": _down("power-loss:explicit", lost_data, RESTART | {"unsynced"}),
    "vanish": _down("vanish:one", hang_ms=50),
    "upgrade": _down("upgrade:all", changed_version),
    "second-failure": _in_order("second-failure:between", delay_ms=100),
    "start-order": _in_order("start-order:between"),
    "pause": Rule("pause:explicit", {}, SILENT, needs_process=True),
    "ahead": Rule("clock:jump", {"offset_ms": 20_000}, {OFFSET: 20}),
    "behind": Rule("clock:jump", {"offset_ms": -100_000}, {OFFSET: -100}),
    "fast": Rule("clock:drift", {"rate_ppm": 250_000}, {DRIFT: 0.25, MONOTONIC_DRIFT: 0.25}, drifted),
    "fast-wall": Rule("clock:drift", {"rate_ppm": 250_000, "clocks": "wall"}, {DRIFT: 0.25}, drifted),
    "slow-disk": Rule("disk:slow", {"delay_us": DELAY_US}, {DISK: "slow"}, setting="disk"),
    "full": _refusing("disk:full", "ENOSPC"),
    "full-cow": _refusing("disk:full-cow", "ENOSPC"),
    "read-only": _refusing("disk:read-only", "EROFS"),
    "failed-sync": _refusing("disk:failed-sync", "EIO", CRASH | LOSS),
    "bit-flip": Rule("disk:bit-flip", {"position_ppm": 500_000}, {}, lost_data, CRASH | LOSS),
    "lost-disk": Rule("disk:lost", {}, {}, lost_data, CRASH | LOSS),
    "slow-cpu": Rule("resource:slow-cpu", {"percent": 10}, {PACE: "throttled"}),
    "memory": Rule("resource:memory", {"headroom_kb": 0}, {}, restarted, CRASH),
    "withhold": _byzantine("byzantine:withhold", CUT, missed_a_ping, to_victims),
    "corrupt": _byzantine("byzantine:corrupt", {CONTENT: "altered"}, heard_altered, from_targets),
    "drop": Rule("step:drop", {"message": "ping", "nth": 3}, {}, missed_a_ping, on_link=from_targets),
    "burst": Rule("request:burst", {"clients": 3, "keys": 0}, {}, got_other_requests),
    "maintenance": Rule(
        "maintenance:frequent", {"pause_ms": 100, "workers": 1, "operation": "all"}, {}, got_other_requests
    ),
    "lose-reply": Rule("lose-reply:one", {"share_ppm": ALWAYS}, {}, answered_in_vain),
}

UNWITNESSED = {
    "membership": "It only sends the system's own requests to change members, and the witness has fixed peers.",
    "recreate": "It needs a Compose stack, and the witness is none.",
    "step:crash-at": "It needs the name of a crash point, which only a sweep of the running program gives.",
}
"""a fault type, or a variant that stands for those of its type outside the simulator -> why it has no rule"""
