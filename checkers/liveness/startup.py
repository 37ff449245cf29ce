"""Does every node start successfully and run without crashing? ("startup")

checkers/runs/crashes.py decides which crashes are failures. A node must come back from the others, unless it is new
and a fault interfered with its joining, as happens to etcd when it cannot reach its peers.

The trace events ``started``, ``panic``, ``killed`` and ``power_lost`` show when a node starts and stops. Any other
event of a node except ``paused``, ``resumed``, ``clock``, ``synced``, ``usage``, ``members``, ``inner_crash``
and those of invariants shows that it works, and so does an answer to a client.
Spares, removed members and nodes that permanent faults leave without a quorum need not do anything.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from checkers import options as shared
from checkers.declarations import (
    BOOLEAN,
    NUMBER,
    Anomalies,
    AnomalyType,
    Evidence,
    Option,
    Severity,
    Topic,
)
from checkers.exemptions import Exemption, with_exemptions
from checkers.faults import away
from checkers.formatting import seconds
from checkers.history import Op
from checkers.liveness import repairs
from checkers.liveness.quorums import LIVES, Health
from checkers.liveness.timeline import Timeline
from checkers.record import TraceEvent
from checkers.result import Anomaly, Result, partly_checked
from checkers.runs import crashes
from checkers.scope import tolerating
from checkers.stepwise import SECOND, FaultAware, names, widest_span
from splitbrain_io.english import count

STARTUP_S = 10.0

OUTSIDE = frozenset(
    {
        "paused",
        "resumed",
        "clock",
        "synced",
        "usage",
        "members",
        "invariant",
        "invariants",
        "incompatible",
        "compatibility",
        crashes.INNER_CRASH,
    }
)
"""kinds of events that do not show that a node works: somebody else causes or writes them, or they are part of every
start
"""

UP, DOWN, PANICKED = "up", "down", "panicked"


class _Life(msgspec.Struct, gc=False):
    """The state of a node since its last start."""

    state: str = DOWN
    event: int = -1
    time: int = 0
    worked: bool = False
    joined_at: int | None = None
    """if its last panic came before it had become a member: when it had started"""
    panic: TraceEvent | None = None
    """the latest"""


def _first_of_each_cause(anomalies: list[Anomaly]) -> list[Anomaly]:
    """Put the crashes and exits first, in the order of their events, and keep one for each cause."""
    firsts: dict[str, Anomaly] = {}
    for anomaly in sorted(anomalies, key=lambda anomaly: anomaly.trace_indexes):
        firsts.setdefault(anomaly.facts.cause, anomaly)
    firsts.pop("", None)
    return [*firsts.values(), *(anomaly for anomaly in anomalies if not anomaly.facts.cause)]


class Startup(FaultAware):
    name = "startup"
    summary = "Does every node start successfully and run without crashing?"
    guarantee = "Every node starts successfully and does not crash."
    severity = Severity.LIVENESS
    topic = Topic.SERVICE
    accepts = (
        Option("startup_s", NUMBER, "how long a node may take to start", STARTUP_S),
        *crashes.OPTIONS,
        Option(
            "exceptions_only",
            BOOLEAN,
            "check only for crashes, if nodes do not trace their work",
            False,
            hidden=True,
        ),
        shared.ANSWERS,
        *shared.QUORUM,
    )
    anomalies = Anomalies(
        AnomalyType(
            "never-started", "a node never reported a start and never responded, although others did"
        ),
        AnomalyType("stuck-startup", "a node started and then did nothing, with no temporary fault active"),
        AnomalyType("panic", "a node stopped by itself", title="crash"),
        AnomalyType(
            "crash",
            "a node, or one of its threads or child processes, died of a fatal signal or a panic",
            Severity.CRASH,
            title="crash",
        ),
        AnomalyType(
            "exception",
            "a node crashed with an exception in its protocol code",
            Severity.CRASH,
            evidence=Evidence.EXCEPTION,
        ),
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._patience = int(self.option("startup_s") * SECOND)
        self._repairs: list[TraceEvent] = []
        self._crashes = crashes.Crashes(self.options)
        self._asked = bool(self.options.get("answers", True))
        self._crashes_only = bool(self.options.get("exceptions_only"))
        self._lives: dict[str, _Life] = {}
        self._answers: dict[str, int] = {}  # node -> time of its last answer
        self._health = Health(self.options)
        self._starts = self._end = 0

    def observe(self, op: Op) -> None:
        self._end = max(self._end, op.time)
        if not self._nemesis.observe(op) and self._asked and op.type == "ok" and op.node is not None:
            self._answers[op.node] = op.time
            self._crashes.first_responses.setdefault(op.node, op.time)

    def observe_trace(self, event: TraceEvent) -> None:
        self._end = max(self._end, event.time)
        kind, node = event.kind, event.node
        if node in self._liars:
            return
        if kind in LIVES:
            self._health.observe(event)
            if repairs.is_repair(event):
                self._repairs.append(event)
        if kind in crashes.KINDS:
            self._crashes.observe(event)
        if kind in OUTSIDE:
            return
        life = self._lives.get(node) or self._lives.setdefault(node, _Life())
        if kind == "started":
            self._starts += 1
            life.state, life.event, life.time, life.worked = UP, event.index, event.time, False
        elif kind == "panic":
            life.joined_at = life.time if event.data.get("joining") is True else None
            life.state, life.event, life.time, life.worked = PANICKED, event.index, event.time, False
            life.panic = event
        elif kind in ("killed", "power_lost"):
            life.state = DOWN
        elif life.state == UP:
            life.worked = True

    def violated(self) -> bool:
        return self._crashes.has_certain_failure

    def result(self) -> Result:
        faults = self._nemesis.faults()
        failures = [crash for crash in self._crashes.all if self._crashes.excuse(crash, faults) is None]
        panics = len(self._crashes.all)
        crashed = [*crashes.anomalies(failures, names(self.options, "nodes"))]
        if self._crashes_only:
            coverage = {"panics": panics, "exceptions_only": True}
            return self._with_repairs(self._verdict(coverage, "", crashed))
        coverage = {
            "starts": self._starts,
            "panics": panics,
            "nodes": len(self._lives),
            "worked": sum(self._works(node, life) for node, life in self._lives.items()),
        }
        if not (self._starts or panics or any(life.panic for life in self._lives.values())):
            return Result("unknown", self.name, why="the trace has no node start events", coverage=coverage)
        since = Timeline(faults).calm
        calm = all(fault.stop is not None or fault.permanent for fault in faults)
        reported = {crash.node for crash in failures if crash.exit is not None}
        found = [
            a
            for node in sorted(self._lives.keys() - away(faults) - reported)
            if (a := self._judged(node, since, calm=calm)) is not None
        ]
        found = [*_first_of_each_cause([*crashed, *found]), *(self._absent(since) if calm else ())]
        hindered = sum(life.state == PANICKED and self._was_hindered(life) for life in self._lives.values())
        excused = Exemption(hindered, len(self._lives), "node", "exited while joining during a fault")
        result = self._verdict(coverage, "", found)
        return with_exemptions(self._with_repairs(partly_checked(result, self._health.skipped)), excused)

    def _with_repairs(self, result: Result) -> Result:
        """Add to a valid result the crashes that were no failure, and the harness's repairs."""
        if result.verdict != "valid":
            return result
        return tolerating(result, *repairs.tolerated(self._repairs, self._crashes, self._nemesis.faults()))

    def _works(self, node: str, life: _Life) -> bool:
        return life.worked or (life.state == UP and self._answers.get(node, -1) >= life.time)

    def _was_hindered(self, life: _Life) -> bool:
        """Return whether the node exited while it tried to join the cluster during some other fault."""
        spans = (widest_span(f, life.time) for f in self._nemesis.faults() if f.family != "membership")
        return life.joined_at is not None and any(a <= life.time and b >= life.joined_at for a, b in spans)

    def _judged(self, node: str, since: int, *, calm: bool) -> Anomaly | None:
        life = self._lives[node]
        if life.state == PANICKED and self._was_hindered(life):
            return None
        if life.state == PANICKED and life.panic is not None and calm:
            crash = self._crashes.ending_in(life.panic)
            text = f"{node} stopped by itself at {seconds(life.time)} and never came back: {crash.why}"
            data = {"node": node, "cause": crash.cause(names(self.options, "nodes")), "exit": crash.why}
            return Anomaly("panic", [], [life.event], text, data)
        waited = self._end - max(life.time, since)
        if life.state != UP or self._works(node, life) or not calm or waited < self._patience:
            return None
        faults = Timeline(self._nemesis.faults())
        quorums = self._health.quorums(faults, self._end - self._patience, self._end)
        # A node that some quorum lacks may be cut off from the leader, and so have nothing to do.
        if self._health.voters.is_outside(node) or not (
            faults.is_healed or (quorums and all(node in q.nodes for q in quorums))
        ):
            return None
        text = (
            f"{node} started at {seconds(life.time)} but was still inactive at {seconds(self._end)}: it "
            f"emitted no events and served no requests during {seconds(waited)} without temporary faults"
        )
        return Anomaly("stuck-startup", [], [life.event], text, {"node": node})

    def _absent(self, since: int) -> list[Anomaly]:
        if self._end - since < self._patience:
            return []
        seen = self._lives.keys() | self._answers.keys() | self._liars | away(self._nemesis.faults())
        others = count(len(self._lives), "other node")
        shown = sorted(life.event for life in self._lives.values())[: crashes.SHOWN_MAX]
        return [
            Anomaly(
                "never-started", [], shown, f"{node} never started, although {others} did", {"node": node}
            )
            for node in names(self.options, "nodes")
            if node not in seen
        ]
