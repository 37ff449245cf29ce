"""Rehearses recoveries on a second process, because a real crash seldom comes at the step that would show a flaw.

That process starts from a copy of a node's log, and its messages reach nobody. Other invariants check its
steps, and it must arrive at the node's state.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Sequence
from typing import Any

import msgspec

from nodes.bft.invariants.catch_up import CatchUp
from nodes.bft.invariants.duties import Duties
from nodes.bft.invariants.observed import encode, is_board
from nodes.bft.invariants.voting import Voting
from nodes.bft.messages import PREVOTE, Checkpoint, Chunk, ChunkRequest, Decided, Locked, Offer, Spoke
from nodes.description import WatchesHosts
from nodes.design_choices import departs
from nodes.invariants.trial_choices import TrialChoices
from nodes.kernel import Effect, Now, Persist, Receive, Send, Start, Stored, Timer

REHEARSALS = 12
"""a run rehearses restarts after this many patterns of votes, and this many snapshots; then after ever fewer"""
DOWNLOADS = (2, 4, 32)
"""the ordinal numbers of the snapshots whose loss is rehearsed"""
MOVES = 24
"""the number of arbitrary events with which a download begins"""
RECORDS_MAX, CHUNKS_MAX = 200, 64
"""a longer log or download takes too long"""


class Recovery(WatchesHosts):
    """A restart would restore a node's state, votes and lock, even if it had to download its snapshot again."""

    tolerates_byzantine = True

    def __init__(self) -> None:
        self._logs: dict[str, list[Any]] = {}
        self._patterns: set[tuple[Any, ...]] = set()
        self._snapshots = self._height = 0
        """the number of snapshots so far, and the height of the latest"""
        self._is_download_due = False
        self._latest: deque[tuple[Offer, Checkpoint]] = deque(maxlen=3)
        self._first_logs: dict[str, list[Any]] = {}
        """node -> the beginning of its first log, to which it falls back"""

    def __call__(self, node: str, member: Any, event: object, effects: Sequence[Effect], now: Now) -> None:
        if type(event) is Start:
            self._logs[node] = [*event.recovered]
        log, written = self._logs[node], None
        for effect in effects:
            if type(effect) is Persist:
                written = effect.records
                if effect.compacts and node not in self._first_logs:
                    self._first_logs[node] = _to_first_decision(log)
                log[0 if effect.compacts else len(log) :] = written
        if not written or len(log) > RECORDS_MAX:
            del log[RECORDS_MAX + 1 :]
            return
        has_snapshot = type(log[0]) is Checkpoint
        if (has_snapshot and self._is_snapshot_due(member.core, log[0])) or self._has_new_pattern(
            member.core, log
        ):
            _Rehearsal(member, now, "a restart").start(log)
        if (
            self._is_download_due
            and has_snapshot
            and log[0].height == self._height
            and type(written[0]) is Locked
        ):
            self._is_download_due = False
            _Download(member, now, self._latest).catch_up([*self._first_logs.get(node, ()), *log[1:]])

    def _is_snapshot_due(self, core: Any, snapshot: Checkpoint) -> bool:
        if snapshot.height <= self._height:
            return False
        self._snapshots, self._height = self._snapshots + 1, snapshot.height
        self._latest.append((core.ledger.offer(), snapshot))
        is_feasible = len(core.members) > 1 and len(snapshot.chunks) <= CHUNKS_MAX
        self._is_download_due = is_feasible and (self._is_download_due or self._snapshots in DOWNLOADS)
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
        self._invariants = Voting(), CatchUp(), Duties()
        self._requests: list[Send] = []

    def start(self, log: Iterable[Any]) -> None:
        self._give(Start(tuple(map(_copy, log))))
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


class _Download(_Rehearsal):
    """A process that lacks its snapshot. Its peers have ``snapshots``, the latest last, and the node's decisions."""

    def __init__(self, member: Any, now: Now, snapshots: Sequence[tuple[Offer, Checkpoint]]) -> None:
        super().__init__(member, now, "the loss of its snapshot")
        self._peers = [peer for peer in self._core.members if peer != self._core.id]
        self._offers = [offer for offer, _ in snapshots]
        self._chunks = {snapshot.height: snapshot.chunks for _, snapshot in snapshots}
        self._pick: Any = TrialChoices(f"{now.monotonic_ns} {self._core.height}").choice

    def catch_up(self, log: Iterable[Any]) -> None:
        """Let messages come in any order, or not at all. Then serve all that the process needs."""
        self.start(log)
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
        self._compare()

    def _serve(self, *, may_lie: bool) -> None:
        if not self._requests:
            return
        request = self._requests.pop(self._pick(range(len(self._requests))))
        m, ledger = request.message, self._member.core.ledger
        is_false = may_lie and request.to == self._peers[0]
        height = ledger.height
        self._give(
            Receive(
                request.to, Chunk(m.height, m.number, "" if is_false else self._chunks[m.height][m.number])
            )
        )
        if (
            height < m.height == ledger.height
            and ledger.format > 1
            and any(s.reply.get("type") == "error" and "text" in s.reply for s in ledger.sessions.values())
        ):
            departs("the node's snapshot had the text of an error, on which releases need not agree")


def _to_first_decision(log: list[Any]) -> list[Any]:
    return next((log[: at + 1] for at, record in enumerate(log) if type(record) is Decided), [])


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
