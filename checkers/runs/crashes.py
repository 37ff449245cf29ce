"""Finds the crashes in a trace, and decides which of them are failures (docs/promises.md). ``startup`` reports them.

Three kinds of event show a crash (nodes/README.md): ``panic``, if a node stopped by itself; ``killed``, if it died of
a fatal signal while it was being stopped; and ``inner_crash``, for a thread or a child process. One crash may leave
several of them, as when a program logs a panic and then exits.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from enum import Enum, IntEnum
from typing import Any

import msgspec

from checkers import options as shared
from checkers.declarations import BOOLEAN, NUMBER, Option
from checkers.faults import STABILITY, Fault
from checkers.formatting import seconds
from checkers.record import TraceEvent
from checkers.result import Anomaly
from checkers.runs import crash_causes, earlier
from checkers.stepwise import KEPT_MAX, SECOND

INNER_CRASH = "inner_crash"
KINDS = frozenset({INNER_CRASH, "panic", "killed", "power_lost", "started"})
"""the events that show a crash, or separate it from the next"""
FATAL_SIGNALS = {4: "SIGILL", 5: "SIGTRAP", 6: "SIGABRT", 7: "SIGBUS", 8: "SIGFPE", 11: "SIGSEGV"}
"""These are the numbers on Linux, where nodes run. A run may be checked on Windows, which has no SIGBUS."""
CRASH_STATUSES = {code: name for number, name in FATAL_SIGNALS.items() for code in (-number, 128 + number)}
"""exit status -> a signal that the harness never sends. Shells and containers add 128 to its number"""
OTHER_SIGNALS = {
    1: "SIGHUP",
    2: "SIGINT",
    9: "SIGKILL",
    13: "SIGPIPE",
    15: "SIGTERM",
    25: "SIGXFSZ",
    31: "SIGSYS",
}
ENDING = re.compile(
    r"(?:node \S+ )?(?:went into the background, and )?exited(?: immediately| before it had started)?"
    r"(?: with status (?P<status>-?\d+))?(?:: |; last line on stderr: |; nothing on stderr|$)"
)
"""what the harness writes before a node's last words (harness/live/cluster.py and members/startup.py)"""
SAME_CRASH_NS = 2 * SECOND
"""A node's events belong to one crash if they come this soon after the first, and before the next start."""
DYING_NS = 30 * SECOND
"""A process may take this long from its report to its end, as when it dumps its memory."""
REACTION_NS = 2 * SECOND
"""A node may notice a disk error or a lack of memory this long after the fault has ended."""
STARTING_NS = SECOND
"""A node that has served nothing may still be looking for its peers this long after the run has begun."""
SHOWN_MAX = 5
"""how many trace events an anomaly lists"""

PANICS_BY_DESIGN = Option(
    "panics_by_design",
    BOOLEAN,
    "whether a node may panic, abort or exit, provided that it comes back",
    False,
)
PANICS_MAX = Option("panics_max", NUMBER, "is in runs and campaigns of earlier releases", hidden=True)
AFTERMATH_S = shared.ALLOWANCE_S.using(
    "for how long after a fault a supervised node may exit", shared.ALLOWANCE_S.default
)
OPTIONS = (PANICS_BY_DESIGN, AFTERMATH_S, PANICS_MAX)


class Gravity(IntEnum):
    """How something ended. The graver it is, the less can excuse it."""

    EXIT = 0
    """an exit status, or a signal that does not indicate a bug, such as the SIGKILL of the OOM killer"""
    PANIC = 1
    """a panic, an abort or a dead thread"""
    ASSERTION = 2
    """a failed ``assert`` of C or C++. Release builds omit it, so it is not how a program handles an error"""
    EXCEPTION = 3
    """an exception in a protocol's code, which never sees the errors of its disk"""
    BUS_ERROR = 4
    """SIGBUS, which is also how a mapped file reports a disk error"""
    SEGFAULT = 5
    """SIGSEGV or SIGFPE"""


_GRAVITY_OF_SIGNAL = {"SIGBUS": Gravity.BUS_ERROR, "SIGSEGV": Gravity.SEGFAULT, "SIGFPE": Gravity.SEGFAULT}
_NEVER_DUE_TO_FAULTS = (Gravity.ASSERTION, Gravity.EXCEPTION)


class Excuse(Enum):
    """Why a crash is no failure."""

    STARTING = "starting"
    DISK_OR_RESOURCE = "disk-or-resource"
    SUPERVISED = "supervised"
    PROMISED = "promised"


def _signal(event: TraceEvent) -> str:
    """Return the name of the fatal signal in an event; "" if it has none."""
    if event.kind == INNER_CRASH:
        return str(event.data.get("signal") or "")
    status = event.data.get("exit_status", earlier.exit_status(event.data))
    return CRASH_STATUSES.get(status, "") if isinstance(status, int) else ""


def _gravity(event: TraceEvent) -> Gravity:
    signal = _signal(event)
    if signal in _GRAVITY_OF_SIGNAL:
        return _GRAVITY_OF_SIGNAL[signal]
    last_words = event.data.get("why") if signal else ""
    if crash_causes.is_c_assertion(str(event.data.get("line") or last_words)):
        return Gravity.ASSERTION
    if signal:
        return Gravity.PANIC
    if event.data.get("cause") == "exception":
        return Gravity.EXCEPTION
    is_panic = event.kind == INNER_CRASH and not event.data.get("exits")
    return Gravity.PANIC if is_panic else Gravity.EXIT


class Crash(msgspec.Struct):
    """The ``events`` of one crash, in order."""

    events: list[TraceEvent]
    had_started: bool
    """whether the node had finished its start"""
    is_survived: bool = False
    """whether the node ran again afterwards"""
    previous: Crash | None = None
    """the node's crash before this one, since its latest start"""

    @property
    def node(self) -> str:
        return self.events[0].node

    @property
    def time(self) -> int:
        return self.events[0].time

    @property
    def gravity(self) -> Gravity:
        return max(map(_gravity, self.events))

    @property
    def signal(self) -> str:
        """The gravest signal. The JVM, for example, logs a segmentation fault and then aborts."""
        return _signal(max(self.events, key=lambda event: (bool(_signal(event)), _gravity(event))))

    @property
    def exit(self) -> TraceEvent | None:
        """The event in which the node stopped by itself, if it did."""
        return self.events[-1] if self.events[-1].kind == "panic" else None

    @property
    def has_stayed_down(self) -> bool:
        return self.exit is not None and not self.is_survived

    @property
    def line(self) -> str:
        """The panic, failed assertion or exception that the node logged, if any."""
        return next((str(event.data["line"]) for event in self.events if event.data.get("line")), "")

    @property
    def why(self) -> str:
        if self.exit is not None:
            return str(self.exit.data.get("why", "no reason given"))
        if self.events[-1].kind == "killed":
            return f"ended by {self.signal} while it was being stopped: {self.line}".removesuffix(": ")
        return self.line or f"a child process was ended by {self.signal}"

    @property
    def last_words(self) -> str:
        why = str(self.events[-1].data.get("why") or "")
        ending = ENDING.match(why)
        return why[ending.end() :].partition("; see /")[0] if ending else why

    def with_reports(self) -> Crash:
        """Join the end of a process with the reports that it gave a while before.

        They may also be a child's, so this only names a crash, and never excuses it.
        """
        whole, end, words = self, self.events[-1], self.last_words
        while end.kind != INNER_CRASH and (report := whole.previous) and end.time - report.time <= DYING_NS:
            is_alike = (self.signal and report.signal == self.signal) or (words and words in report.line)
            if report.events[-1].kind != INNER_CRASH or not is_alike:
                break
            whole = msgspec.structs.replace(
                whole, events=report.events + whole.events, previous=report.previous
            )
        return whole

    def cause(self, nodes: Sequence[str]) -> str:
        """Return a text that is equal for the crashes of one bug. ``nodes`` are the names that it must not have."""
        data = self.events[-1].data
        if "cause" in data:
            return _cause_in_protocol(data, nodes)
        why = str(data.get("why") or "")
        ending = ENDING.match(why)
        status = int(ending["status"]) if ending and ending["status"] else None
        signal = self.signal or _other_signal(status)
        # The stack of an exit belongs to the last words, which may have nothing to do with a signal or a report.
        reports = [event for event in self.events if event.kind == INNER_CRASH]
        stacks = (event.data.get("stack") for event in (reports if reports or signal else self.events))
        stack = next((stack for stack in stacks if stack and isinstance(stack, list)), [])
        if self.exit is not None and ending is None and not signal:  # it never ran, or gave its own reason
            return crash_causes.gist(why, nodes) or "exit"
        return crash_causes.cause(
            reports=[str(event.data.get("line") or "") for event in reports],
            last_words=self.last_words,
            signal=signal,
            status=status,
            stack=stack,
            names=nodes,
        )


def _other_signal(status: int | None) -> str:
    if status is None:
        return ""
    number = -status if status < 0 else status - 128
    return (FATAL_SIGNALS | OTHER_SIGNALS).get(number, f"signal {number}" if status < 0 else "")


def _cause_in_protocol(data: Mapping[str, Any], nodes: Sequence[str]) -> str:
    """Name what a protocol's host has reported (nodes/panics.py)."""
    why = str(data.get("why") or data["cause"])
    if data["cause"] != "exception":
        return crash_causes.gist(why)
    what = crash_causes.exception(why, nodes)
    if not data.get("traceback"):
        return what
    frame = data["traceback"][-1]
    if why.startswith("AssertionError") and (
        code := re.match(r"assert ([^(].*?)(?:, f?[\"'].*)?$", frame["code"])
    ):
        what = crash_causes.failed_assertion(code[1])
    return f"{what} in {frame['function']}"


class Crashes:
    """Collects the crashes of a run. Raises ValueError for an invalid option."""

    def __init__(self, options: Mapping[str, Any]) -> None:
        self.all: list[Crash] = []
        self.first_responses: dict[str, int] = {}
        """node -> when it first served a request. The caller fills this in"""
        self.has_certain_failure = False
        """whether there is a crash that no fault can excuse"""
        self._is_promised: bool = PANICS_BY_DESIGN.value_in(options)
        self._aftermath_ns = int(AFTERMATH_S.value_in(options) * SECOND)
        self._are_all_supervised = PANICS_MAX.value_in(options) == earlier.SUPERVISED
        self._latest: dict[str, Crash] = {}
        """node -> the crash that its next event may belong to"""
        self._started: set[str] = set()
        self._since_start: dict[str, list[Crash]] = {}

    def observe(self, event: TraceEvent) -> None:
        """Take an event of one of the ``KINDS``."""
        latest = self._latest.pop(event.node, None)
        had_started = event.node in self._started
        if event.kind != INNER_CRASH:
            self._started.discard(event.node)
        if event.kind == "started":
            self._started.add(event.node)
            for crash in self._since_start.pop(event.node, ()):
                crash.is_survived = True
        if not _shows_crash(event):
            return
        if latest is None or event.time - latest.time > SAME_CRASH_NS:
            latest = Crash(
                [], had_started, previous=next(reversed(self._since_start.get(event.node, [])), None)
            )
            self.all.append(latest)
            self._since_start.setdefault(event.node, []).append(latest)
        latest.events.append(event)
        if event.kind == INNER_CRASH:
            self._latest[event.node] = latest
        gravity = _gravity(event)
        is_segfault = gravity is Gravity.SEGFAULT and had_started
        if is_segfault or (gravity in _NEVER_DUE_TO_FAULTS and not self._is_promised):
            self.has_certain_failure = True

    def ending_in(self, event: TraceEvent) -> Crash:
        """Return the crash that a node's latest event belongs to. A failed start repeats the exit just before it."""
        for crash in self._since_start.get(event.node, [])[-1:]:
            if crash.events[-1] == event or (crash.exit and event.time - crash.exit.time <= SAME_CRASH_NS):
                return crash.with_reports()
        return Crash([event], had_started=False)

    def excuse(self, crash: Crash, faults: Sequence[Fault]) -> Excuse | None:
        """Return why a crash is no failure, or None if it is one. ``faults`` are those that were injected."""
        gravity = crash.gravity
        if gravity is Gravity.EXIT and self._was_starting(crash):
            return Excuse.STARTING
        if any(_may_cause(fault, crash) for fault in disabling_faults(crash, faults)):
            return Excuse.DISK_OR_RESOURCE
        is_near_fault = any(_covers(fault, crash.time, self._aftermath_ns) for fault in faults)
        if gravity is Gravity.EXIT and is_near_fault and self._is_supervised(crash):
            return Excuse.SUPERVISED
        if gravity <= Gravity.EXCEPTION and self._is_promised:
            return Excuse.PROMISED
        return None

    def _was_starting(self, crash: Crash) -> bool:
        has_served = self.first_responses.get(crash.node, crash.time) < crash.time
        return crash.time <= 0 or (crash.time < STARTING_NS and not has_served and self._is_supervised(crash))

    def _is_supervised(self, crash: Crash) -> bool:
        """A child's supervisor is its parent, and that of a node that tries to join the cluster is the harness."""
        if crash.exit is None:
            return True
        data = crash.exit.data
        return bool(data.get("supervised") or data.get("joining") or self._are_all_supervised)


def _shows_crash(event: TraceEvent) -> bool:
    if event.kind == "killed":
        return bool(_signal(event))
    if event.kind == "panic":
        return not (event.data.get("job") or event.data.get("failed_start"))
    return event.kind == INNER_CRASH


def _covers(fault: Fault, time: int, aftermath_ns: int) -> bool:
    return fault.since <= time and (fault.stop is None or time <= fault.stop.time + aftermath_ns)


def disabling_faults(crash: Crash, faults: Sequence[Fault]) -> list[Fault]:
    """Return the disk and resource faults of the node that may have caused a crash.

    Damage that stayed on the disk can be found at any later time. So can what a protocol's host reports as the
    failure of its disk or memory. A ``step`` fault only kills, so it excuses nothing.
    """
    is_of_host = "cause" in crash.events[-1].data
    return [
        fault
        for fault in faults
        if STABILITY in fault.takes and fault.family != "step" and crash.node in fault.targets
        if fault.since <= crash.time
        if _covers(fault, crash.time, REACTION_NS) or is_of_host or _has_left_damage(fault, crash.node)
    ]


def _may_cause(fault: Fault, crash: Crash) -> bool:
    """Linux itself sends SIGSEGV to a program that it cannot load within a memory limit."""
    if crash.gravity is Gravity.SEGFAULT:
        return fault.kind == "resource:memory" and not crash.had_started
    return all(_gravity(event) not in _NEVER_DUE_TO_FAULTS for event in crash.events)


def damage_of(fault: Fault, node: str) -> Mapping[str, Any]:
    """Return what a fault recorded about a node whose data it damaged; {} if it did not."""
    nodes = fault.evidence.get("nodes")
    seen = nodes.get(node) if isinstance(nodes, dict) else None
    return seen if isinstance(seen, dict) and seen.get("damaged") else {}


def _has_left_damage(fault: Fault, node: str) -> bool:
    """Damage is undone if the node is down at the end of the fault. A disk that was wiped holds none."""
    return bool(damage_of(fault, node).get("up")) and fault.detail.get("shape") != "lost"


def _order(crash: Crash) -> tuple[int, int]:
    return crash.time, crash.events[0].index


def anomalies(crashes: Sequence[Crash], nodes: Sequence[str]) -> Iterator[Anomaly]:
    """Describe the crashes that are failures, with one anomaly for each cause, the earliest first."""
    by_cause: dict[str, list[Crash]] = {}
    latest: dict[tuple[str, str], str] = {}
    wholes = {crash.events[0].index: crash for crash in map(Crash.with_reports, crashes)}
    joined = {event.index for crash in wholes.values() for event in crash.events[1:]}
    for crash in sorted((wholes[index] for index in wholes.keys() - joined), key=_order):
        cause, kind = crash.cause(nodes), (crash.node, crash.signal)
        if cause == crash.signal and crash.events[-1].kind == INNER_CRASH:
            cause = latest.get(kind, cause)  # of a flood of children's crashes, only some have their report
        latest[kind] = cause
        by_cause.setdefault(cause, []).append(crash)
    for cause, alike in list(by_cause.items())[:KEPT_MAX]:
        yield (_exception if alike[0].gravity is Gravity.EXCEPTION else _crash)(alike, cause)


def _exception(alike: Sequence[Crash], cause: str) -> Anomaly:
    first = alike[0]
    frames = first.events[-1].data.get("traceback") or []
    lines = [f"{f['file']}:{f['line']} in {f['function']}: {f['code']}".rstrip(": ") for f in frames]
    where = (
        f"in {frames[-1]['file']}:{frames[-1]['line']}"
        if frames
        else "while performing effects such as sends and disk writes"
    )
    again = f" The exception was raised {len(alike)} times in total." if len(alike) > 1 else ""
    text = f"{first.node} crashed at {seconds(first.time)} with an exception {where}: {first.why}.{again}"
    data = {
        "node": first.node,
        "cause": cause,
        "exception": first.why,
        "count": len(alike),
        "traceback": lines,
    }
    return Anomaly("exception", [], [crash.events[-1].index for crash in alike[:SHOWN_MAX]], text, data)


def _crash(alike: Sequence[Crash], cause: str) -> Anomaly:
    first = alike[0]
    is_exit = first.gravity is Gravity.EXIT
    if first.events[-1].kind == INNER_CRASH:
        what = f"a thread or child process of {first.node} crashed"
    else:
        what = f"{first.node} {'stopped by itself' if is_exit else 'crashed'}"
    sequel = " and never came back" if first.has_stayed_down else ""
    again = f" (the first of {len(alike)} times)" if len(alike) > 1 else ""
    # A cause leaves out the data in a message, which helps whoever reads about this one crash.
    has_own_words = crash_causes.is_exit(cause) or (crash_causes.GAP in cause and not first.signal)
    reason = first.why if has_own_words or "cause" in first.events[-1].data else cause
    text = f"{what} at {seconds(first.time)}{again or sequel}: {reason}"
    known = {"signal": first.signal, "line": first.line, "assumption": _assumption(first)}
    data = {"node": first.node, "cause": cause, "exit": first.why, "count": len(alike)}
    data |= {name: value for name, value in known.items() if value}
    return Anomaly("panic" if is_exit else "crash", [], [first.events[-1].index], text, data)


def _assumption(crash: Crash) -> str:
    """Name the promise that would allow a crash, unless it is too grave or the node stayed down."""
    if crash.gravity > Gravity.ASSERTION or crash.has_stayed_down or "cause" in crash.events[-1].data:
        return ""
    return (
        "if the system panics or exits by design, state that with Promises(panics_by_design=True) or "
        "--promise panics_by_design=true"
    )
