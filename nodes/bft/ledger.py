"""The chain of decided batches, and the state machine that executes them.

Snapshots allow old decisions to be pruned. All honest members take a snapshot at the same height. A later proposal
includes the snapshot's digest, which voters check, so deciding that proposal *certifies* the snapshot. The next
snapshot is due ``snapshot_heights`` heights later.

The ledger keeps the last two certified snapshots and all decisions since the older one.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import msgspec
from msgspec.structs import replace

from nodes.bft.config import BftConfig
from nodes.bft.messages import (
    Batch,
    BftRecord,
    Certificate,
    Checkpoint,
    Command,
    Decided,
    Locked,
    Offer,
    Spoke,
    chunk_digest,
    digest_of,
)
from nodes.bft.sessions import REFUSED, Session, Sessions
from nodes.kv import KeyValue

_encode = msgspec.json.Encoder().encode
_decode = msgspec.json.Decoder(tuple[list[Any], dict[str, Session]]).decode


class Snapshot(msgspec.Struct, frozen=True, gc=False):
    """A snapshot of the state machine after ``height``, with its digest."""

    height: int
    chunks: tuple[str, ...]
    digest: str


class Ledger:
    """The recent decisions up to ``height``, and the resulting state."""

    __slots__ = ("_offer", "certified", "config", "decisions", "height", "machine", "pending", "sessions")

    def __init__(self, config: BftConfig) -> None:
        self.config = config
        self.height = 0
        self.decisions: list[Certificate] = []
        self.machine = KeyValue()
        self.sessions = Sessions()
        self.pending: Snapshot | None = None
        self.certified: list[Checkpoint] = []
        """the last two snapshots that are certified: a later decision, signed by a quorum, has their digest"""
        self._offer: Offer | None = None

    def is_valid(self, batch: Batch, state: str, size_max: int) -> bool:
        """Return whether a proposed value is valid at the next height: valid(v) in the Tendermint paper.

        ``batch`` may execute at most ``size_max`` requests, with no duplicates. Only a full batch may also reject
        requests for overload, so a Byzantine proposer cannot reject them needlessly. ``state`` must be empty or the
        correct snapshot digest.
        """
        last: dict[str, int] = {}
        for command in batch:
            client, msg_id = command.client, command.msg_id
            if (
                self.sessions.has_seen(client, msg_id)
                or msg_id <= last.get(client, msg_id - 1)
                or self.machine.refuse(command.body) is not None
            ):
                return False
            last[client] = msg_id
        executed = sum(not command.refused for command in batch)
        fits_in = executed == size_max or executed == len(batch) < size_max
        return fits_in and self._is_right(state)

    def _is_right(self, state: str) -> bool:
        """Return whether ``state`` is an acceptable snapshot digest for the next decision.

        It must be empty or match the snapshot that awaits certification. A member that is catching up from a
        downloaded snapshot also accepts that snapshot's digest, at the height where it was certified.
        """
        if state in ("", self.uncertified()):
            return True
        proof = self.certified[-1].proof if self.certified else None
        return proof is not None and (proof.height, proof.state) == (self.height + 1, state)

    def uncertified(self) -> str:
        """Return the digest of the snapshot that awaits certification by a quorum, or "" if there is none."""
        return self.pending.digest if self.pending is not None else ""

    def add(self, decided: Certificate) -> list[tuple[Command, dict[str, Any]]]:
        """Execute the next height's batch. Returns each request with its answer."""
        self.height += 1
        self.decisions.append(decided)
        executed = [(command, self._execute(command)) for command in decided.batch]
        if self.pending is not None and decided.state == self.pending.digest:
            self.certified = [
                *self.certified[-1:],
                Checkpoint(self.pending.height, self.pending.chunks, decided),
            ]
            self.pending = None
            if len(self.certified) == 2:
                del self.decisions[: self.certified[0].height - self._forgotten()]
        if self.pending is None and self.height >= self._certified_at() + self.config.snapshot_heights:
            self.pending = self._snapshot()
        return executed

    def _execute(self, command: Command) -> dict[str, Any]:
        reply = REFUSED if command.refused else self.machine.apply(command.body)
        self.sessions.note(command.client, command.msg_id, reply, executed=not command.refused)
        return reply

    def _forgotten(self) -> int:
        """Return the highest height whose decision has been pruned."""
        return self.height - len(self.decisions)

    def _certified_at(self) -> int:
        """Return the height at which the last snapshot was certified."""
        return self.certified[-1].proof.height if self.certified else 0

    def _snapshot(self) -> Snapshot:
        text = _encode((self.machine.dump(), self.sessions)).decode()
        size = self.config.chunk_chars
        chunks = tuple(text[at : at + size] for at in range(0, len(text), size))
        return Snapshot(self.height, chunks, digest_of(self.height, [*map(chunk_digest, chunks)]))

    def load(self, checkpoint: Checkpoint) -> None:
        """Replace the state with a checkpoint whose digest the caller has verified."""
        state, sessions = _decode("".join(checkpoint.chunks))
        self.machine = KeyValue()
        self.machine.load(state)
        self.sessions = Sessions(sessions)
        self.height = checkpoint.height
        self.decisions = []
        self.pending, self.certified = None, [checkpoint]

    def since(self, height: int) -> list[Certificate]:
        """Return the decisions from ``height`` to the next multiple of ``page_heights``; none if it was pruned."""
        first = max(height, 1) - 1 - self._forgotten()
        page = self.config.page_heights
        return self.decisions[first : (height // page + 1) * page - self._forgotten()] if first >= 0 else []

    def offer(self) -> Offer | None:
        """Return a message that advertises the latest certified snapshot to a lagging peer; None if there is none."""
        if not self.certified:
            return None
        latest = self.certified[-1]
        if self._offer is None or self._offer.height != latest.height:
            self._offer = Offer(latest.height, tuple(map(chunk_digest, latest.chunks)), latest.proof)
        return self._offer

    def chunk(self, height: int, number: int) -> str | None:
        """Return part ``number`` of the snapshot at ``height``; None if this member does not have that snapshot.

        One that awaits certification is served too: this member may have offered it, and then lost the certifying
        decision in a power loss.
        """
        pending = [] if self.pending is None else [self.pending]
        held: list[Checkpoint | Snapshot] = [*self.certified, *pending]
        for checkpoint in held:
            if checkpoint.height == height and 0 <= number < len(checkpoint.chunks):
                return checkpoint.chunks[number]
        return None

    def summary(self) -> tuple[BftRecord, ...]:
        """Return the records that replace the whole log: the latest snapshot, and the decisions after it."""
        latest = self.certified[-1]
        after = self.decisions[latest.height - self._forgotten() :]
        return (latest, *(Decided(decided) for decided in after))


def recover(
    records: Iterable[BftRecord], config: BftConfig
) -> tuple[Ledger, dict[int, list[Spoke | Locked]]]:
    """Replay the write-ahead log. Return the ledger, and this member's votes and locks by undecided height.

    The log has a gap if a fetched snapshot was torn or damaged while the records after it survived. Decisions beyond
    the gap are skipped, and fetched again. Votes beyond it are returned, because they may have been sent.
    """
    ledger = Ledger(config)
    own: dict[int, list[Spoke | Locked]] = {}
    for record in records:
        match record:
            case Spoke():
                own.setdefault(record.statement.height, []).append(record)
            case Locked():
                own.setdefault(record.certificate.height, []).append(record)
            case Decided(decided) if decided.height == ledger.height + 1:
                for earlier in own.pop(decided.height, ()):
                    if isinstance(earlier, Locked) and earlier.certificate.value == decided.value:
                        decided = replace(decided, batch=earlier.certificate.batch)
                ledger.add(decided)
            case Checkpoint():
                ledger.load(record)
    return ledger, {height: found for height, found in own.items() if height > ledger.height}
