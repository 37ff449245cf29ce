"""The invariants of the gossip protocol, which the simulator checks at every step.

Each check looks only at what the step logged, sent or traced.

| subject | what must hold |
|---|---|
| updates | an id has one content, and an update overwrites exactly what its writer has seen |
| data | memory and reads match the CRDT's specification, also after a restart or a compaction |
| durability | no response, own update, version vector or checksum is sent before its updates are durable |
| deletion | a value is absent only if an update overwrites it; a full list of replaced updates is complete |
| collection | a remove is collected only once all other live members have stored it, and its writer has synced it |
| initial sync | it ends with a peer's data or an empty majority; no read, remove or write is served before |
| membership | views never go back, and only a member itself raises its incarnation |
| failure detection | a suspicion follows an unanswered probe, and a death follows a full suspicion timeout |
| timers | probes, reconnects and full exchanges contact a peer if there is one, and are scheduled again |
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Sequence
from typing import Any

from nodes.gossip.core import NEED_DATA, PUSH_PULL, RECONNECT, Gossip
from nodes.gossip.detector import PROBE
from nodes.gossip.log import covers, merge
from nodes.gossip.members import GONE, RANK
from nodes.gossip.messages import Ack, Born, Compare, Dot, Have, Missing, News, Ping, State, Update, text
from nodes.gossip.outbox import MS
from nodes.gossip.replica import WAITING_MAX
from nodes.gossip.specification import Logged, Made, Place, canonical, place
from nodes.gossip.youth import ASKED_MAX
from nodes.kernel import (
    KEY_DOES_NOT_EXIST,
    Effect,
    Now,
    Persist,
    Receive,
    Reply,
    Request,
    Send,
    SetTimer,
    Start,
    Stored,
    Timer,
    Trace,
)

OF_DATA = ("read", "add", "remove", "write", "broadcast")
READ_FIRST = ("lww-register", "mv-register", "or-set", "pn-counter", "messages")
"""a read that names no type returns the first of these that its key holds"""
PERIODIC = (PROBE, RECONNECT, PUSH_PULL)


def _require(holds: object, why: str, *dots: Dot) -> None:
    if not holds:
        raise AssertionError(why.format(*map(text, dots)))


class _Cluster:
    """What is known of the whole run."""

    def __init__(self) -> None:
        self.made = Made()
        self.stored: dict[str, Have] = {}
        """node -> all that any of its disks has stored"""
        self.incarnations: dict[str, int] = {}
        """node -> the highest incarnation that it has announced"""
        self.intact = True
        """whether no disk was lost and no node removed, so that no update can have vanished"""


class Steps:
    """Checks each step of a run against the protocol's rules."""

    def __init__(self) -> None:
        self._cluster = _Cluster()
        self._nodes: dict[str, _Node] = {}

    def __call__(self, node: str, core: Gossip, event: Any, effects: Sequence[Effect], now: Now) -> None:
        if type(event) is Start:
            if node in self._nodes and not event.recovered:
                self._cluster.intact = False
            self._nodes[node] = _Node(core, self._cluster, event.recovered)
        self._nodes[node].step(event, effects, now)


class _Node:
    """The checks of one node, from its start until it stops."""

    def __init__(self, core: Gossip, cluster: _Cluster, recovered: Sequence[Any]) -> None:
        self._core, self._cluster, self._replica = core, cluster, core.replica
        self._logged = Logged(core.id)
        self._view = _View(core, cluster)
        self._stored: Have = {}
        self._unstored: deque[tuple[int, Have]] = deque()
        """(token, version vector) of the writes of updates that are not durable yet"""
        self._absent: list[Dot] = []
        """updates that the node has passed without their values, and whose successors it has yet to show"""
        self._touched: dict[Place, Update] = {}
        self._standing = -1
        self._offers: dict[str, Have | None] = {}
        """while the node is young: peer -> its version vector, or None if it is young too"""
        for record in _applied(recovered):
            self._add(record)
        cluster.made.forget(self._logged.origin, self._logged.have.get(self._logged.origin, 0))
        self._now_stored(dict(self._logged.have))

    def step(self, event: Any, effects: Sequence[Effect], now: Now) -> None:
        kind, wrote = type(event), False
        if kind is Receive:
            if type(event.message) is Ack:
                self._view.unanswered.pop(event.message.seq, None)
            elif self._logged.young and type(event.message) is Compare:
                self._offered(event.src, event.message)
        elif kind is Stored:
            while self._unstored and self._unstored[0][0] <= event.token:
                self._now_stored(self._unstored.popleft()[1])
        reports: list[Missing] = []
        for effect in effects:
            if type(effect) is Send:
                message = effect.message
                if self._unstored:
                    self._check_durable(message, effect.after or 0)
                if type(message) is Missing and message.replaced:
                    reports.append(message)
            elif type(effect) is Persist:
                self._wrote(effect, event.body if kind is Request else None)
                wrote = True
            elif type(effect) is Trace:
                self._traced(effect, event, now)
            elif type(effect) is Reply and event.body.get("type") in OF_DATA:
                self._check_reply(event.body, effect, updated=wrote)
        if wrote or kind is Start or self._replica.log.standing != self._standing:
            self._check_state()
        if reports:
            self._check_reports(reports)
        if kind is Timer and event.name in PERIODIC:
            self._view.check_period(event.name, effects)

    # --- the log ------------------------------------------------------------------------------------------

    def _wrote(self, write: Persist, request: dict[str, Any] | None) -> None:
        logged, made = self._logged, self._cluster.made
        if write.compacts:
            self._check_compaction(write.records)
            return
        was_young, new = logged.young, {}
        for record in write.records:
            if type(record) is Update and record.seq > logged.have.get(record.origin, 0):
                new[record.origin] = record.seq
                if request is not None and record.origin == logged.origin:
                    self._check_new(record, request)
                    made.add(record)
            elif type(record) is Born:
                _require((record.origin, 1) not in made.updates, "the node reuses a writer ID")
                _require(
                    record.young or len(self._core.members.names) == 1,
                    "the node starts empty but does not wait for its initial sync",
                )
            self._add(record)
        if new:
            self._unstored.append((write.token, new))
        if was_young and not logged.young:
            self._check_initial_sync()

    def _add(self, record: Any) -> None:
        logged, cluster = self._logged, self._cluster
        if type(record) is not Update:
            logged.add(record)
            cluster.intact &= not any(logged.left.values())
            return
        dot, before = record.dot, logged.have.get(record.origin, 0)
        _require(
            dot in cluster.made.updates,
            "the node logs update {}, but its writer never created that update or has lost it",
            dot,
        )
        original, at = cluster.made.updates[dot]
        _require(
            _content(record) == _content(original),
            "the node logs update {} with contents that differ from the writer's copy",
            dot,
        )
        self._touched[at] = record
        for deleted in logged.add(record):
            self._check_obsolete(deleted, logged.have if cluster.intact else None)
        self._absent += ((record.origin, seq) for seq in range(before + 1, record.seq))
        if record.seq > before and dot not in logged.live:
            self._absent.append(dot)

    def _check_obsolete(self, dot: Dot, have: Have | None) -> None:
        holds = self._cluster.made.is_obsolete(dot, have)
        _require(holds, "the node has neither the value of update {} nor an update that overwrites it", dot)

    def _check_new(self, update: Update, request: dict[str, Any]) -> None:
        """Check an update that the node has made for a client."""
        dot, seen = update.dot, self._logged.slot(place(update)).values()
        _require(dot not in self._cluster.made.updates, "the node reuses update ID {}", dot)
        over: Have = {}
        for old in seen:
            merge(over, (*old.over, old.dot))
            _require(
                update.stamp > old.stamp,
                "the timestamp of update {} is not later than that of update {}, which its writer had seen",
                dot,
                old.dot,
            )
        _require(
            dict(update.over) == over,
            "update {} must overwrite exactly the updates that its writer has seen, but does not",
            dot,
        )
        if update.f == "count":
            total = request["delta"] + sum(old.value for old in seen)
            _require(
                update.value == total,
                "the value of update {} is not its writer's previous total plus the delta",
                dot,
            )

    def _check_state(self) -> None:
        """Check that the state in memory is what the log describes."""
        logged, replica = self._logged, self._replica
        log = replica.log
        _require(log.have == logged.have, "the node's version vector does not match its log")
        _require(replica.origin == logged.origin, "the node's writer ID does not match its log")
        _require(
            replica.young == logged.young,
            "the node and its log disagree on whether the initial sync is pending",
        )
        if not self._touched and self._standing not in (-1, log.standing):
            raise AssertionError("the node's values changed, but it logged nothing")
        for at, update in self._touched.items():
            held = {rival.dot for rival in replica.data.rivals(update)}
            if wrong := sorted(held ^ logged.slot(at).keys()):
                verb = "holds" if wrong[0] in held else "lacks"
                raise AssertionError(
                    f"the node {verb} the value of update {text(wrong[0])} in memory, which contradicts its "
                    "log"
                )
        self._touched.clear()
        self._standing = log.standing
        if self._absent and log.complete:
            for dot in self._absent:
                self._check_obsolete(dot, logged.have if self._cluster.intact else None)
            self._absent.clear()

    def _check_compaction(self, records: Sequence[Any]) -> None:
        old, new = self._logged, Logged(self._core.id)
        for record in _applied(records):
            new.add(record)
        for part in ("origin", "young", "have", "live"):
            _require(
                getattr(old, part) == getattr(new, part), f"compaction changes `{part}` in the node's log"
            )
        _require(
            old.left.items() <= new.left.items(),
            "compaction changes the log's record of which members have left or joined",
        )

    # --- durability ---------------------------------------------------------------------------------------

    def _now_stored(self, have: Have) -> None:
        self._stored.update(have)
        merge(self._cluster.stored.setdefault(self._core.id, {}), have.items())

    def _check_durable(self, message: Any, after: int) -> None:
        """Check a message that leaves once the write ``after`` is durable."""
        origin, stored = self._logged.origin, dict(self._stored)
        for token, have in self._unstored:
            if token > after:
                break
            stored.update(have)
        if isinstance(message, Ping | Ack | News | Missing):
            for update in message.updates:
                if update.origin == origin and update.seq > stored.get(origin, 0):
                    raise AssertionError(
                        f"the node sends its update {text(update.dot)} before logging it durably"
                    )
        if isinstance(message, Compare | Missing):
            _require(
                covers(stored, message.have.items()),
                "the node reports updates as stored before they are durable",
            )
        elif isinstance(message, Ping | Ack) and stored != self._logged.have:
            _require(
                message.held != self._replica.log.checksum,
                "the node's checksum covers updates that are not durable",
            )

    # --- clients ------------------------------------------------------------------------------------------

    def _check_reply(self, request: dict[str, Any], reply: Reply, *, updated: bool) -> None:
        kind, key, logged = request["type"], request.get("key"), self._logged
        if reply.body["type"] == "error" and reply.body["code"] != KEY_DOES_NOT_EXIST:
            _require(not updated, "the node rejects a request that it has executed")
            return
        _require(
            not (logged.young and kind in NEED_DATA), f"the node serves `{kind}` before its initial sync"
        )
        is_durable = not self._unstored or self._unstored[-1][0] <= (reply.after or 0)
        _require(is_durable, f"the node responds to `{kind}` before its updates are durable")
        if kind == "read":
            self._check_read(key, request.get("crdt"), reply.body)
        elif kind == "remove":
            _require(
                not logged.slot(("or-set", key, canonical(request["element"]))),
                "the element is still present after a remove",
            )
        else:
            _require(updated, f"the node acknowledges `{kind}` without logging it")

    def _check_read(self, key: Any, crdt: str | None, reply: dict[str, Any]) -> None:
        logged = self._logged
        if key is None and crdt is None:
            crdt = "pn-counter" if logged.holds("pn-counter", None) else "or-set"
            _require(
                _same(reply["messages"], logged.read("messages", None)), "a read contradicts the node's log"
            )
        crdt = crdt or next((kind for kind in READ_FIRST if logged.holds(kind, key)), "lww-register")
        if crdt == "lww-register" and not logged.holds(crdt, key):
            _require("value" not in reply, "a read returns a value for a key that has no value")
        else:
            _require(_same(reply.get("value"), logged.read(crdt, key)), "a read contradicts the node's log")

    # --- repair and garbage collection --------------------------------------------------------------------

    def _check_reports(self, reports: list[Missing]) -> None:
        """Check the full list of replaced updates. That it names no live one is checked where it is applied."""
        logged = self._logged
        named = sum(last - first + 1 for report in reports for _, first, last in report.replaced)
        is_whole = len(reports) >= WAITING_MAX or named == sum(logged.have.values()) - len(logged.live)
        _require(
            is_whole,
            "the node's list of overwritten updates does not match the updates whose values it has discarded",
        )

    def _traced(self, trace: Trace, event: Any, now: Now) -> None:
        if trace.kind == "member":
            self._view.changed(trace.data, event, now)
        elif trace.kind == "forgot" and type(event) is Timer:
            origin, _, seq = trace.data["id"].rpartition(":")
            # Its own disk need not have another writer's tombstone yet: until then, the others keep theirs.
            for member in (self._core.id, *self._view.living()):
                if member == self._core.id and origin != self._logged.origin:
                    continue
                if self._cluster.stored.get(member, {}).get(origin, 0) < int(seq):
                    raise AssertionError(
                        f"the node garbage-collects {trace.data['id']}, which {member} has not stored"
                    )

    # --- initial sync -------------------------------------------------------------------------------------

    def _offered(self, peer: str, message: Compare) -> None:
        for name in message.also_young:
            self._offers.setdefault(name, None)
        self._offers[peer] = None if message.young else message.have

    def _check_initial_sync(self) -> None:
        members, offers = self._core.members, self._offers
        if any(have is not None and covers(self._logged.have, have.items()) for have in offers.values()):
            return
        young = {members.me, *offers}
        silent = sum(name not in young and not members.has_left(name) for name in members.names)
        is_new = len(young) > min(silent, ASKED_MAX)
        _require(
            is_new,
            "the node ends its initial sync, although it has neither copied a peer's data nor found that a "
            "majority of nodes is empty",
        )


class _View:
    """The checks of one node's membership view (SWIM, sections 3.1, 4.2)."""

    def __init__(self, core: Gossip, cluster: _Cluster) -> None:
        self._core, self._cluster = core, cluster
        self._held: dict[str, tuple[int, State, int]] = {}
        """member -> its incarnation and state, and since when the node believes that"""
        self.unanswered: dict[int, str] = {}
        """the number and target of the node's last probe, until it is acknowledged"""

    def living(self) -> Iterable[str]:
        members = self._core.members
        return (name for name in members.names if members.of(name)[1] not in GONE)

    def changed(self, claim: dict[str, Any], event: Any, now: Now) -> None:
        member, state, incarnation = claim["member"], claim["state"], claim["incarnation"]
        announced, before = self._cluster.incarnations, self._held.get(member)
        self._held[member] = incarnation, state, now.monotonic_ns
        if member == self._core.id:
            announced[member] = max(incarnation, announced.get(member, 0))
        elif state != "left" and incarnation > announced.get(member, 0):
            raise AssertionError(
                f"the node considers {member} {state} in incarnation {incarnation}, but {member} never "
                "announced that incarnation"
            )
        if type(event) is Start:
            return
        if before is not None and (incarnation, RANK[state]) < (before[0], RANK[before[1]]):
            raise AssertionError(
                f"the node's view of {member} goes back from {before[1]} (incarnation {before[0]}) to "
                f"{state} (incarnation {incarnation})"
            )
        if type(event) is Timer and state == "suspect":
            _require(
                member in self.unanswered.values(),
                f"the node suspects {member}, although no probe of {member} has gone unanswered",
            )
        elif type(event) is Timer and state == "dead":
            config = self._core.config
            due = now.monotonic_ns - config.suspicion_mult * config.probe_interval_ms * MS
            is_due = before is not None and before[:2] == (incarnation, "suspect") and before[2] <= due
            _require(is_due, f"the node declares {member} dead before the suspicion timeout has expired")

    def check_period(self, timer: str, effects: Sequence[Effect]) -> None:
        """Check that a periodic task does its work and is scheduled again."""
        core, again, sent = self._core, False, None
        if core.membership.left:
            return
        for effect in effects:
            if type(effect) is SetTimer:
                again = again or effect.name == timer
            elif type(effect) is Send:
                sent = message = effect.message
                if timer == PROBE and type(message) is Ping and message.seq:
                    self.unanswered = {message.seq: effect.to}
        if not again:
            raise AssertionError(f"the node does not restart its `{timer}` timer")
        if sent is None:
            for name in core.members.near:
                state = core.members.of(name)[1]
                if name != core.id and (state in GONE) == (timer == RECONNECT):
                    raise AssertionError(
                        f"the node contacts no peer when its `{timer}` timer fires, although {name} is {state}"
                    )


def _applied(records: Sequence[Any]) -> list[Any]:
    """Return the records of a log without a joined group at its end whose last update is missing."""
    last: Have = {}
    for record in records:
        if type(record) is Update and not record.joined and record.seq > last.get(record.origin, 0):
            last[record.origin] = record.seq
    return [r for r in records if type(r) is not Update or r.seq <= last.get(r.origin, 0)]


def _content(update: Update) -> tuple[Any, ...]:
    over = tuple(dot for dot in update.over if dot != update.dot) if update.gone else update.over
    return update.f, update.key, update.value, update.stamp, over


def _same(one: Any, other: Any) -> bool:
    if one == other:
        return True
    return type(one) is type(other) is list and sorted(map(canonical, one)) == sorted(map(canonical, other))
