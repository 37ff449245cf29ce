"""Do the members of a cluster know which others run? ("membership")

Members write to the trace how they see one another (``member`` events, docs/formats.md). Their hosts write when a
process ended or started. Most anomalies are about the end, when no fault has been in force for ``settle_s``:

| anomaly | what was seen |
|---|---|
| live-seen-dead | a member runs, and others believe that it is dead |
| dead-seen-alive | a member has stopped, and others believe that it is alive |
| back-from-the-dead | at any time: a member was really dead, and another one believed an old claim that it lives |
| older-incarnation | at any time: a member believed a claim about another one that it knew to be out of date |
| false-positive | running members without a fault were declared dead more than ``false_positives_max`` times |
| also false-positive | a member that had stood still for less than ``standstill_s`` declared a healthy one dead |

A member that was only unreachable says with a greater incarnation that it lives. So a partition that heals causes no
``back-from-the-dead``. A member that restarts may hear old claims first, but it must remember which members came back
after they had left. A suspicion is wrong if the suspected member was running, and no fault had been in force within
``settle_s`` on that member or on the network. The coverage counts all suspicions, and the wrong ones among them.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from checkers.faults import MESSAGES, MOTION, PERHAPS_LIFE, TIMELY_MESSAGES
from checkers.history import Op
from checkers.record import TraceEvent
from checkers.result import Anomaly, Result
from checkers.stepwise import MS, SECOND, Disturbances, Stepwise, integer, names, number
from checkers.words import listing, plural, seconds

SETTLE_S = 10.0
ALIVE, SUSPECT, DEAD, LEFT = "alive", "suspect", "dead", "left"
GONE = frozenset({DEAD, LEFT})
ENDS = {"killed": "was killed", "power_lost": "lost power", "panic": "gave up"}
"""kind of event that ends a process -> its description in reports"""
RECOVERY = 100 * MS
"""Within this time a restarted member writes to the trace which incarnations of the others it remembers, the oldest
first. So an old incarnation proves nothing until then: a newer one may follow.
"""
STORED = SECOND
"""a member is assumed to have persisted anything that it has known for this long"""
OF_THE_NETWORK = frozenset({MESSAGES, TIMELY_MESSAGES})
"""kinds of fault effects (lost or delayed messages) that can also affect members that the fault does not target"""


class _Process(msgspec.Struct, gc=False):
    """Whether the process of a member is ``up``, as its host reports it. ``time`` and ``event``: since when; ``how``:
    how it ended.
    """

    up: bool
    time: int
    event: int
    how: str = ""
    paused: bool = False


class _View(msgspec.Struct, gc=False):
    """One member's view of another member's state.

    ``dead_incarnation``: the highest incarnation at which the observer considered it dead or departed.
    ``declared_dead``: the trace index and time of that event.
    """

    state: str
    incarnation: int
    time: int
    event: int
    source: str
    dead_incarnation: int = -1
    declared_dead: tuple[int, int] = (-1, 0)


class _Rejoin(msgspec.Struct, gc=False):
    """A record that ``observer`` saw ``member`` rejoin after leaving, which it must remember across restarts.

    ``lapse``: the trace index and time at which the observer reverted to the outdated state "left", if it did.
    """

    observer: str
    member: str
    incarnation: int
    event: int
    time: int
    lapse: tuple[int, int] | None = None

    def forgotten(self, now: int) -> bool:
        """Return whether the observer went back to the older incarnation, and has had time to correct that."""
        return self.lapse is not None and now >= self.lapse[1] + RECOVERY


class _Claim(msgspec.Struct, gc=False):
    """The first claim that a running member is suspect or dead. ``since``: when somebody first suspected it."""

    member: str
    state: str
    since: int
    time: int
    event: int
    by: str


class Membership(Stepwise):
    """Checks that members know which other members run.

    Options: ``nodes``: all members. ``settle_s`` (10): how soon all members must know of a change.
    ``false_positives_max``: by default no limit. ``standstill_s`` (0): how long a member may stand still without
    declaring others dead. ``byzantine``: members whose events do not count.
    """

    name = "membership"
    counted = ("member",)
    anomalies = (
        "live-seen-dead",
        "dead-seen-alive",
        "back-from-the-dead",
        "older-incarnation",
        "false-positive",
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._settle = int(number(self.options, "settle_s", SETTLE_S) * SECOND)
        self._standstill = int(number(self.options, "standstill_s", 0.0) * SECOND)
        self._allowed = self.options.get("false_positives_max")
        self._liars = frozenset(names(self.options, "byzantine"))
        self._nemesis = Disturbances()
        self._lives: dict[str, list[_Process]] = {}
        self._views: dict[str, dict[str, _View]] = {}  # observer -> member -> view
        self._returns: dict[tuple[str, str], _Rejoin] = {}  # keyed by (observer, member)
        self._forgotten: list[_Rejoin] = []
        self._claims: dict[tuple[str, str, int], _Claim | None] = {}
        """(member, state, incarnation) -> the first claim that this incarnation of the member is in this state
        (suspect or dead); None if the claim was right, because the member was not running
        """
        self._events = self._last_op = self._last_event = 0

    # --- input: history and trace events ------------------------------------------------------------------

    def observe(self, op: Op) -> None:
        self._last_op = max(self._last_op, op.time)
        self._nemesis.observe(op)

    def observe_trace(self, event: TraceEvent) -> None:
        self._last_event = max(self._last_event, event.time)
        node, kind = event.node, event.kind
        if kind == "member" and node not in self._liars:
            self._events += 1
            self._on_member(event)
        elif kind == "started":
            self._lives.setdefault(node, []).append(_Process(True, event.time, event.index))
            self._views[node] = {}
        elif kind in ENDS:
            self._stopped(node, event, ENDS[kind])
        elif kind in ("paused", "resumed") and node in self._lives:
            self._lives[node][-1].paused = kind == "paused"

    def _stopped(self, node: str, event: TraceEvent, how: str) -> None:
        lives = self._lives.setdefault(node, [])
        if not lives or lives[-1].up:
            lives.append(_Process(False, event.time, event.index, how))

    def _on_member(self, event: TraceEvent) -> None:
        data, member = event.data, str(event.data.get("member"))
        state, incarnation = str(data.get("state")), integer(event, "incarnation")
        if member == event.node:
            lives = self._lives.get(member)
            if state == LEFT:
                self._stopped(member, event, "left")
            elif lives and lives[-1].how == "left":  # the member was outside the cluster and has now joined
                lives.append(_Process(True, event.time, event.index))
            return
        views = self._views.setdefault(event.node, {})
        before = views.get(member)
        view = _View(state, incarnation, event.time, event.index, str(data.get("from", "")))
        self._remembers(event.node, member, before, view)
        if before is not None:
            view.dead_incarnation, view.declared_dead = before.dead_incarnation, before.declared_dead
        if state in GONE and incarnation > view.dead_incarnation:
            view.dead_incarnation, view.declared_dead = incarnation, (event.index, event.time)
        views[member] = view
        process = self._lives[member][-1] if member in self._lives else None
        running = process is not None and process.up and not process.paused
        if state == ALIVE:
            if incarnation <= view.dead_incarnation and process is not None and not process.up:
                self._returned(event.node, member, view, process)
        elif (member, state, incarnation) not in self._claims:
            claim = _Claim(member, state, event.time, event.time, event.index, event.node)
            suspicion = self._claims.get((member, SUSPECT, incarnation), claim)
            if suspicion is not None:
                claim.since = suspicion.since
            self._claims[member, state, incarnation] = claim if running and suspicion is not None else None

    def _remembers(self, observer: str, member: str, before: _View | None, view: _View) -> None:
        """Check that the observer's view of ``member`` does not regress to an older incarnation."""
        if before is not None and view.incarnation < before.incarnation:
            self._report(
                "older-incarnation",
                [],
                [before.event, view.event],
                f"{observer} held {member} {before.state} since {seconds(before.time)} (incarnation "
                f"{before.incarnation}), and {view.state} from {seconds(view.time)} on, by a claim of incarnation "
                f"{view.incarnation}",
                member=member,
                observer=observer,
            )
        known = self._returns.get((observer, member))
        if known is not None and known.forgotten(view.time):
            self._forgotten.append(self._returns.pop((observer, member)))
            known = None
        if view.state == ALIVE and before is not None and before.state == LEFT:
            returned = _Rejoin(observer, member, view.incarnation, view.event, view.time)
            self._returns[observer, member] = returned
        elif known is not None:
            ended = next((p.time for p in reversed(self._lives.get(observer, ())) if not p.up), view.time)
            is_old = view.state == LEFT and view.incarnation < known.incarnation
            known.lapse = (view.event, view.time) if is_old and ended >= known.time + STORED else None

    def _lapses(self) -> list[Anomaly]:
        """Return anomalies for members that, despite an intact disk, forgot on restart that another one had
        rejoined.
        """
        found = []
        damaged = {node for f in self._nemesis.faults() if PERHAPS_LIFE in f.takes for node in f.targets}
        last = [known for _, known in sorted(self._returns.items()) if known.forgotten(self._last_event)]
        for known in (*self._forgotten, *last):
            if known.observer in damaged or known.lapse is None:
                continue
            event, time = known.lapse
            text = (
                f"{known.observer} knew since {seconds(known.time)} that {known.member} had come back (incarnation "
                f"{known.incarnation}), and after a restart it held it for gone again from {seconds(time)} on"
            )
            data = {"member": known.member, "observer": known.observer}
            found.append(Anomaly("older-incarnation", [], [known.event, event], text, data))
        return found

    def _returned(self, observer: str, member: str, view: _View, process: _Process) -> None:
        dead_event, dead_at = view.declared_dead
        details = {observer: "", "": "", member: " by late news of its own"}.get(
            view.source, f" by word of {view.source}"
        )
        self._report(
            "back-from-the-dead",
            [],
            sorted({process.event, dead_event, view.event}),
            f"{member} {process.how} at {seconds(process.time)}. While it was down {observer}, which held it dead "
            f"since {seconds(dead_at)} (incarnation {view.dead_incarnation}), took it for alive again at "
            f"{seconds(view.time)}{details}: a claim of incarnation {view.incarnation}, no newer than the death",
            member=member,
            observer=observer,
        )

    # --- computing the result -----------------------------------------------------------------------------

    def result(self) -> Result:
        # events after the last op come from shutting the run down
        end = self._last_op or self._last_event
        spans = self._nemesis.spans(end)
        calm = end - (spans[-1][1] if spans else 0)
        processes = {
            name: process
            for name, lives in sorted(self._lives.items())
            if (process := next((p for p in reversed(lives) if p.time <= end), None)) is not None
        }
        running = sum(p.up and p.time <= end - self._settle for p in processes.values())
        claims = [c for c in self._claims.values() if c is not None and not self._excused(c)]
        wrong = {state: [c for c in claims if c.state == state] for state in (SUSPECT, DEAD)}
        suspicions = sum(state == SUSPECT for _, state, _ in self._claims)
        coverage: dict[str, Any] = {
            "events": self._events,
            "members": len(processes),
            "running": running,
            "suspicions": suspicions,
            "wrong_suspicions": len(wrong[SUSPECT]),
            "declared_dead": sum(state == DEAD for _, state, _ in self._claims),
            "wrongly_declared_dead": len(wrong[DEAD]),
        }
        if suspicions:
            coverage["wrong_suspicions_ppm"] = len(wrong[SUSPECT]) * 1_000_000 // suspicions
        why, found = "", []
        if not self._events:
            why = "the trace tells nothing of how members see one another"
        elif calm < self._settle:
            why = f"the history ends less than {seconds(self._settle)} after the last fault"
        elif not running:
            why = f"in the end no member had run for {seconds(self._settle)}"
        else:
            found = self._in_the_end(processes, end)
        found += self._lapses()
        found += [
            self._hasty(claim)
            for claim in self._claims.values()
            if claim is not None and self._is_hasty(claim)
        ]
        if self._allowed is not None and len(wrong[DEAD]) > self._allowed:
            found.append(self._false_positives(wrong[DEAD]))
        return self._verdict(coverage, why, found)

    def _excused(self, claim: _Claim) -> bool:
        """Return whether a fault may have caused the suspicion."""
        return any(
            fault.since <= claim.since
            and (fault.stop is None or claim.since <= fault.stop.time + self._settle)
            and (not OF_THE_NETWORK.isdisjoint(fault.takes) or claim.member in fault.targets)
            for fault in self._nemesis.faults()
        )

    def _is_hasty(self, claim: _Claim) -> bool:
        """Return whether a briefly paused member wrongly declared a healthy member dead.

        This is judged only if nothing else explains it. From ``standstill_s`` before the suspicion on, no other fault
        may have hit these two members or the network, and faults may have hit one further member at most. (If several
        members suspect the same one, it is declared dead sooner.)
        """
        if claim.state != DEAD or not self._standstill:
            return False
        slow, others = False, set()
        for fault in self._nemesis.faults():
            end = claim.time if fault.stop is None else fault.stop.time
            if fault.since > claim.time or end < claim.since - self._standstill:
                continue
            if claim.by in fault.targets:
                slow = fault.targets == [claim.by] and fault.takes == (MOTION,)
                if not slow or end - fault.since >= self._standstill:
                    return False
            elif not OF_THE_NETWORK.isdisjoint(fault.takes):
                return False
            others |= {*fault.targets} - {claim.by}
        return slow and claim.member not in others and len(others) <= 1

    def _hasty(self, claim: _Claim) -> Anomaly:
        text = (
            f"{claim.by} declared {claim.member} dead at {seconds(claim.time)}, which ran and had no fault. It was "
            f"{claim.by} itself that had stood still, for less than {seconds(self._standstill)}"
        )
        return Anomaly("false-positive", [], [claim.event], text, {"member": claim.member, "by": claim.by})

    def _in_the_end(self, processes: dict[str, _Process], end: int) -> list[Anomaly]:
        """Return anomalies for wrong alive/dead views at the end, among members unchanged for ``settle_s``."""
        settled = {name: p for name, p in processes.items() if p.time <= end - self._settle}
        observers = [name for name, p in settled.items() if p.up and name not in self._liars]
        found = []
        for member, process in settled.items():
            if member in self._liars:
                continue
            views = {o: self._views.get(o, {}).get(member) for o in observers if o != member}
            wrong = {o: v for o, v in views.items() if ((v.state if v else ALIVE) in GONE) == process.up}
            if wrong:
                found.append(
                    self._mistaken(member, process, wrong, f"{len(wrong)} of the {len(views)} others", end)
                )
        return found

    def _mistaken(
        self, member: str, process: _Process, wrong: dict[str, _View | None], who: str, end: int
    ) -> Anomaly:
        details = []
        for observer, view in wrong.items():
            if view is None:
                details.append(f"{observer} never heard of that")
            else:
                source = f", by word of {view.source}" if view.source not in ("", observer) else ""
                claim = f"incarnation {view.incarnation}{source}"
                details.append(f"{observer} holds it {view.state} since {seconds(view.time)} ({claim})")
        fact = "runs" if process.up else f"{process.how}, and has not run"
        mistake = f"{who} {'hold it dead' if process.up else 'take it for alive'}"
        text = (
            f"{member} {fact} since {seconds(process.time)}, and in the end ({seconds(end)}) {mistake}: "
            f"{listing(details, 4)}"
        )
        events = [v.event for v in wrong.values() if v is not None]
        kind = "live-seen-dead" if process.up else "dead-seen-alive"
        return Anomaly(
            kind, [], sorted([process.event, *events[:8]]), text, {"member": member, "by": list(wrong)}
        )

    def _false_positives(self, claims: list[_Claim]) -> Anomaly:
        details = [f"{c.member} by {c.by} at {seconds(c.time)}" for c in claims]
        text = (
            f"{plural(len(claims), 'time')} a member was declared dead that ran and that no fault had touched: "
            f"{listing(details, 5)}; allowed: {self._allowed:g}"
        )
        return Anomaly("false-positive", [], [c.event for c in claims[:8]], text, {"times": len(claims)})
