"""Rehearses recoveries on a second process, because a real crash seldom comes at the step that would show a flaw.

That process starts from a copy of a node's log, and its messages reach nobody. It must arrive at the node's state.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Sequence
from typing import Any

import msgspec

from nodes.bft.invariants.catch_up import CatchUp
from nodes.bft.invariants.observed import encode, is_board, name_of
from nodes.bft.invariants.voting import ORDER, Voting
from nodes.bft.messages import (
    PREVOTE,
    PROPOSAL,
    Checkpoint,
    Chunk,
    ChunkRequest,
    Decided,
    Locked,
    Offer,
    Spoke,
    Statement,
)
from nodes.description import WatchesHosts
from nodes.invariants.trial_choices import TrialChoices
from nodes.kernel import Effect, Now, Persist, Receive, Send, Start, Stored, Timer

REHEARSALS = 12
"""a run rehearses restarts after this many patterns of votes, and this many snapshots; then after ever fewer"""
DOWNLOADS = (2, 4, 32)
"""the ordinal numbers of the snapshots whose loss is rehearsed"""
MOVES = 24
"""the number of arbitrary events with which a download begins"""
HEIGHTS_MAX, CHUNKS_MAX = 50, 64
"""a longer log or download takes too long"""


class Recovery(WatchesHosts):
    """A restart would restore a node's state, votes and lock, even if it had to download its snapshot again."""

    tolerates_byzantine = True

    def __init__(self) -> None:
        self._binding: dict[str, list[Statement]] = {}
        """node -> its proposals and precommits of values at one height"""
        self._patterns: set[tuple[Any, ...]] = set()
        self._snapshots = self._height = 0
        """the number of snapshots so far, and the height of the latest"""
        self._is_download_due = False
        self._latest: deque[tuple[Offer, Checkpoint]] = deque(maxlen=3)
        self._first_logs: dict[str, Sequence[Any]] = {}
        """node -> the beginning of its first log, to which it falls back"""

    def __call__(self, node: str, member: Any, _event: object, effects: Sequence[Effect], now: Now) -> None:
        if node not in self.hosts:  # a core that is embedded in another has no log of its own
            return
        for effect in effects:
            if type(effect) is Persist and effect.records:
                self._write(node, member, effect, now)

    def _write(self, node: str, member: Any, effect: Persist, now: Now) -> None:
        core, host, first = member.core, self.hosts[node], effect.records[0]
        snapshot_height = core.ledger.certified[-1].height if core.ledger.certified else 0
        if effect.compacts and node not in self._first_logs:
            self._first_logs[node] = _to_first_decision(host.durable)
        if core.height > snapshot_height + HEIGHTS_MAX:
            return
        if type(first) is Checkpoint:
            is_due = first.height == snapshot_height and self._is_snapshot_due(core, first)
        else:
            is_due = self._has_new_pattern(core, effect.records[-1])
        if is_due:
            log = host.written
            _check_restart(core, host.restarted(log).core, log)
        if self._is_download_due and snapshot_height == self._height and type(first) is Locked:
            self._is_download_due = False
            _Download(member, now, self._latest).catch_up(
                [*self._first_logs.get(node, ()), *host.written[1:]]
            )

    def _is_snapshot_due(self, core: Any, snapshot: Checkpoint) -> bool:
        if snapshot.height <= self._height:
            return False
        self._snapshots, self._height = self._snapshots + 1, snapshot.height
        self._latest.append((core.ledger.offer(), snapshot))
        is_feasible = len(core.members) > 1 and len(snapshot.chunks) <= CHUNKS_MAX
        self._is_download_due = is_feasible and (self._is_download_due or self._snapshots in DOWNLOADS)
        return self._snapshots <= REHEARSALS or self._snapshots.bit_count() == 1

    def _has_new_pattern(self, core: Any, record: Any) -> bool:
        """Return whether the node has locked or proposed in a height of several rounds, in a new way."""
        if type(record) is not Spoke or len(self._patterns) >= REHEARSALS:
            return False
        if record.statement.value and record.statement.kind != PREVOTE:
            signed = *self._binding.get(core.id, ()), record.statement
            self._binding[core.id] = [said for said in signed if said.height == core.height]
        if not core.round:
            return False
        binding = [said for said in self._binding.get(core.id, ()) if said.height == core.height]
        values = [said.value for said in binding]
        pattern = core.step, *((s.kind, values.index(s.value), s.round == core.round) for s in binding)
        if not binding or pattern in self._patterns:
            return False
        self._patterns.add(pattern)
        return True


def _check_restart(core: Any, restarted: Any, log: Sequence[Any]) -> None:
    """Compare a core with the one that has started from its log. In a tiny cluster, that may have gone further."""
    assert restarted.height >= core.height, f"a restart would take the node back to height {restarted.height}"
    if restarted.height > core.height:
        return
    _compare(core, restarted, "a restart")
    assert restarted.locked_round >= core.locked_round, "a restart would lower the node's locked round"
    for said in (r.statement for r in log if type(r) is Spoke and r.statement.height == core.height):
        if said.kind == PROPOSAL:
            is_known = restarted.proposed >= said.round
        else:
            is_past = (restarted.round, ORDER.get(restarted.step, 0)) >= (said.round, ORDER[said.kind])
            is_known = is_past and any(v.by == core.id for v in restarted.tally.said(said.round, said.kind))
        assert is_known, f"after a restart, the node would have forgotten its {name_of(said)}"


def _compare(core: Any, other: Any, fault: str) -> None:
    recovered = _state(other)
    for name, part in _state(core).items():
        assert encode(part) == encode(recovered[name]), f"{fault} would change the node's {name}"


class _Download:
    """A process that lacks its snapshot. Its peers have ``snapshots``, the latest last, and the node's decisions."""

    def __init__(self, member: Any, now: Now, snapshots: Sequence[tuple[Offer, Checkpoint]]) -> None:
        self._core = core = member.core
        self._member = type(member)(core.id, core.members, core.config)
        self._now = now
        self._invariants = Voting(), CatchUp()
        self._requests: list[Send] = []
        self._peers = [peer for peer in core.members if peer != core.id]
        self._offers = [offer for offer, _ in snapshots]
        self._chunks = {snapshot.height: snapshot.chunks for _, snapshot in snapshots}
        self._pick: Any = TrialChoices(f"{now.monotonic_ns} {core.height}").choice

    def _give(self, event: Any) -> None:
        effects = self._member.handle_all([event], self._now)
        try:
            for invariant in self._invariants:
                invariant(self._core.id, self._member, event, effects, self._now)
        except AssertionError as e:
            e.args = (f"in a rehearsal of the loss of its snapshot, {e}",)
            raise
        self._requests += (e for e in effects if type(e) is Send and type(e.message) is ChunkRequest)
        if tokens := [e.token for e in effects if type(e) is Persist and e.sync]:
            self._give(Stored(tokens[-1]))

    def catch_up(self, log: Iterable[Any]) -> None:
        """Let messages come in any order, or not at all. Then serve all that the process needs."""
        self._give(Start(tuple(log)))
        decisions, latest = self._core.ledger.decisions, self._offers[-1]
        for _ in range(MOVES):
            move, peer = self._pick(("tick", "offer", "chunk") * 2 + ("decision",)), self._pick(self._peers)
            if move == "tick":
                self._give(Timer("status"))
            elif move == "chunk":
                self._serve(may_lie=True)
            elif messages := self._offers if move == "offer" else decisions:
                self._give(Receive(peer, _copy(self._pick(messages))))
        for peer in self._peers:
            for _ in range(len(self._peers) * CHUNKS_MAX):
                self._serve(may_lie=False)
            self._give(Receive(peer, _copy(latest)))
        later = [decided for decided in decisions if decided.height > latest.height]
        for decided in (*later[1:2], *later):
            self._give(Receive(self._peers[0], _copy(decided)))
        if self._member.core.height == self._core.height:  # ``CatchUp`` knows how far it must have come
            _compare(self._core, self._member.core, "the loss of its snapshot")

    def _serve(self, *, may_lie: bool) -> None:
        if not self._requests:
            return
        request = self._requests.pop(self._pick(range(len(self._requests))))
        m, is_false = request.message, may_lie and request.to == self._peers[0]
        text = "" if is_false else self._chunks[m.height][m.number]
        self._give(Receive(request.to, Chunk(m.height, m.number, text)))


def _to_first_decision(log: Sequence[Any]) -> Sequence[Any]:
    return next((log[: at + 1] for at, record in enumerate(log) if type(record) is Decided), ())


def _copy(stored: Any) -> Any:
    return msgspec.msgpack.decode(msgspec.msgpack.encode(stored), type=type(stored))


def _state(core: Any) -> dict[str, Any]:
    """Return all that determines later responses and snapshots. Error texts and their checksum may differ."""
    ledger = core.ledger
    return {
        "data": None if is_board(core) else ledger.machine.dump()[:-1],
        "sessions": {
            client: (s.last, s.executed, s.reply | {"text": ""}) for client, s in ledger.sessions.items()
        },
        "next snapshot": (ledger.state(), ledger.uncertified(), ledger.history_bytes),
        "checksum": ledger.digest,
    }
