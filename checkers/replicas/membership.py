"""Do nodes know which of their peers are alive? ("membership")

The checker compares the members' views of one another (``member`` events, nodes/README.md) with the actual process
starts and stops. The first three anomalies apply at the end of the run, after ``settle_s`` without faults.

| anomaly | what was seen |
|---|---|
| live-seen-dead | a running member is considered dead |
| dead-seen-alive | a stopped member is considered alive or only suspect |
| wrong-member-list | a final read omits a running member or has one as gone, or a read has a stranger as alive |
| back-from-the-dead | a stale message made a dead member appear alive again |
| older-incarnation | a member's view of a peer went back to a lower incarnation number |
| false-positive | healthy members were declared dead more than ``false_positives_max`` times |
| also false-positive | a member that was paused for less than ``standstill_s`` declared a healthy peer dead |
| also false-positive | one node was cut off, and another took a third for dead, though these two were connected |

``back-from-the-dead`` is reported only while the member's process is down, so a member that was merely partitioned
may return. A restarted member may briefly hold stale views, but must remember which peers had left and rejoined.
Once a member has forgotten a departed peer (``member_expired``), that peer's incarnations may start anew.

The result's ``coverage`` counts all suspicions and the false ones. A suspicion is false if its target was running and
no fault had affected the target, or its link to the node that suspected it, within ``settle_s``.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Any

import msgspec

from checkers import options as shared
from checkers.declarations import BOOLEAN, NUMBER, TEXTS, Anomalies, AnomalyType, Evidence, Option, Severity
from checkers.exemptions import Exemption, with_exemptions
from checkers.faults import EXECUTION, HONESTY, LIFE, MESSAGES, STABILITY, TIMELY_MESSAGES, Fault, away
from checkers.formatting import how_often, seconds
from checkers.history import Op
from checkers.record import TraceEvent
from checkers.replicas.member_lists import MemberLists
from checkers.result import Anomaly, Result, Tolerated
from checkers.scope import tolerating
from checkers.stepwise import MS, SECOND, FaultAware, Stepwise, integer, names, number
from splitbrain_io.english import listing

SETTLE_S = 10.0
ALIVE, SUSPECT, DEAD, LEFT = "alive", "suspect", "dead", "left"
GONE = frozenset({DEAD, LEFT})
ENDS = {"killed": "was killed", "power_lost": "lost power", "panic": "panicked"}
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
    """The actual state of a member's process, as reported by its host.

    ``time`` and ``event`` (a trace index) say when it entered this state. If it is down, ``how`` says how it ended.
    """

    up: bool
    time: int
    event: int
    how: str = ""
    paused: bool = False


class _View(msgspec.Struct, gc=False):
    """A member's view of another member's state.

    ``dead_incarnation`` is the highest incarnation in which the observed member was considered dead or departed.
    ``declared_dead`` holds the trace index and time at which that incarnation was first considered so.
    ``expired`` says that the observer has forgotten this departure, so that the next view need not follow from it.
    """

    state: str
    incarnation: int
    time: int
    event: int
    source: str
    dead_incarnation: int = -1
    declared_dead: tuple[int, int] = (-1, 0)
    expired: bool = False


class _Rejoin(msgspec.Struct, gc=False):
    """A record that ``observer`` saw ``member`` leave and rejoin. The observer must remember this across restarts.

    ``lapse``: the trace index and time at which the observer reverted to the outdated state "left", or None.
    """

    observer: str
    member: str
    incarnation: int
    event: int
    time: int
    lapse: tuple[int, int] | None = None

    def forgotten(self, now: int) -> bool:
        """Return whether the observer has wrongly considered the rejoined member gone for at least ``RECOVERY``."""
        return self.lapse is not None and now >= self.lapse[1] + RECOVERY


class _Claim(msgspec.Struct, gc=False):
    """The first claim that a running member is suspect or dead. ``first_by`` first suspected it, at ``since``.

    ``size``: how many members the cluster had in the view of ``by``.
    """

    member: str
    state: str
    since: int
    time: int
    event: int
    by: str
    size: int = 0
    first_by: str = ""


class Membership(FaultAware):
    name = "membership"
    counted = ("member",)
    summary = "Do nodes know which of their peers are alive?"
    guarantee = "Once every fault is healed, every node knows which members are up and which are down."
    severity = Severity.CAUSE
    accepts = (
        shared.SETTLE_S.using("how soon all members must learn of a change", SETTLE_S),
        Option(
            "false_positives_max",
            NUMBER,
            "how often healthy members may be declared dead; by default, no limit",
        ),
        Option(
            "standstill_s",
            NUMBER,
            "a member that is paused for less than this must not declare healthy peers dead",
            0,
        ),
        Option(
            "standstill_nodes",
            NUMBER,
            "how many members a node must know for `standstill_s` to apply",
            0,
            hidden=True,
        ),
        Option(
            "trusts_suspicions",
            BOOLEAN,
            "whether one node's suspicion may make others declare a member dead, as in SWIM without Lifeguard",
            default=False,
            hidden=True,
        ),
        shared.FOUNDERS,
        Option("relays", TEXTS, "members through which others are connected", hidden=True),
        shared.NODES,
        shared.BYZANTINE,
    )
    anomalies = Anomalies(
        AnomalyType(
            "live-seen-dead",
            "a member was running, but another member considered it dead or departed",
            timing=True,
        ),
        AnomalyType(
            "dead-seen-alive",
            "a member had stopped, but not every other member considered it dead",
            timing=True,
            evidence=Evidence.OMISSION,
        ),
        AnomalyType(MemberLists.ANOMALY, "a node gave a client a wrong list of the members", timing=True),
        AnomalyType(
            "back-from-the-dead", "a stopped member was marked as alive again after being declared dead"
        ),
        AnomalyType("older-incarnation", "a node's view of a member went back to an older incarnation"),
        AnomalyType(
            "false-positive", "members were declared dead although they never stopped running", timing=True
        ),
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._settle = int(self.option("settle_s") * SECOND)
        self._standstill = int(self.option("standstill_s") * SECOND)
        self._standstill_nodes = self.option("standstill_nodes")
        self._allowed = self.options.get("false_positives_max")
        self._relays = frozenset(names(self.options, "relays"))
        founders = int(number(self.options, "founders", 0))
        self._joiners = frozenset(names(self.options, "nodes")[founders:] if founders else ())
        self._first_left: dict[str, int] = {}
        """node -> when it first reported itself as left, if that was in incarnation 0 and it had never been alive"""
        self._first_served: dict[str, int] = {}
        """node -> when a request to it first succeeded"""
        self._removed: list[tuple[str, int]] = []
        """(member, time) whenever a node learned that another one has left or was removed"""
        self._deaths: list[_Claim] = []
        """each time that a member began to take a running member for dead, by its own verdict or another's"""
        self._lives: dict[str, list[_Process]] = {}
        self._started: dict[str, int] = {}
        """node -> when its latest process started"""
        self._views: dict[str, dict[str, _View]] = {}  # observer -> member -> view
        self._returns: dict[tuple[str, str], _Rejoin] = {}  # keyed by (observer, member)
        self._forgotten: list[_Rejoin] = []
        self._expired: set[tuple[str, str, int]] = set()
        """(observer, member, incarnation) of each departure that has expired"""
        self._claims: dict[tuple[str, str, int], _Claim | None] = {}
        """(member, state, incarnation) -> the first claim that this incarnation of the member is in this state
        (suspect or dead); None if the claim was right, because the member was not running
        """
        self._announced: dict[str, tuple[int, int]] = {}
        """member -> (incarnation, time) when it last declared itself alive"""
        self._events = 0
        self._lists = MemberLists()

    # --- input: history and trace events ------------------------------------------------------------------

    def observe(self, op: Op) -> None:
        super().observe(op)
        self._lists.observe(op)
        if op.type == "ok" and op.node is not None:
            self._first_served.setdefault(op.node, op.time)

    def observe_trace(self, event: TraceEvent) -> None:
        self._last_event = max(self._last_event, event.time)
        node, kind = event.node, event.kind
        if kind == "member" and node not in self._liars:
            self._events += 1
            self._on_member(event)
        elif kind == "member_expired":
            self._expire(node, str(event.data.get("member")))
        elif kind == "started":
            self._lives.setdefault(node, []).append(_Process(True, event.time, event.index))
            self._views[node] = {}
            self._started[node] = event.time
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
            self._on_own_state(event, state, incarnation)
            return
        views = self._views.setdefault(event.node, {})
        before = views.get(member)
        if before is not None and before.expired:
            before = None
        view = _View(state, incarnation, event.time, event.index, str(data.get("from", "")))
        self._remembers(event.node, member, before, view)
        if before is not None:
            view.dead_incarnation, view.declared_dead = before.dead_incarnation, before.declared_dead
        if state in GONE and incarnation > view.dead_incarnation:
            view.dead_incarnation, view.declared_dead = incarnation, (event.index, event.time)
        views[member] = view
        if state == LEFT:
            self._removed.append((member, event.time))
            if (event.node, member, incarnation) in self._expired and self._is_recovering(event):
                self._expire(event.node, member)
        process = self._lives[member][-1] if member in self._lives else None
        running = process is not None and process.up and not process.paused
        if state == ALIVE:
            if incarnation <= view.dead_incarnation and process is not None and not process.up:
                self._returned(event.node, member, view, process)
        elif (member, state, incarnation) not in self._claims:
            claim = _Claim(
                member, state, event.time, event.time, event.index, event.node, self._size(event.node)
            )
            suspicion = self._claims.get((member, SUSPECT, incarnation), claim)
            if suspicion is not None:
                claim.since, claim.first_by = suspicion.since, suspicion.by
            self._claims[member, state, incarnation] = claim if running and suspicion is not None else None
        first = self._claims.get((member, DEAD, incarnation)) if state == DEAD and running else None
        if first is not None and (before is None or before.state not in GONE):
            self._deaths.append(_Claim(member, DEAD, first.since, event.time, event.index, event.node))

    def _on_own_state(self, event: TraceEvent, state: str, incarnation: int) -> None:
        member = event.node
        lives = self._lives.get(member)
        if state == ALIVE:
            self._announced[member] = incarnation, event.time
        if state == LEFT:
            if not incarnation and member not in self._announced:
                self._first_left.setdefault(member, event.time)
            self._stopped(member, event, "left")
        elif lives and lives[-1].how == "left":  # the member was outside the cluster and has now joined
            lives.append(_Process(True, event.time, event.index))

    def _expire(self, observer: str, member: str) -> None:
        """Note that ``observer`` has forgotten the departure of ``member``, which still counts as gone."""
        view = self._views.get(observer, {}).get(member)
        if view is not None and view.state == LEFT:
            view.expired = True
            self._expired.add((observer, member, view.incarnation))
            self._returns.pop((observer, member), None)

    def _is_recovering(self, event: TraceEvent) -> bool:
        """Return whether an event may come from the replay of its node's log, which does not record expiries."""
        return event.time <= self._started.get(event.node, 0) + RECOVERY

    def _outsiders(self) -> set[str]:
        """Return the nodes that started outside the cluster; who has heard nothing of them holds them absent.

        A founder need not report that it is alive, so one that had served a client has left and is no spare.
        """
        return {node for node, time in self._first_left.items() if time <= self._first_served.get(node, time)}

    def _size(self, observer: str) -> int:
        """Return how many members ``observer`` knows of, including itself and the dead, but not those that left."""
        views = self._views[observer]
        founders = {*(names(self.options, "nodes") or self._lives)} - self._joiners - self._outsiders()
        return len({observer, *founders, *views}) - sum(view.state == LEFT for view in views.values())

    def _remembers(self, observer: str, member: str, before: _View | None, view: _View) -> None:
        """Check that the observer's view of ``member`` does not regress to an older incarnation."""
        if before is not None and view.incarnation < before.incarnation:
            self._report(
                "older-incarnation",
                [],
                [before.event, view.event],
                f"{observer} marked {member} as {before.state} at {seconds(before.time)} (incarnation "
                f"{before.incarnation}), and then as {view.state} at {seconds(view.time)} based on the older "
                f"incarnation {view.incarnation}",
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
        """Return an anomaly for each member that forgot a peer's rejoin after restarting with an intact disk."""
        found = []
        damaged = {node for f in self._nemesis.faults() if STABILITY in f.takes for node in f.targets}
        last = [known for _, known in sorted(self._returns.items()) if known.forgotten(self._last_event)]
        for known in (*self._forgotten, *last):
            if known.observer in damaged or known.lapse is None:
                continue
            event, time = known.lapse
            text = (
                f"{known.observer} learned at {seconds(known.time)} that {known.member} had rejoined "
                f"(incarnation {known.incarnation}), but then restarted and treated {known.member} as gone "
                f"again from {seconds(time)} onward"
            )
            data = {"member": known.member, "observer": known.observer}
            found.append(Anomaly("older-incarnation", [], [known.event, event], text, data))
        return found

    def _returned(self, observer: str, member: str, view: _View, process: _Process) -> None:
        dead_event, dead_at = view.declared_dead
        details = {observer: "", "": "", member: " based on a message from that node"}.get(
            view.source, f" based on a report from {view.source}"
        )
        self._report(
            "back-from-the-dead",
            [],
            sorted({process.event, dead_event, view.event}),
            f"{member} {process.how} at {seconds(process.time)}, and {observer} marked it dead at "
            f"{seconds(dead_at)} (incarnation {view.dead_incarnation}). While {member} was still down, "
            f"{observer} marked it alive again at {seconds(view.time)}{details}, although the incarnation "
            f"number ({view.incarnation}) had not increased",
            member=member,
            observer=observer,
        )

    # --- computing the result -----------------------------------------------------------------------------

    violated = Stepwise.violated  # what it reports at once needs no knowledge of faults

    def result(self) -> Result:
        # events after the last op come from shutting the run down
        end = self._last_op or self._last_event
        recent = [f for f in self._nemesis.faults() if self._calm_from(f, end) > end - self._settle]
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
        why, found, unsettled = "", [], set[str]()
        if not self._events:
            why = "the trace does not record the nodes' membership views"
        elif end < self._settle or not all(fault.permanent for fault in recent):
            why = f"the history ends less than {seconds(self._settle)} after the last fault"
        elif not running:
            why = f"no node had been up for {seconds(self._settle)} at the end of the run"
        else:
            # Views of these nodes may differ for good, or their deaths may not have been detected yet.
            gone = away(recent)
            unsettled = {name for name, p in processes.items() if name in gone or p.time > end - self._settle}
            settled = {name: p for name, p in processes.items() if name not in unsettled}
            found = self._in_the_end(settled, end, end - self._settle if recent else None)
            found = found or self._wrong_lists(settled, is_calm=not recent)
        found += self._lapses()
        hasty = [claim for claim in self._claims.values() if claim is not None and self._is_hasty(claim)]
        found += [self._hasty(claim) for claim in hasty if claim.size >= self._standstill_nodes]
        if paused := sum(claim.size < self._standstill_nodes for claim in hasty):
            coverage["deaths_excused_by_pause"] = paused
        deaths = [(death, node) for death in self._deaths if (node := self._isolated_third(death))]
        bystanders = [death for death, node in deaths if node not in self._relays]
        if relayed := len(deaths) - len(bystanders):
            coverage["deaths_excused_by_relay"] = relayed
        coverage["deaths_between_connected"] = len(bystanders)
        trusted = len(bystanders) if self.option("trusts_suspicions") and self._allowed is None else 0
        if len(bystanders) - trusted > (self._allowed or 0):
            found.append(self._bystanders(bystanders))
        if self._allowed is not None and len(wrong[DEAD]) > self._allowed:
            found.append(self._false_positives(wrong[DEAD]))
        declared = sum(claim is not None and claim.state == DEAD for claim in self._claims.values())
        by_fault = 0 if self._allowed is None else declared - len(wrong[DEAD])
        death = partial(Exemption, total=self._events, unit="view change")
        return with_exemptions(
            tolerating(self._verdict(coverage, why, found), self._false_deaths(len(wrong[DEAD]))),
            Exemption(
                len(unsettled), len(processes), "node", "under a permanent fault, or just started or stopped"
            ),
            death(paused, why="false deaths after a pause, in a cluster too small to prevent them"),
            death(relayed, why="false deaths while a relay was cut off"),
            death(trusted, why="false deaths on the suspicion of a node that was cut off"),
            death(by_fault, why="false deaths that a fault on the two nodes may have caused"),
        )

    def _false_deaths(self, count: int) -> Tolerated:
        """Describe the false deaths that no fault explains, if they are within ``false_positives_max``."""
        is_allowed = self._allowed is None or count <= self._allowed
        what = "a healthy member was declared dead"
        return Tolerated("false-positive", count if is_allowed else 0, what, {"false_positives_max": 0})

    def _calm_from(self, fault: Fault, end: int) -> int:
        """Return from when on a fault no longer keeps views from settling.

        A permanent crash must first be detected, which may take the longest suspicion: three times ``standstill_s``.
        """
        if fault.permanent and LIFE in fault.takes:
            return fault.since + 3 * self._standstill
        return end if fault.stop is None else fault.stop.time

    def _excused(self, claim: _Claim) -> bool:
        """Return whether a fault may have caused the suspicion."""
        return any(
            fault.since <= claim.since
            and (fault.stop is None or claim.since <= fault.stop.time + self._settle)
            and self._hinders(fault, claim)
            for fault in self._nemesis.faults()
        )

    def _hinders(self, fault: Fault, claim: _Claim) -> bool:
        """Return whether a fault acts on a suspected member, or on its way to the node that suspected it first."""
        if claim.member in fault.targets:
            return True
        if OF_THE_NETWORK.isdisjoint(fault.takes):
            return False
        if self._relays or not fault.targets:
            return True
        return claim.first_by in fault.targets or claim.member in fault.severed(claim.first_by)

    def _is_hasty(self, claim: _Claim) -> bool:
        """Return whether a member declared a healthy peer dead only because it had itself been briefly paused.

        Returns False if another fault could be the cause: one that affected either member or the network, during the
        suspicion or up to ``standstill_s`` before it. Also returns False if two or more other members had faults,
        because they may have suspected the peer too, which shortens the time that the peer has to refute.
        """
        if claim.state != DEAD or not self._standstill:
            return False
        slow, others = False, set()
        for fault in self._nemesis.faults():
            end = claim.time if fault.stop is None else fault.stop.time
            if fault.since > claim.time or end < claim.since - self._standstill:
                continue
            if claim.by in fault.targets:
                slow = fault.targets == [claim.by] and fault.takes == (EXECUTION,)
                if not slow or end - fault.since >= self._standstill:
                    return False
            elif not OF_THE_NETWORK.isdisjoint(fault.takes):
                return False
            others |= {*fault.targets} - {claim.by}
        return slow and claim.member not in others and len(others) <= 1

    def _isolated_third(self, death: _Claim) -> str | None:
        """Return the third member that was cut off around a false death, if there was no other fault.

        What that member concluded on its own must not make others give up a healthy peer.
        """
        if death.member in self._liars:
            return None
        if any(
            member in (death.by, death.member) and death.since <= time <= death.time
            for member, time in self._removed
        ):
            return None  # nobody gossips to a removed member, so the refutation had no way to arrive
        cut_off: set[str] = set()
        for fault in self._nemesis.faults():
            is_over = fault.stop is not None and fault.stop.time + self._settle < death.since
            if fault.since > death.time or (is_over and HONESTY not in fault.takes):
                continue
            side = set(fault.targets)
            if len(side) != 1 or not fault.severed(fault.targets[0]):
                return None
            if death.member in fault.severed(death.by):
                return None
            cut_off |= side
        return min(cut_off) if len(cut_off) == 1 and cut_off.isdisjoint({death.by, death.member}) else None

    def _bystanders(self, deaths: list[_Claim]) -> Anomaly:
        details = [f"{d.member} by {d.by} at {seconds(d.time)}" for d in deaths]
        text = (
            f"a running node was declared dead {how_often(len(deaths))} by a peer that could still reach it "
            f"({listing(details, 5)}). The only recent fault had cut off a third, unrelated node"
        )
        data = {"times": len(deaths), "member": deaths[0].member, "by": deaths[0].by}
        return Anomaly("false-positive", [], [d.event for d in deaths[:8]], text, data)

    def _hasty(self, claim: _Claim) -> Anomaly:
        text = (
            f"{claim.by} declared {claim.member} dead at {seconds(claim.time)}, although {claim.member} was "
            f"running and fault-free. {claim.by} had itself been stalled, but for less than "
            f"{seconds(self._standstill)}"
        )
        return Anomaly("false-positive", [], [claim.event], text, {"member": claim.member, "by": claim.by})

    def _in_the_end(self, settled: dict[str, _Process], end: int, held_from: int | None) -> list[Anomaly]:
        """Return an anomaly for each member that its peers wrongly consider alive or dead at the end of the run.

        Only ``settled`` members count. A node under a permanent fault may keep spreading rumours, so a view then
        counts only if it has been ``held_from`` the given time on.
        """
        observers = [name for name, p in settled.items() if p.up and name not in self._liars]
        found = []
        for member, process in settled.items():
            if member in self._liars:
                continue
            views = {o: self._views.get(o, {}).get(member) for o in observers if o != member}
            absent = member in self._outsiders() or (self._joins(member) and not process.up)
            initial = LEFT if absent else ALIVE
            wrong = {o: v for o, v in views.items() if ((v.state if v else initial) in GONE) == process.up}
            wrong = {o: v for o, v in wrong.items() if v is None or held_from is None or v.time <= held_from}
            if wrong:
                found.append(
                    self._mistaken(
                        member, process, wrong, f"{len(wrong)} of the {len(views)} other nodes", end
                    )
                )
        return found

    def _joins(self, member: str) -> bool:
        """Return whether a node is no founder, so that its peers know of it only once they have heard of it."""
        first_members = names(self.options, "nodes")
        return member in self._joiners or (bool(first_members) and member not in first_members)

    def _wrong_lists(self, settled: dict[str, _Process], *, is_calm: bool) -> list[Anomaly]:
        """Check what clients were told. Under a permanent fault, rumours may make a single read wrong."""
        if self._liars:
            return []
        running = [name for name, process in settled.items() if process.up]
        agreed = {
            observer: [
                member
                for member in running
                if (view := self._views.get(observer, {}).get(member)) is not None
                or member not in self._joiners
                if view is None or (view.state not in GONE and view.time < self._lists.final_since)
            ]
            for observer in (running if is_calm else ())
        }
        return self._lists.anomalies({*self._lives, *names(self.options, "nodes")}, agreed)

    def _mistaken(
        self, member: str, process: _Process, wrong: dict[str, _View | None], who: str, end: int
    ) -> Anomaly:
        details = []
        for observer, view in wrong.items():
            if view is None:
                details.append(f"{observer} reported no view of it")
            else:
                source = f", reported by {view.source}" if view.source not in ("", observer) else ""
                claim = f"incarnation {view.incarnation}{source}"
                details.append(
                    f"{observer} had considered it {view.state} since {seconds(view.time)} ({claim})"
                )
        text = (
            f"{member} had been running since {seconds(process.time)}, but at the end of the run "
            f"({seconds(end)}), {who} considered it dead or departed: {listing(details, 4)}"
            if process.up
            else f"{member} {process.how} and had been down since {seconds(process.time)}, but at the end of "
            f"the run ({seconds(end)}), {who} did not consider it dead: {listing(details, 4)}"
        )
        if process.up and member in self._announced:
            incarnation, time = self._announced[member]
            text = (
                f"{member} last declared itself alive at {seconds(time)} (incarnation {incarnation}). {text}"
            )
        elif process.up:
            text = f"{member} never declared itself alive. {text}"
        events = [v.event for v in wrong.values() if v is not None]
        kind = "live-seen-dead" if process.up else "dead-seen-alive"
        return Anomaly(
            kind, [], sorted([process.event, *events[:8]]), text, {"member": member, "by": list(wrong)}
        )

    def _false_positives(self, claims: list[_Claim]) -> Anomaly:
        details = [f"{c.member} by {c.by} at {seconds(c.time)}" for c in claims]
        text = (
            f"a running node unaffected by any fault was declared dead {how_often(len(claims))} "
            f"({listing(details, 5)}); the limit is {self._allowed:g}"
        )
        return Anomaly("false-positive", [], [c.event for c in claims[:8]], text, {"times": len(claims)})
