"""The invariants of the gossip protocol, which the simulator checks at every step.

Each check starts from what the step logged, sent or traced.

| subject | what must hold |
|---|---|
| updates | an id has one content, and an update overwrites exactly what its writer has seen |
| data | memory and reads match the CRDT's specification, also after a restart or a compaction |
| durability | no response, own update, version vector or checksum is sent before its updates are durable |
| timestamps | a node that knows the time stamps no update earlier than every clock that counts |
| deletion | a value is absent or reported as replaced only if an update overwrites it; a full report is complete |
| collection | all other live members have stored a collected remove, or the successor of a collected value |
| handoff | a node that has left tells a peer that lags behind it of every deletion that the peer has missed |
| initial sync | it ends with all live peers' data or an empty majority; no read, remove or write is served before |
| membership | views never go back, only a member itself raises its incarnation, and no accusation undoes a removal |
| refutation | a node overrides every claim against it, and tells an accuser that gossip cannot reach |
| failure detection | a suspicion follows an unanswered probe; a death follows a timeout or a second accuser |
| timers | probes, reconnects and full exchanges contact a peer if there is one, and are scheduled again |
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Sequence
from typing import Any

from nodes.description import WatchesSyncs
from nodes.gossip import clocks
from nodes.gossip.core import NEED_DATA, PUSH_PULL, RECONNECT, Gossip
from nodes.gossip.detector import PROBE
from nodes.gossip.initial_sync import ASKED_MAX, age_max_ms
from nodes.gossip.log import covers, merge
from nodes.gossip.members import GONE, RANK
from nodes.gossip.messages import (
    Ack,
    Born,
    Claim,
    Compare,
    Dot,
    Have,
    Missing,
    News,
    Ping,
    PushPull,
    State,
    Update,
    text,
)
from nodes.gossip.outbox import MS
from nodes.gossip.overlay import neighbours
from nodes.gossip.replica import WAITING_MAX
from nodes.gossip.specification import Logged, Made, Place, canonical, place
from nodes.gossip.validation import is_well_formed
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
WITH_CLAIMS = (Ping, Ack, News, PushPull)


def _require(holds: object, why: str, *dots: Dot) -> None:
    if not holds:
        raise AssertionError(why.format(*map(text, dots)))


class _Cluster:
    """What is known of the whole run."""

    def __init__(self) -> None:
        self.made = Made()
        self.stored: dict[str, Have] = {}
        """node -> all that any of its disks has stored"""
        self.logs: dict[str, Logged] = {}
        """node -> what it has logged in its latest life"""
        self.incarnations: dict[str, int] = {}
        """node -> the highest incarnation that it has announced"""
        self.intact = True
        """whether no disk was lost and no node removed, so that no update can have vanished"""


class Steps(WatchesSyncs):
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

    def synced(self, node: str, token: int) -> None:
        self._nodes[node].synced(token)


class _Node:
    """The checks of one node, from its start until it stops."""

    def __init__(self, core: Gossip, cluster: _Cluster, recovered: Sequence[Any]) -> None:
        self._core, self._cluster, self._replica = core, cluster, core.replica
        self._logged = cluster.logs[core.id] = Logged(core.id)
        self._view = _View(core, cluster)
        self._stored: Have = {}
        self._unstored: deque[tuple[int, Have]] = deque()
        """(token, version vector) of the writes of updates that are not durable yet"""
        self._absent: list[Dot] = []
        """updates that the node has passed without their values, and whose successors it has yet to show"""
        self._touched: dict[Place, Update] = {}
        self._standing = -1
        self._has_handed_off = False
        self._overwritten: list[Dot] = []
        """updates that have lost their values to a successor, and that the node may still keep as tombstones"""
        self._sync = _InitialSync(core)
        self._time = _Time(core)
        for record in _applied(recovered):
            self._add(record)
        cluster.made.forget(self._logged.origin, self._logged.have.get(self._logged.origin, 0))
        self._now_stored(dict(self._logged.have))
        if recovered and core.config.new_writer:
            origin = self._replica.origin
            is_new = origin != self._logged.origin and (origin, 1) not in cluster.made.updates
            _require(is_new, "the node restarted with `new_writer`, but reused a writer ID")
            self._logged.origin = origin

    def step(self, event: Any, effects: Sequence[Effect], now: Now) -> None:
        kind, wrote = type(event), False
        self._time.now = now
        if self._logged.syncing or kind is Start:
            self._sync.step(event, effects, now)
        if kind is Receive:
            if type(event.message) is Ack:
                self._view.unanswered.pop(event.message.seq, None)
                self._time.answered(event.message)
            if type(event.message) in WITH_CLAIMS and event.message.claims:
                self._view.heard(event.src, event.message, effects)
        elif kind is Stored:
            while self._unstored and self._unstored[0][0] <= event.token:
                self._now_stored(self._unstored.popleft()[1])
        reports: list[Missing] = []
        for effect in effects:
            if type(effect) is Send:
                message = effect.message
                if self._unstored or type(message) is Compare:
                    self._check_durable(message, effect.after or 0)
                if type(message) is Ping and message.seq:
                    self._time.probes.append(message.seq)
                elif type(message) is Missing and message.replaced:
                    reports.append(message)
                if self._absent and isinstance(message, Compare | Missing):
                    self._check_replaced(message)
            elif type(effect) is Persist:
                self._wrote(effect, event.body if kind is Request else None)
                wrote = True
            elif type(effect) is Trace:
                self._traced(effect, event, now)
            elif type(effect) is Reply and event.body.get("type") in OF_DATA:
                self._check_reply(event.body, effect, updated=wrote)
        if wrote or kind is Start or self._replica.log.standing != self._standing:
            self._check_state()
        if self._core.membership.left:
            self._check_departed(event, reports)
        elif reports:
            self._check_reports(reports)
        if kind is Timer and event.name in PERIODIC:
            self._view.check_period(event.name, effects)
            if event.name == PROBE and self._overwritten:
                self._check_collected()
            elif event.name == PUSH_PULL and self._logged.syncing:
                self._sync.check_pending()

    # --- the log ------------------------------------------------------------------------------------------

    def _wrote(self, write: Persist, request: dict[str, Any] | None) -> None:
        logged, made = self._logged, self._cluster.made
        if write.compacts:
            self._check_compaction(write.records)
            return
        was_syncing, new = logged.syncing, {}
        for record in write.records:
            if type(record) is Update and record.seq > logged.have.get(record.origin, 0):
                new[record.origin] = record.seq
                if request is not None and record.origin == logged.origin:
                    self._check_new(record, request)
                    made.add(record)
            elif type(record) is Born:
                _require((record.origin, 1) not in made.updates, "the node reused a writer ID")
                _require(
                    record.syncing or len(self._core.members.names) == 1,
                    "the node started empty, but did not log that its initial sync was pending",
                )
            self._add(record)
        if new:
            self._unstored.append((write.token, new))
        if was_syncing and not logged.syncing:
            self._sync.check_ended(logged.have)

    def _add(self, record: Any) -> None:
        logged, cluster = self._logged, self._cluster
        if type(record) is not Update:
            logged.add(record)
            cluster.intact &= not any(logged.left.values())
            return
        dot, before = record.dot, logged.have.get(record.origin, 0)
        _require(
            dot in cluster.made.updates,
            "the node logged update {}, but the originating node had either lost that update or never created it",
            dot,
        )
        original, at = cluster.made.updates[dot]
        _require(
            _content(record) == _content(original),
            "the node logged update {} with contents that differed from the writer's copy",
            dot,
        )
        self._touched[at] = record
        for deleted in logged.add(record):
            self._check_obsolete(deleted, logged.have if cluster.intact else None)
            if not record.gone:
                self._overwritten.append(deleted)
        self._absent += ((record.origin, seq) for seq in range(before + 1, record.seq))
        if record.seq > before and dot not in logged.live:
            self._absent.append(dot)

    def _check_obsolete(self, dot: Dot, have: Have | None) -> None:
        holds = self._cluster.made.may_be_absent(dot, have)
        _require(holds, "the node was missing update {} and had no newer update to replace it", dot)

    def _check_new(self, update: Update, request: dict[str, Any]) -> None:
        """Check an update that the node has made for a client."""
        dot, seen = update.dot, self._logged.slot(place(update)).values()
        _require(dot not in self._cluster.made.updates, "the node reused update ID {}", dot)
        self._time.check(update, max((old.stamp for old in seen), default=0))
        over: Have = {}
        for old in seen:
            merge(over, (*old.over, old.dot))
            _require(
                update.stamp > old.stamp,
                "the node failed to give update {} a later timestamp than update {}, which it had already seen",
                dot,
                old.dot,
            )
        _require(
            dict(update.over) == over,
            "update {} listed the wrong updates as overwritten: the list did not match what the node had seen",
            dot,
        )
        if update.f == "count":
            total = request["delta"] + sum(old.value for old in seen)
            _require(
                update.value == total,
                "the value of counter update {} did not equal the node's previous total plus the delta",
                dot,
            )

    def _check_state(self) -> None:
        """Check that the state in memory is what the log describes."""
        logged, replica = self._logged, self._replica
        log = replica.log
        _require(log.have == logged.have, "the node's version vector did not match its log")
        _require(replica.origin == logged.origin, "the node's writer ID did not match its log")
        _require(
            replica.syncing == logged.syncing,
            "the node's in-memory state and its log disagreed on whether the initial sync was pending",
        )
        if not self._touched and self._standing not in (-1, log.standing):
            raise AssertionError(
                "the checksum of the node's live updates changed in a step that logged no update"
            )
        for at, update in self._touched.items():
            held = {rival.dot for rival in replica.data.rivals(update)}
            if wrong := sorted(held ^ logged.slot(at).keys()):
                raise AssertionError(
                    f"the node held update {text(wrong[0])} in memory, but by its log that update was "
                    "not a current value"
                    if wrong[0] in held
                    else f"update {text(wrong[0])} was logged and never overwritten, but was missing from "
                    "the node's memory"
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
        for part in ("origin", "syncing", "have", "live"):
            _require(
                getattr(old, part) == getattr(new, part), f"compaction changed `{part}` in the node's log"
            )
        _require(
            old.left.items() <= new.left.items(),
            "compaction changed the log's record of which members had left or joined",
        )

    # --- durability ---------------------------------------------------------------------------------------

    def synced(self, token: int) -> None:
        """Let peers rely on the writes up to ``token``. The node itself must still wait for ``Stored``."""
        for written, have in self._unstored:
            if written <= token:
                merge(self._cluster.stored.setdefault(self._core.id, {}), have.items())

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
                        f"the node sent its update {text(update.dot)} before logging it durably"
                    )
        if isinstance(message, Compare | Missing):
            have = message.have
            # The report of a departed node also names the successors that it lacks.
            if type(message) is Missing and self._core.membership.left:
                have = {name: min(seq, self._logged.have.get(name, 0)) for name, seq in have.items()}
            _require(
                covers(stored, have.items()),
                "the node reported updates as stored before they were durable",
            )
        elif isinstance(message, Ping | Ack) and stored != self._logged.have:
            _require(
                message.held != self._replica.log.checksum,
                "the node's checksum covered updates that were not durable",
            )

    # --- clients ------------------------------------------------------------------------------------------

    def _check_reply(self, request: dict[str, Any], reply: Reply, *, updated: bool) -> None:
        kind, key, logged = request["type"], request.get("key"), self._logged
        if reply.body["type"] == "error" and reply.body["code"] != KEY_DOES_NOT_EXIST:
            _require(not updated, "the node rejected a request, but wrote to its log in the same step")
            return
        _require(
            not (logged.syncing and kind in NEED_DATA), f"the node served `{kind}` before its initial sync"
        )
        is_durable = not self._unstored or self._unstored[-1][0] <= (reply.after or 0)
        _require(is_durable, f"the node responded to `{kind}` before its updates were durable")
        if kind == "read":
            self._check_read(key, request.get("crdt"), reply.body)
        elif kind == "remove":
            _require(
                not logged.slot(("or-set", key, canonical(request["element"]))),
                "the node acknowledged `remove`, but by its log the element was still in the set",
            )
        else:
            _require(updated, f"the node acknowledged `{kind}` without logging it")

    def _check_read(self, key: Any, crdt: str | None, reply: dict[str, Any]) -> None:
        logged = self._logged
        if key is None and crdt is None:
            crdt = "pn-counter" if logged.holds("pn-counter", None) else "or-set"
            _require_logged("the broadcast messages", reply["messages"], logged.read("messages", None))
        crdt = crdt or next((kind for kind in READ_FIRST if logged.holds(kind, key)), "lww-register")
        if crdt == "lww-register" and not logged.holds(crdt, key):
            _require(
                "value" not in reply,
                "a read returned a value for a register that the node's log does not have",
            )
        else:
            what = f"the {crdt}" if key is None else f"the {crdt} at key {key!r}"
            _require_logged(what, reply.get("value"), logged.read(crdt, key))

    # --- repair and garbage collection --------------------------------------------------------------------

    def _check_replaced(self, report: Compare | Missing) -> None:
        """Check that a node which has skipped updates reports none as replaced without having its successor."""
        for dot in self._absent if self._cluster.intact else ():
            if any(dot[0] == origin and first <= dot[1] <= last for origin, first, last in report.replaced):
                holds = self._cluster.made.may_be_absent(dot, report.have)
                _require(
                    holds,
                    "the node reported update {} as overwritten, but its version vector covered no successor",
                    dot,
                )

    def _check_collected(self) -> None:
        """Check that no live member can get the gap of a collected value without its successor."""
        cluster, kept = self._cluster, []
        for dot in self._overwritten:
            if self._replica.log.is_tombstone(dot):
                kept.append(dot)
            # A successor by the same writer travels with the gap.
            elif not cluster.made.is_obsolete(dot, {dot[0]: self._logged.have[dot[0]]}):
                for member in self._view.living():
                    stored = cluster.stored.get(member, {})
                    if member != self._core.id and not cluster.made.is_obsolete(dot, stored):
                        raise AssertionError(
                            f"the node garbage-collected update {text(dot)} before {member} had stored "
                            "the update that overwrote it"
                        )
        self._overwritten = kept

    def _check_reports(self, reports: list[Missing]) -> None:
        """Check the full list of replaced updates. That it names no live one is checked where it is applied."""
        logged = self._logged
        named = sum(last - first + 1 for report in reports for _, first, last in report.replaced)
        is_whole = len(reports) >= WAITING_MAX or named == sum(logged.have.values()) - len(logged.live)
        _require(
            is_whole,
            "the node's reports in this step named a wrong count of overwritten updates",
        )

    def _check_departed(self, event: Any, reports: list[Missing]) -> None:
        """Check a step of a node that has left. It may shorten its reports only after the handoff."""
        had_handed_off, self._has_handed_off = self._has_handed_off, self._core.joined
        if type(event) is Receive and type(event.message) is Compare and is_well_formed(event.message):
            if event.message.syncing and not self._core.members.is_listed(event.src) and not reports:
                return  # a new node gets its data from a member
            lags = not covers(event.message.have, self._logged.have.items())
            if lags and len(reports) < WAITING_MAX and event.src in self._cluster.logs:
                self._check_handoff(event.src, event.message.have, reports)
            awaited = self._logged.have | self._replica.log.unmet_needs()
            _require(
                all(report.have == awaited for report in reports),
                "the node sent a version vector that did not match its stored and pending updates",
            )
            if lags or event.message.ask_replaced or not had_handed_off:
                self._check_reports(reports)

    def _check_handoff(self, peer: str, have: Have, reports: list[Missing]) -> None:
        """Check that ``peer`` learns of each deletion that it has missed, from an update or from a report."""
        logged, made = self._logged, self._cluster.made
        spans = [span for report in reports for span in report.replaced]
        kept = [*self._replica.log.missing(have)]
        for dot in sorted(self._cluster.logs[peer].live.keys() - logged.live.keys()):
            if (
                covers(logged.have, (dot,))
                and dot in made.updates
                and not made.is_obsolete(dot, have)
                and not any(origin == dot[0] and first <= dot[1] <= last for origin, first, last in spans)
                and not any(place(u) == made.updates[dot][1] and covers(dict(u.over), (dot,)) for u in kept)
            ):
                raise AssertionError(
                    f"the node left the cluster without telling {peer} that update {text(dot)} had been deleted"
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
                        f"the node garbage-collected tombstone {trace.data['id']} before {member} had stored it"
                    )


class _InitialSync:
    """The checks of when a node that has started empty begins to serve."""

    def __init__(self, core: Gossip) -> None:
        self._core = core
        self._offers: dict[str, Have] = {}
        """peer that has data -> the version vector that it last showed"""
        self._said_ms: dict[str, int] = {}
        """node -> when it last said itself that it is empty"""
        self._reported_ms: dict[str, int] = {}
        """node -> when it was last empty according to anybody"""
        self._asked: set[str] = set()
        self._rounds = self._now_ms = 0

    def step(self, event: Any, effects: Sequence[Effect], now: Now) -> None:
        self._now_ms = now_ms = now.monotonic_ns // MS
        if type(event) is Start or (type(event) is Timer and event.name == PUSH_PULL):
            self._rounds += 1
            self._asked.update(effect.to for effect in effects if type(effect) is Send)
        elif type(event) is Receive and type(message := event.message) is Compare:
            if not message.syncing:
                self._offers[event.src] = message.have
                return
            self._offers.pop(event.src, None)
            if self._core.members.is_listed(event.src):
                self._said_ms[event.src] = self._reported_ms[event.src] = now_ms
            for name, age_ms in zip(message.also_syncing, message.ages_ms, strict=True):
                self._reported_ms[name] = max(now_ms - age_ms, self._reported_ms.get(name, now_ms - age_ms))

    def _has_waited(self) -> bool:
        """Return whether the node has asked for data throughout a probe interval."""
        return self._rounds * self._core.config.gossip_interval_ms > self._core.config.probe_interval_ms

    def _empty(self, when_ms: dict[str, int]) -> set[str]:
        """Return this node and those that were empty so recently that they still count."""
        oldest_ms = self._now_ms - age_max_ms(self._core.config, len(self._core.members.names))
        return {self._core.id, *(name for name, ms in when_ms.items() if ms >= oldest_ms)}

    def _are_most(self, empty: set[str]) -> bool:
        """Return whether these are a majority of all nodes, or of both the current members and their founders."""
        members = self._core.members

        def most_of(group: Sequence[str]) -> bool:
            return not group or len(empty.intersection(group)) > len(group) // 2

        current = [name for name in members.names if name in empty or not members.has_left(name)]
        return most_of(members.names) or (
            most_of(current) and most_of([*filter(members.is_founder, current)])
        )

    def check_ended(self, have: Have) -> None:
        members, empty = self._core.members, self._empty(self._reported_ms)
        ahead = [peer for peer, offer in self._offers.items() if not covers(have, offer.items())]
        for peer in ahead:
            if members.of(peer)[1] not in GONE:
                raise AssertionError(
                    f"the node ended its initial sync without the data that {peer} had offered"
                )
        has_data = len(ahead) < len(self._offers)
        _require(
            has_data or self._are_most(empty),
            "the node ended its initial sync without copying a peer's data or confirming that a majority of "
            "nodes had no data",
        )
        silent = {*members.names} - empty - self._offers.keys()
        if has_data:
            silent = {name for name in silent.intersection(members.near) if members.of(name)[1] not in GONE}
        if silent and not self._has_waited():
            raise AssertionError(f"the node ended its initial sync before {min(silent)} had time to respond")
        if not has_data and members.is_founder(members.me) and len(self._asked) < ASKED_MAX:
            for name in neighbours(self._core.config.overlay, members.names, members.me):
                is_spare = not members.is_founder(name) and members.of(name) == (0, "left")
                if is_spare and name in silent and name not in self._asked:
                    raise AssertionError(
                        f"the node ended its initial sync empty, without asking whether {name} belonged to a cluster"
                    )

    def check_pending(self) -> None:
        if self._has_waited() and not self._offers and not self._core.membership.left:
            is_new = self._are_most(self._empty(self._said_ms))
            _require(
                not is_new,
                "the node kept waiting for its initial sync, although a majority had reported having no data",
            )


class _Time:
    """The checks of the timestamps of one node's updates."""

    def __init__(self, core: Gossip) -> None:
        self._core = core
        self.now = Now(0, 0)
        self.probes: deque[int] = deque(maxlen=clocks.ASKED_MAX)
        self._is_known = False
        self._earliest_ns: int | None = None
        """the least offset of any peer's wall clock from this node's monotonic clock"""

    def answered(self, ack: Ack) -> None:
        if ack.wall_ns:
            offset_ns = ack.wall_ns - self.now.monotonic_ns
            self._earliest_ns = offset_ns if self._earliest_ns is None else min(offset_ns, self._earliest_ns)
        if not self._is_known and ack.seq in self.probes:
            self._is_known = bool(ack.wall_ns)
            self.probes[self.probes.index(ack.seq)] = -1  # only the first response counts

    def check(self, update: Update, seen_ns: int) -> None:
        """Check a new update. ``seen_ns`` is the latest timestamp that it overwrites."""
        now, slack_ns = self.now, self._core.config.clock_off_max_ms * MS
        if self._core.members.alone:
            is_own = abs(update.stamp - max(now.wall_ns, seen_ns)) <= slack_ns
            _require(
                is_own,
                "the node was the only member, but the timestamp of update {} was far from its own clock",
                update.dot,
            )
        elif self._is_known and self._earliest_ns is not None:
            is_timely = update.stamp + slack_ns >= min(now.wall_ns, now.monotonic_ns + self._earliest_ns)
            _require(
                is_timely,
                "the timestamp of update {} was behind both the node's own clock and its peers' clocks",
                update.dot,
            )


class _View:
    """The checks of one node's membership view (SWIM, sections 3.1, 4.2)."""

    def __init__(self, core: Gossip, cluster: _Cluster) -> None:
        self._core, self._cluster = core, cluster
        self._held: dict[str, tuple[int, State, int]] = {}
        """member -> its incarnation and state, and since when the node believes that"""
        self.unanswered: dict[int, str] = {}
        """the number and target of the node's last probe, until it is acknowledged"""
        self._accusers: dict[str, set[tuple[int, str]]] = {}
        """member -> (incarnation, accuser) of the suspicions and deaths that the node has seen"""
        self._removed: set[str] = set()
        """the members whose latest claim is their removal by this node"""

    def living(self) -> Iterable[str]:
        members = self._core.members
        return (name for name in members.names if members.of(name)[1] not in GONE)

    def heard(self, src: str, message: Ping | Ack | News | PushPull, effects: Sequence[Effect]) -> None:
        """Check a step that has received claims, before ``changed`` is called for it."""
        core = self._core
        for claim in message.claims:
            if claim.member != core.id:
                if claim.state in ("suspect", "dead"):
                    self._accusers.setdefault(claim.member, set()).add((claim.incarnation, claim.by))
            elif core.membership.left:
                if claim.state != "left":
                    owed = {core.id} if core.members.is_listed(src) else set()
                    self._check_refuted(claim, src, owed, effects)
            elif claim.state == "alive":
                if claim.tags != core.members.claim(core.id).tags:
                    self._check_refuted(claim, src, set(), effects)
            elif claim.incarnation >= self._held[core.id][0]:
                is_cut_off = type(message) is PushPull and core.members.of(src)[1] in GONE
                self._check_refuted(claim, src, {core.id, src} if is_cut_off else set(), effects)
                if claim.state in GONE and not core.given_up:
                    raise AssertionError(
                        "the node learned that it had been declared dead or removed, but did not "
                        "schedule a check for overwritten updates"
                    )

    def _check_refuted(self, claim: Claim, src: str, owed: set[str], effects: Sequence[Effect]) -> None:
        """Check the reaction to a claim against the node. ``src`` must be told at once about the members ``owed``."""
        incarnation, state = self._core.members.of(claim.member)
        if (incarnation, RANK[state]) <= (claim.incarnation, RANK[claim.state]):
            raise AssertionError(
                f"the node did not refute a conflicting `{claim.state}` claim about its incarnation "
                f"{claim.incarnation}: "
                f"it held itself {state} in incarnation {incarnation}"
            )
        for effect in effects if owed else ():
            if type(effect) is Send and effect.to == src and isinstance(effect.message, WITH_CLAIMS):
                owed -= {told.member for told in effect.message.claims}
        if owed:
            raise AssertionError(
                f"the node refuted a claim from {src}, but did not tell {src} the state of {min(owed)}"
            )

    def changed(self, claim: dict[str, Any], event: Any, now: Now) -> None:
        member, state, incarnation = claim["member"], claim["state"], claim["incarnation"]
        announced, before = self._cluster.incarnations, self._held.get(member)
        self._held[member] = incarnation, state, now.monotonic_ns
        if member == self._core.id:
            announced[member] = max(incarnation, announced.get(member, 0))
        elif state != "left" and incarnation > announced.get(member, 0):
            raise AssertionError(
                f"the node marked {member} as {state} in incarnation {incarnation}, but {member} had "
                "never announced that incarnation"
            )
        was_removed = member in self._removed
        self._removed.discard(member)
        if state == "left" and claim["from"] == self._core.id:
            self._removed.add(member)
        if type(event) is Start:
            return
        if before is not None and (incarnation, RANK[state]) < (before[0], RANK[before[1]]):
            raise AssertionError(
                f"the node's view of {member} regressed from {before[1]} (incarnation {before[0]}) to "
                f"{state} (incarnation {incarnation})"
            )
        if state in ("suspect", "dead"):
            _require(
                not was_removed, f"the node marked {member} as {state} after removing it from the cluster"
            )
            self._check_accusation(claim, before, event, now)

    def _check_accusation(
        self, claim: dict[str, Any], before: tuple[int, State, int] | None, event: Any, now: Now
    ) -> None:
        member, incarnation = claim["member"], claim["incarnation"]
        accusers = {one for one in self._accusers.get(member, ()) if one[0] >= incarnation}
        self._accusers[member] = accusers | {(incarnation, claim["from"])}
        if type(event) is not Timer:
            if claim["state"] == "dead" and (
                before[1] not in GONE if before else self._core.members.is_founder(member)
            ):
                is_shared = any(by != claim["from"] for _, by in accusers)
                _require(is_shared, f"the node marked {member} as dead based on a report from only one node")
        elif claim["state"] == "suspect":
            _require(
                member in self.unanswered.values(),
                f"the node suspected {member}, although its last probe was answered or went to another node",
            )
        else:
            config = self._core.config
            due = now.monotonic_ns - config.suspicion_mult * config.probe_interval_ms * MS
            is_due = before is not None and before[:2] == (incarnation, "suspect") and before[2] <= due
            _require(
                is_due,
                f"the node declared {member} dead without having suspected that incarnation for a whole timeout",
            )

    def check_period(self, timer: str, effects: Sequence[Effect]) -> None:
        """Check that a periodic task does its work and is scheduled again."""
        core, again, sent = self._core, False, None
        if core.membership.left:
            return
        for member in self.unanswered.values() if timer == PROBE else ():
            # The node's own failed probe confirms a suspicion, which leaves no event in the trace.
            self._accusers.setdefault(member, set()).add((core.members.of(member)[0], core.id))
        for effect in effects:
            if type(effect) is SetTimer:
                again = again or effect.name == timer
            elif type(effect) is Send:
                sent = message = effect.message
                if timer == PROBE and type(message) is Ping and message.seq:
                    self.unanswered = {message.seq: effect.to}
        if not again:
            raise AssertionError(f"the node did not restart its `{timer}` timer")
        if sent is None:
            for name in core.members.near:
                state = core.members.of(name)[1]
                if name != core.id and (state in GONE) == (timer == RECONNECT):
                    raise AssertionError(
                        f"the node contacted no peer when its `{timer}` timer fired, although {name} "
                        f"({state}) was a valid target"
                    )


def _applied(records: Sequence[Any]) -> list[Any]:
    """Return the records, leaving out joined updates whose group was only partly logged."""
    last: Have = {}
    for record in records:
        if type(record) is Update and not record.joined and record.seq > last.get(record.origin, 0):
            last[record.origin] = record.seq
    return [r for r in records if type(r) is not Update or r.seq <= last.get(r.origin, 0)]


def _content(update: Update) -> tuple[Any, ...]:
    over = tuple(dot for dot in update.over if dot != update.dot) if update.gone else update.over
    return update.f, update.key, update.value, update.stamp, over


def _require_logged(what: str, returned: Any, logged: Any) -> None:
    if not _same(returned, logged):
        raise AssertionError(
            f"a read of {what} returned {returned!r:.100}, but the node's log gives {logged!r:.100}"
        )


def _same(one: Any, other: Any) -> bool:
    if one == other:
        return True
    return type(one) is type(other) is list and sorted(map(canonical, one)) == sorted(map(canonical, other))
