"""Do operations succeed whenever a quorum is healthy, and again once faults are healed? ("progress")

In the following, the *bound* is the time that the system may take to recover: the option ``max_recovery_s``, or a
default.

| anomaly | what was seen |
|---|---|
| slow-recovery | no operation succeeded within ``max_recovery_s`` after a heal, though no other fault was active |
| no-progress-after-heal | after the last heal clients asked for longer than the bound, and no operation succeeded |
| slow-after-heal | after the bound had elapsed, throughput was below a tenth of its pre-fault level |
| dead-node | after the last heal a node answered nothing, not even with a refusal, though others answered |
| dead-key | after the last heal no operation on a key succeeded, though others did |
| quorum-unavailable | at any time, a healthy quorum served no reads, or no writes, for longer than ``allowance_s`` |
| node-unavailable | the same for one node of a healthy quorum |

The last two (outages.py) are reported only if there is no other anomaly, and only for a run that recorded its phases:
other histories may not show their faults. A run with permanent faults has no last heal, so only these two apply.

``no-progress-after-heal`` is also reported if some operations succeeded within the bound, but all later ones failed,
over a time of at least half the bound. See pace.py for how throughput is compared.

An operation succeeds if it is answered (stats.py), so a cas that does not match has succeeded. Such an answer to a
retry counts too, although the operation's outcome is unknown. Less than half a second
without a response is not evidence of an outage. ``dead-node`` and ``dead-key`` consider only operations
invoked once the bound has elapsed since the last heal (or since the start, in a run without faults). If a client
tries other nodes by itself, this checker cannot see a dead one. checkers/liveness/startup.py finds it in the trace.

Refusals caused by lock or lease contention (contention.py) do not count towards ``dead-key`` or ``slow-after-heal``.

The verdict is unknown if the final phase ends in failures at every node, and no node served a quarter of its requests
in that phase. It is also unknown if a key looks dead, but overload explains the failures and there are fewer than
``SHED_MAX`` of them. Overload explains a rejection with ``overload_error``. It also explains a timeout if any request
was shed while this one was pending or up to half a second before it was sent.

The checker "availability" measures rates and recovery times, and this one checks them. Memory grows with the number
of faults, and of keys used since the last heal.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Mapping
from typing import Any

import msgspec

from checkers import options as shared
from checkers.declarations import BOOLEAN, NUMBER, TEXT, TEXTS, Anomalies, AnomalyType, Option, Severity
from checkers.faults import FINAL, MAIN, PHASE, Fault
from checkers.formatting import canonical, identity, plural, seconds
from checkers.history import Op
from checkers.liveness.contention import Contention
from checkers.liveness.outages import SHED_MAX, UNAVAILABLE, UNSERVED, Outages
from checkers.liveness.pace import ASKED_MIN, SHOWN_MAX, SILENT_NS, Pace, is_served, timed_out
from checkers.liveness.timeline import Timeline
from checkers.lost_disks import EXCUSES
from checkers.operations import Operation
from checkers.record import Record, TraceEvent
from checkers.result import Anomaly, Result
from checkers.running import Running
from checkers.runs.stats import answered, shows_life
from checkers.stepwise import SECOND, Disturbances, number, span

BOUND_S = 2.0
"""the default time within which an operation must succeed after a heal"""
FINAL_MIN, FINAL_SHARE = 20, 4
"""of at least FINAL_MIN requests in the final phase, some node should serve 1 / FINAL_SHARE of its own"""


class _Silent(msgspec.Struct, gc=False):
    """The failed requests to a node or key that has not responded since the last heal. ``name`` is for display."""

    name: str
    since: int
    """when the first operation that it did not serve began"""
    asked: int = 0
    shed: int = 0
    """how many of the requests failed because of overload"""
    rounds: int = 0
    """how many operations were invoked one after the other; those at the same time count once"""
    shown: list[int] = []
    until: int = 0
    error: str = ""
    """the error of the last operation"""
    nodes: set[tuple[Hashable, str]] = set()
    """the node and the function of each of these operations"""

    @property
    def overloaded(self) -> bool:
        """Whether overload explains so many of the failures that they prove nothing."""
        return self.asked - self.shed < ASKED_MIN and self.shed < SHED_MAX


class Progress(Running):
    name = "progress"
    summary = "Do operations succeed whenever a quorum is healthy, and again once faults are healed?"
    guarantee = (
        "Operations succeed while a quorum is healthy. Once faults are healed, operations succeed on every "
        "node and for every key."
    )
    severity = Severity.LIVENESS
    accepts = (
        Option(
            "max_recovery_s",
            NUMBER,
            "the longest time from each heal to the first success; without it, only the time after the "
            "last heal is checked",
        ),
        shared.PATIENCE_S.using("the bound without `max_recovery_s`, at least 2 s", BOUND_S),
        shared.ALLOWANCE_S,
        Option("read_operations", TEXTS, "the operations that only read", ("read",)),
        shared.LOCAL_OPERATIONS,
        Option("overload_error", TEXT, "a part of the error text with which the system sheds load"),
        Option("retries", BOOLEAN, "whether clients resend requests that got no response", True),
        Option("asks_all", BOOLEAN, "whether clients send each request to all nodes", False, hidden=True),
        Option("eventual", BOOLEAN, "whether the system is only eventually consistent", False, hidden=True),
        shared.ANSWERS,
        *shared.QUORUM,
    )
    anomalies = Anomalies(
        AnomalyType("slow-recovery", "the system took too long to recover after a fault was healed"),
        AnomalyType("no-progress-after-heal", "no operation succeeded after the last fault was healed"),
        AnomalyType(
            "slow-after-heal",
            "throughput stayed below a tenth of its earlier level after the faults were healed",
        ),
        AnomalyType(
            "dead-node", "a node responded to nothing after the last fault was healed, although others did"
        ),
        AnomalyType(
            "dead-key",
            "requests for one key kept failing after the last fault was healed, while other keys worked",
        ),
        AnomalyType(UNAVAILABLE, "a healthy quorum served no reads, or no writes, for too long"),
        AnomalyType(UNSERVED, "a node of a healthy quorum served no reads, or no writes, for too long"),
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._gated = self.options.get("max_recovery_s") is not None
        usual_s = max(BOUND_S, self.option("patience_s"))
        bound_s = number(self.options, "max_recovery_s", BOUND_S) if self._gated else usual_s
        self._bound = int(bound_s * SECOND)
        self._nemesis = Disturbances()
        self._contention = Contention(self._bound)
        self._final: dict[str | None, tuple[int, int, bool]] | None = None
        """node -> its requests in the final phase, how many of them succeeded, and whether the last one did"""
        self._recovering: dict[int, int] = {}
        """number of each healed fault after which nothing has succeeded yet -> ns in which clients paused before the
        final phase, which do not count as time to recover
        """
        self._first: dict[int, int] = {}
        """fault -> time of the first success after its heal, without the pause before the final phase"""
        self._operations = self._answered = 0
        self._end = self._last_ok = 0
        self._overloaded_until = -1
        self._begin: int | None = None
        self._outages = Outages(self.options)
        self._pace = Pace(self._bound, retries=self._outages.fails_over)
        self._main: int | None = None
        """when the main phase began"""
        self._trace: Iterable[TraceEvent] = ()
        self._since_heal(None)

    def check(self, record: Record) -> Result:
        fresh = type(self)({"nodes": record.nodes, **record.options})
        fresh._trace = record.trace  # noqa: SLF001
        fresh.observe_all(record.history)
        return fresh.result()

    def _since_heal(self, heal: Op | None) -> None:
        self._heal = heal
        self._asked: list[int] = []
        self._asked_count = self._answered_since = self._contended = 0
        self._patient = False
        """whether an operation failed in another way than by a short time-out"""
        self._nodes: dict[Hashable, _Silent | None] = {}
        """node -> its unanswered requests; None once it has responded"""
        self._keys: dict[Hashable, _Silent | None] = {}
        self._rejected: dict[tuple[Hashable, str], set[Hashable]] = {}
        """(node, function) -> up to two keys for which it was rejected after the last heal"""
        self._serving: set[tuple[Hashable, str]] = set()
        """(node, function) of each operation that was answered since the time to recover from the last heal ran
        out
        """

    def disturbed(self, op: Op, position: int) -> None:
        del position
        self._nemesis.observe(op)
        value = op.value
        if op.f == PHASE and isinstance(value, dict) and value.get("name") == MAIN:
            self._main = op.time
        elif op.f == PHASE and isinstance(value, dict) and value.get("name") == FINAL:
            heals = {f.number: f.stop.time for f in self._nemesis.faults() if f.stop is not None}
            self._pace.finish()
            self._final = {}
            self._recovering = {f: op.time - max(self._end, heals.get(f, op.time)) for f in self._recovering}
        elif not isinstance(value, dict) or type(value.get("fault")) is not int:
            return
        elif value.get("phase") == "start":
            self._pace.applied(op.time)
        elif value.get("phase") == "stop":
            self._pace.healed(op.time)
            self._contention.healed(op.time)
            self._since_heal(op)
            self._recovering[value["fault"]] = 0

    def began(self, op: Op, position: int) -> None:
        del position
        if self._begin is None:
            self._begin = op.time
        self._end = op.time
        self._pace.began(op, len(self.open))
        self._operations += 1
        self._asked_count += 1
        if len(self._asked) < SHOWN_MAX:
            self._asked.append(op.index)

    def ended(self, invoke: Op, begin: int, op: Op, end: int) -> None:
        self._end = op.time
        contended = self._contention.explains(invoke, op, self.open.values())
        self._contention.ended(invoke, op)
        self._contended += contended
        if not contended:
            self._pace.ended(invoke, op)
        good = answered(Operation(invoke, begin, op, end)) or (op.type == "info" and is_served(op))
        excused = isinstance(op.error, str) and op.error in EXCUSES
        if not contended:
            self._outages.ended(invoke, op, served=good or excused or is_served(op))
        self._count_final(invoke.node, good=good)
        if good:
            self._answered += 1
            self._last_ok = op.time
            self._answered_since += 1
            for fault, quiet in self._recovering.items():
                self._first[fault] = op.time - quiet
            self._recovering.clear()
        elif not timed_out(op.error) or _silent(invoke.time, op.time):
            self._patient = True
        if shed := self._outages.is_shed(op.error):
            self._overloaded_until = op.time + SILENT_NS
        overloaded = shed or (timed_out(op.error) and invoke.time <= self._overloaded_until)
        late = invoke.time - (self._heal.time if self._heal is not None else self._begin or 0) > self._bound
        subjects: list[tuple[dict[Hashable, _Silent | None], Any, bool]] = [
            (self._nodes, invoke.node, good or shed or shows_life(op.error)),
            (self._keys, None if contended else invoke.key, good),
        ]
        for known, name, alive in subjects:
            if name is None:
                continue
            at = identity(name)
            if alive:
                known[at] = None
            elif late and (silent := known.setdefault(at, _Silent(_shown(name), invoke.time))) is not None:
                silent.asked += 1
                silent.shed += overloaded and known is self._keys
                silent.rounds += invoke.time >= silent.until
                silent.until = op.time
                silent.error = _error_text(op.error)
                silent.nodes.add((identity(invoke.node), invoke.f))
                if len(silent.shown) < SHOWN_MAX:
                    silent.shown.append(invoke.index)
        if late and shows_life(op.error):
            keys = self._rejected.setdefault((identity(invoke.node), invoke.f), set())
            if len(keys) <= 1:
                keys.add(identity(invoke.key))
        if good:
            if late:  # a node may serve just after the heal, and then learn that it was removed
                self._serving.add((identity(op.node or invoke.node), invoke.f))
            if op.node is not None and op.node != invoke.node:
                self._nodes[op.node] = None

    def _count_final(self, node: str | None, *, good: bool) -> None:
        if self._final is not None:
            asked, served, _ = self._final.get(node, (0, 0, False))
            self._final[node] = asked + 1, served + good, good

    # --- computing the result -----------------------------------------------------------------------------

    def violated(self) -> bool:
        """Return whether a recovery exceeded ``max_recovery_s``. Unresponsive nodes and keys are checked only at the
        end.
        """
        return self._gated and bool(self._slow())

    def result(self) -> Result:
        applied = self._nemesis.faults()
        dead_nodes = [] if self.options.get("asks_all") else self._dead(self._nodes)
        silent_keys = [key for key in self._dead(self._keys) if not all(map(self._is_refusing, key.nodes))]
        recovery = {
            str(f.number): (self._first[f.number] - f.stop.time) / 1_000_000
            for f in applied
            if f.stop is not None and f.number in self._first
        }
        coverage: dict[str, Any] = {
            "operations": self._operations,
            "answered": self._answered,
            "faults": len(applied),
            "first_ok_ms": recovery,
            "answered_since_heal": self._answered_since,
            "invoked_since_heal": self._asked_count,
            "nodes": len(self._nodes),
            "keys": len(self._keys),
        }
        if not self._operations:
            return Result("unknown", self.name, why="no operations were invoked", coverage=coverage)
        found = self._slow() if self._gated else []
        permanent = any(fault.permanent for fault in applied)
        if not permanent:
            found += self._stopped()
            found += [self._silence("dead-node", "node", s) for s in dead_nodes]
            found += [self._silence("dead-key", "key", s) for s in silent_keys if not s.overloaded]
        if not found and self._main is not None:
            found = self._outages.anomalies(applied, self._trace, self._main)
        if found:
            return Result("invalid", self.name, found, found[0].explanation, coverage)
        why = self._why_unknown()
        if not why and not permanent and silent_keys:
            key = silent_keys[0]
            why = (
                f"none of the last {plural(key.asked, 'operation')} on key {key.name} succeeded, but the system "
                "was shedding load, so the key may only be overloaded. Run the test with fewer clients"
            )
        if (
            permanent
            and self._answered
            and self._last_ok < max(f.stop.time if f.stop else f.since for f in applied)
        ):
            if self._outages.health(self._trace).quorums(Timeline(applied), self._end - 1, self._end):
                why = "no operation succeeded after the last fault, but the history ends too soon to prove an outage"
            else:
                note = "no progress was required at the end: the permanent faults left no healthy quorum"
                return Result("valid", self.name, why=note, coverage=coverage)
        return Result("unknown" if why else "valid", self.name, why=why, coverage=coverage)

    def _why_unknown(self) -> str:
        """Return why the verdict is unknown although there is no anomaly, or an empty string."""
        if self._answered_since:
            return self._hardly_serving()
        since = "after the last fault was healed" if self._heal is not None else "during the run"
        if not self._asked_count:
            return f"no operations were invoked {since}"
        if self._contended >= self._asked_count:
            return (
                f"no operation succeeded {since}, but other clients may have been holding all of the "
                "requested locks or leases"
            )
        if self._heal is not None and self._end >= self._heal.time + self._bound:
            if self._patient:  # only with permanent faults; otherwise this is an anomaly
                return f"no operation succeeded {since}, but the permanent faults may explain this"
            return f"no operation succeeded {since}, but every client waited less than {seconds(SILENT_NS)}"
        return (
            f"no operation succeeded {since}, but the history ends before the recovery limit of "
            f"{seconds(self._bound)} has passed"
        )

    def _hardly_serving(self) -> str:
        """Return an explanation if most final requests, including the last, failed at every node; otherwise ""."""
        nodes = (self._final or {}).values()
        total = sum(asked for asked, _, _ in nodes)
        if total < FINAL_MIN or any(last or served * FINAL_SHARE >= asked for asked, served, last in nodes):
            return ""
        return (
            f"only {sum(served for _, served, _ in nodes)} of the {total} final requests succeeded, and each "
            "node's last request failed. Check the node logs, or increase the `quiet` setting if the "
            "system needs longer to recover"
        )

    def _stopped(self) -> list[Anomaly]:
        """Return an anomaly if the whole system serves nothing after the last heal, or almost nothing."""
        heal = self._heal
        if heal is None or self._contended >= self._asked_count:
            return []
        healed = f"the last fault was healed at {seconds(heal.time)}; "
        if not self._answered_since:
            if self._end < heal.time + self._bound or not (
                self._patient or any(_silent(op.time, self._end) for op, _ in self.open.values())
            ):
                return []
            text = (
                f"{healed}none of the {plural(self._asked_count, 'operation')} invoked between then and "
                f"{seconds(self._end)} succeeded"
            )
            return [Anomaly("no-progress-after-heal", [heal.index, *self._asked], explanation=text)]
        for kind, seen in (
            ("no-progress-after-heal", self._pace.stopped()),
            ("slow-after-heal", self._pace.slow(op for op, _ in self.open.values())),
        ):
            if seen is not None:
                return [Anomaly(kind, [heal.index, *seen[0]], explanation=healed + seen[1])]
        return []

    def _is_refusing(self, asked: tuple[Hashable, str]) -> bool:
        """Return whether a node rejects all requests, as a removed member does, or all of one function, as a
        standby.
        """
        if asked in self._serving or self._nodes.get(asked[0], False) is not None:
            return False
        return len(self._rejected.get(asked, ())) > 1 or all(node != asked[0] for node, _ in self._serving)

    def _dead(self, known: Mapping[Hashable, _Silent | None]) -> list[_Silent]:
        if not self._answered_since or all(silent is not None for silent in known.values()):
            return []  # all are unresponsive, which is a general outage and not one dead node or key
        return [
            s
            for s in known.values()
            if s is not None
            and s.asked >= ASKED_MIN
            # if most operations fail everywhere, a few failures are no sign of a dead node
            and 4 * s.asked * self._answered_since >= self._asked_count
            and (s.rounds >= ASKED_MIN or _silent(s.since, s.until))
        ]

    def _silence(self, kind: str, what: str, silent: _Silent) -> Anomaly:
        heal = self._heal
        since = (
            f"the last fault was healed at {seconds(heal.time)}"
            if heal is not None
            else "no faults were injected"
        )
        text = (
            f"{since}. After a grace period of {seconds(self._bound)}, clients invoked "
            f"{plural(silent.asked, 'operation')} on {what} {silent.name}. None had succeeded by "
            f"{seconds(self._end)}, although operations on other {what}s had "
            f"succeeded{f'; last error: {silent.error}' if silent.error else ''}"
        )
        indexes = [*([heal.index] if heal is not None else []), *silent.shown]
        return Anomaly(kind, indexes, explanation=text, data={what: silent.name})

    def _slow(self) -> list[Anomaly]:
        applied = self._nemesis.faults()
        # Only the recorded times count here, so that a later op cannot take back what ``violated`` has reported.
        spans = [span(fault, self._end) for fault in applied]
        return [a for fault in applied if (a := self._recovery(fault, spans)) is not None]

    def _recovery(self, fault: Fault, spans: list[tuple[int, int]]) -> Anomaly | None:
        """Return an anomaly if the first success after a fault came too late, or never."""
        if fault.stop is None:
            return None
        heal = fault.stop.time
        deadline = heal + self._bound
        first = self._first.get(fault.number)
        if first is not None and first <= deadline:
            return None
        if any(start <= deadline and stop > heal for start, stop in spans):
            return None  # another fault was in force, and may have caused the delay
        if first is None and self._end <= deadline:
            return None
        when = (
            f"the first operation succeeded {seconds(first - heal)} later"
            if first is not None
            else "no operation succeeded after that"
        )
        return Anomaly(
            "slow-recovery",
            [fault.stop.index],
            explanation=f"{fault.describe()} was healed at {seconds(heal)}, and {when}; the limit is "
            f"{seconds(self._bound)}",
            data={"fault": fault.number, "stop_ns": span(fault, heal)[1]},
        )


def _silent(since: int, until: int) -> bool:
    """Return whether a client waited long enough for a missing response to count as evidence of an outage."""
    return until - since >= SILENT_NS


def _error_text(error: Any) -> str:
    """Return an op's error as text, or an empty string."""
    return ": ".join(map(str, error)) if isinstance(error, list | tuple) else ""


def _shown(name: Any) -> str:
    return name if isinstance(name, str) else canonical(name).decode()
