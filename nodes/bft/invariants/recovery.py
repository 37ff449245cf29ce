"""Rehearses recoveries on a second process, because a real crash seldom comes at the step that would show a flaw.

That process starts from a copy of a node's log, and its messages reach nobody. ``Voting`` and ``Duties`` check its
steps, and it must arrive at the node's state.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Sequence
from typing import Any

import msgspec

from nodes.bft.invariants.duties import Duties
from nodes.bft.invariants.observed import encode, is_board
from nodes.bft.invariants.voting import Voting
from nodes.bft.messages import PREVOTE, Checkpoint, Chunk, ChunkRequest, Locked, Spoke
from nodes.kernel import Effect, Now, Persist, Receive, Send, Start, Stored

REHEARSALS = 12
"""a run rehearses restarts after this many patterns of votes, and this many snapshots; then after ever fewer"""
DOWNLOADS = (2, 8, 32)
"""the ordinal numbers of the snapshots whose loss is rehearsed"""
RECORDS_MAX, CHUNKS_MAX = 200, 64
"""a longer log or download takes too long"""


class Recovery:
    """A restart would restore a node's state, votes and lock, even if it had to download its snapshot again."""

    tolerates_byzantine = True

    def __init__(self) -> None:
        self._logs: dict[str, list[Any]] = {}
        self._patterns: set[tuple[Any, ...]] = set()
        self._snapshots = self._height = 0
        """the number of snapshots so far, and the height of the latest"""
        self._is_download_due = False

    def __call__(self, node: str, member: Any, event: object, effects: Sequence[Effect], now: Now) -> None:
        if type(event) is Start:
            self._logs[node] = [*event.recovered]
        log, written = self._logs[node], None
        for effect in effects:
            if type(effect) is Persist:
                written = effect.records
                log[0 if effect.compacts else len(log) :] = written
        if not written or len(log) > RECORDS_MAX:
            del log[RECORDS_MAX + 1 :]
            return
        has_snapshot = type(log[0]) is Checkpoint
        if (has_snapshot and self._is_snapshot_due(log[0])) or self._has_new_pattern(member.core, log):
            _Rehearsal(member, now, "a restart").start(log)
        if self._is_download_due and has_snapshot and type(written[0]) is Locked:
            self._is_download_due = False
            _Rehearsal(member, now, "the loss of its snapshot").download(log[0], log[1:])

    def _is_snapshot_due(self, snapshot: Checkpoint) -> bool:
        if snapshot.height <= self._height:
            return False
        self._snapshots, self._height = self._snapshots + 1, snapshot.height
        self._is_download_due |= self._snapshots in DOWNLOADS
        return self._snapshots <= REHEARSALS or self._snapshots.bit_count() == 1

    def _has_new_pattern(self, core: Any, log: Sequence[Any]) -> bool:
        """Return whether the node has locked or proposed in a height of several rounds, in a new way."""
        if not core.round or len(self._patterns) >= REHEARSALS:
            return False
        own = [r.statement for r in log if type(r) is Spoke and r.statement.height == core.height]
        binding = [said for said in own if said.value and said.kind != PREVOTE]
        values = [said.value for said in binding]
        pattern = core.step, *((s.kind, values.index(s.value), s.round == core.round) for s in binding)
        if not binding or pattern in self._patterns:
            return False
        self._patterns.add(pattern)
        return True


class _Rehearsal:
    """A second process of ``member`` after a ``fault``."""

    def __init__(self, member: Any, now: Now, fault: str) -> None:
        self._core = core = member.core
        self._member = type(member)(core.id, core.members, core.config)
        self._now, self._fault = now, fault
        self._invariants = Voting(), Duties()
        self._requests: deque[Send] = deque()

    def start(self, log: Iterable[Any]) -> None:
        self._give(Start(tuple(map(_copy, log))))
        self._compare()

    def download(self, lost: Checkpoint, log: Iterable[Any]) -> None:
        """Start without a snapshot. The peers serve it, and then the node's later decisions."""
        ledger = self._core.ledger
        peers = [peer for peer in self._core.members if peer != self._core.id]
        if not peers or len(lost.chunks) > CHUNKS_MAX:
            return
        self.start(log)
        for peer in peers:
            self._give(Receive(peer, _copy(ledger.offer())))
        for _ in range(len(peers) * len(lost.chunks)):
            if self._requests:
                request = self._requests.popleft()
                number = request.message.number
                self._give(Receive(request.to, Chunk(lost.height, number, lost.chunks[number])))
        for decided in ledger.decisions:
            if decided.height > lost.height:
                self._give(Receive(peers[0], _copy(decided)))
        self._compare()

    def _give(self, event: Any) -> None:
        effects = self._member.handle_all([event], self._now)
        try:
            for invariant in self._invariants:
                invariant(self._core.id, self._member, event, effects, self._now)
        except AssertionError as e:
            e.args = (f"in a rehearsal of {self._fault}, {e}",)
            raise
        self._requests += (e for e in effects if type(e) is Send and type(e.message) is ChunkRequest)
        if tokens := [e.token for e in effects if type(e) is Persist and e.sync]:
            self._give(Stored(tokens[-1]))

    def _compare(self) -> None:
        """Compare the states at equal heights. ``Duties`` knows which height the process must have reached."""
        if self._member.core.height == self._core.height:
            recovered = _state(self._member.core)
            for name, part in _state(self._core).items():
                assert encode(part) == encode(recovered[name]), (
                    f"{self._fault} would change the node's {name}"
                )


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
