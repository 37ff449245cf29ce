"""The chain of decided batches, and the state machine that executes them.

Snapshots allow old decisions to be pruned. All honest members take a snapshot at the same height. A later proposal
includes the snapshot's digest, which voters check, so deciding that proposal *certifies* the snapshot. The next
snapshot is due ``snapshot_heights`` heights later.

A snapshot is also due once the batches since the last one have ``snapshot_bytes``. Such an *early* snapshot is of the
state just before the decision that certifies it. Until then it has no effect on the ledger, so members need not agree
on whether it is due, and can wait for peers of earlier releases, which know no early snapshots.

The ledger keeps the last two certified snapshots and all decisions since the older one. It *lends* a snapshot to a
peer that downloads it: that one and the decisions after it stay too, within a limit in bytes.

Members agree on data only: a snapshot of format 2 has no error texts. Those of format 1 have them, and stored chains
contain their digests. So a ledger takes each snapshot in both formats, and accepts either digest, until one of format
2 is certified. It proposes only that.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any
from zlib import crc32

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
    Stamp,
    chunk_digest,
    digest_of,
    size_of,
)
from nodes.bft.sessions import REFUSED, Session, Sessions, data_of
from nodes.kv import KeyValue

FORMAT = 2
CERTIFICATE_BYTES = 1000
"""about the size of a decision without its batch"""

_encode = msgspec.json.Encoder().encode


class State(msgspec.Struct, array_like=True):
    """The text of a snapshot."""

    machine: Any
    sessions: dict[str, Session]
    format: int = 1
    checksum: int | None = None
    """the ledger's ``digest``, which only an early snapshot has: any other starts a new one"""


class Snapshot(msgspec.Struct, frozen=True, gc=False):
    """A snapshot of the state machine after ``height``, with its digest."""

    height: int
    chunks: tuple[str, ...]
    digest: str


TABLE_LIMITS = {
    "certified": lambda _: 2,
    "_sizes": lambda ledger: len(ledger.decisions),
    "_offers": lambda ledger: sum(
        height >= ledger.height - len(ledger.decisions) for height in ledger._offers
    ),
    "decisions": None,
    "sessions": None,
    "sessions._recent": None,
}


class Ledger:
    """The recent decisions up to ``height``, and the resulting state: by default, a key-value store."""

    def __init__(self, config: BftConfig) -> None:
        self.config = config
        self.height = 0
        self.decisions: list[Certificate] = []
        self.machine: Any = KeyValue()
        self.sessions = Sessions()
        self.digest = 0
        """a checksum of the latest snapshot, and of the requests and replies since"""
        self.format = 1
        """the format of the latest certified snapshot"""
        self.pending: Snapshot | None = None
        self._pending_old: Snapshot | None = None
        """the same state in format 1"""
        self.certified: list[Checkpoint] = []
        """the last two snapshots that are certified: a later decision, signed by a quorum, has their digest"""
        self.history_bytes = 0
        """the size of the batches since the decision that certified the latest snapshot"""
        self._sizes: list[int] = []
        """the size of the batch of each of ``decisions``"""
        self._present: Snapshot | None = None
        self._loans: dict[str, Checkpoint] = {}
        """peer -> the snapshot that it downloads, or from which it is catching up"""
        self._offers: dict[int, Offer] = {}

    def refuse(self, body: dict[str, Any]) -> dict[str, Any] | None:
        """Return an error reply for a request that cannot be executed, else None."""
        refusal: dict[str, Any] | None = self.machine.refuse(body)
        return refusal

    def is_valid(self, batch: Batch, state: str, size_max: int, time: Stamp = None) -> bool:
        """Return whether this member may prevote a new value. A subclass can be stricter than ``may_be_decided``."""
        return self.may_be_decided(batch, state, size_max, time)

    def may_be_decided(self, batch: Batch, state: str, size_max: int, time: Stamp = None) -> bool:
        """Return whether a value is valid at the next height: valid(v) in the Tendermint paper.

        No release may make this stricter, or it could not follow a quorum of an earlier one.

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
                or self.refuse(command.body) is not None
            ):
                return False
            last[client] = msg_id
        executed = sum(not command.refused for command in batch)
        fits_in = executed == size_max or executed == len(batch) < size_max
        return fits_in and self._is_time(time) and (self.expects(state) or state == self.present().digest)

    def _is_time(self, time: Stamp) -> bool:
        return time is None

    def expects(self, state: str) -> bool:
        """Return whether ``state`` is an acceptable digest for the next decision, other than of an early snapshot.

        It must be empty or match the snapshot that awaits certification. A member that is catching up from a
        downloaded snapshot also accepts that snapshot's digest, at the height where it was certified.
        """
        if not state or any(state == snapshot.digest for snapshot in self._uncertified()):
            return True
        proof = self.certified[-1].proof if self.certified else None
        return proof is not None and (proof.height, proof.state) == (self.height + 1, state)

    def uncertified(self) -> str:
        """Return the digest of the snapshot that awaits certification by a quorum, or "" if there is none."""
        return self.pending.digest if self.pending is not None else ""

    def _uncertified(self) -> list[Snapshot]:
        return [snapshot for snapshot in (self.pending, self._pending_old) if snapshot is not None]

    @property
    def is_overgrown(self) -> bool:
        """Whether an early snapshot is due."""
        is_large = self.history_bytes >= self.config.snapshot_bytes
        return is_large and self.pending is None and self.history_bytes >= self._history_bytes_max()

    def _history_bytes_max(self) -> int:
        """Return the history that is worth a snapshot. With less, a large state would be written too often."""
        latest = sum(map(len, self.certified[-1].chunks)) if self.certified else 0
        return max(self.config.snapshot_bytes, latest // 2)

    def present(self) -> Snapshot:
        """Return the early snapshot that the next decision may certify."""
        if self._present is None:
            self._present = self._snapshot(_encode((self._dump(), self.sessions.data(), FORMAT, self.digest)))
        return self._present

    def add(self, decided: Certificate) -> list[tuple[Command, dict[str, Any]]]:
        """Execute the next height's batch. Returns each request with its answer."""
        snapshot = next((s for s in self._uncertified() if s.digest == decided.state), None)
        if not self.expects(decided.state) and decided.state == self.present().digest:
            snapshot = self.present()
            self._match_snapshot()
        self._present = None
        self._begin(decided)
        self.height += 1
        self.decisions.append(decided)
        self._sizes.append(size_of(decided.batch))
        executed = [(command, self._execute(command)) for command in decided.batch]
        if snapshot is not None:
            self._certify(snapshot, decided)
        if self.height > self._certified_at():
            self.history_bytes += self._sizes[-1]
        if self.pending is None and self.height >= self._certified_at() + self.config.snapshot_heights:
            text = self.state()
            self.pending, self.digest = self._snapshot(text), crc32(text)
            if self.format == 1:
                self._pending_old = self._snapshot(_encode((self.machine.dump(), self.sessions)))
            self._match_snapshot()
        return executed

    def _begin(self, decided: Certificate) -> None:
        """Do what precedes the requests of a decision."""

    def _match_snapshot(self) -> None:
        """Make the state behave exactly like one that was loaded from a snapshot of it."""

    def _certify(self, snapshot: Snapshot, proof: Certificate) -> None:
        self.certified = [*self.certified[-1:], Checkpoint(snapshot.height, snapshot.chunks, proof)]
        self.format = 1 if snapshot is self._pending_old else FORMAT
        self.pending = self._pending_old = None
        self.history_bytes = 0
        if len(self.certified) == 2:
            self._prune()

    def _prune(self) -> None:
        """End the loans that have become too expensive, and delete what precedes every remaining snapshot."""
        most = 2 * self._history_bytes_max()
        self._loans = {
            peer: lent for peer, lent in self._loans.items() if self._bytes_after(lent.height) <= most
        }
        heights = {checkpoint.height for checkpoint in (*self.certified, *self._loans.values())}
        self._offers = {height: offer for height, offer in self._offers.items() if height in heights}
        count = min(heights) - self._forgotten()
        del self.decisions[:count], self._sizes[:count]

    def _bytes_after(self, height: int) -> int:
        sizes = self._sizes[height - self._forgotten() :]
        return sum(sizes) + CERTIFICATE_BYTES * len(sizes)

    def lend(self, peer: str, height: int) -> None:
        """Keep the snapshot at ``height``, if this member has it, for a peer that downloads it, and no other."""
        held = [*self.certified, *self._loans.values()]
        self._loans.pop(peer, None)
        for checkpoint in held:
            if checkpoint.height == height:
                self._loans[peer] = checkpoint

    def end_loan(self, peer: str, height: int) -> None:
        """End a peer's loan if, at ``height``, it is past the latest snapshot."""
        if peer in self._loans and height > self.certified[-1].height:
            del self._loans[peer]

    def _execute(self, command: Command) -> dict[str, Any]:
        reply = REFUSED if command.refused else self.machine.apply(command.body)
        self.sessions.note(command.client, command.msg_id, reply, executed=not command.refused)
        self._add_to_digest(command, reply)
        return reply

    def _add_to_digest(self, command: Command, reply: dict[str, Any]) -> None:
        self.digest = crc32(_encode((command.body, data_of(reply))), self.digest)

    def _forgotten(self) -> int:
        """Return the highest height whose decision has been pruned."""
        return self.height - len(self.decisions)

    def _certified_at(self) -> int:
        """Return the height at which the last snapshot was certified."""
        return self.certified[-1].proof.height if self.certified else 0

    def state(self) -> bytes:
        """Return the text of a snapshot of the present state."""
        return _encode((self._dump(), self.sessions.data(), FORMAT))

    def _dump(self) -> Any:
        return [*self.machine.dump()[:-1], 0]  # the store's own checksum covers error texts

    def _load(self, dumped: Any) -> None:
        self.machine = KeyValue()
        self.machine.load(dumped)

    def _snapshot(self, encoded: bytes) -> Snapshot:
        text, size = encoded.decode(), self.config.chunk_chars
        chunks = tuple(text[at : at + size] for at in range(0, len(text), size))
        return Snapshot(self.height, chunks, digest_of(self.height, [*map(chunk_digest, chunks)]))

    def load(self, checkpoint: Checkpoint) -> None:
        """Replace the state with a checkpoint whose digest the caller has verified."""
        state = msgspec.json.decode("".join(checkpoint.chunks), type=State)
        if state.format > FORMAT:
            raise ValueError(
                f"a snapshot is in format {state.format}; this release reads formats 1 and {FORMAT}"
            )
        self._load(state.machine)
        self.sessions, self.format = Sessions(state.sessions), state.format
        self.digest = crc32(self.state()) if state.checksum is None else state.checksum
        self.height = checkpoint.height
        self.certified = [checkpoint]
        self.pending = self._pending_old = self._present = None
        self.history_bytes = 0
        for kept in (self.decisions, self._sizes, self._loans, self._offers):
            kept.clear()

    def since(self, height: int) -> list[Certificate]:
        """Return the decisions from ``height`` to the next multiple of ``page_heights``; none if it was pruned."""
        first = max(height, 1) - 1 - self._forgotten()
        page = self.config.page_heights
        return self.decisions[first : (height // page + 1) * page - self._forgotten()] if first >= 0 else []

    def offer(self, peer: str = "") -> Offer | None:
        """Return a message that advertises a certified snapshot to a lagging peer; None if there is none.

        It is the latest, unless the peer has one on loan. A newer one would make it start another download.
        """
        if not self.certified:
            return None
        chosen = self._loans.get(peer, self.certified[-1])
        if chosen.height not in self._offers:
            digests = tuple(map(chunk_digest, chosen.chunks))
            self._offers[chosen.height] = Offer(chosen.height, digests, chosen.proof)
        return self._offers[chosen.height]

    def chunk(self, height: int, number: int) -> str | None:
        """Return part ``number`` of the snapshot at ``height``; None if this member does not have that snapshot.

        One that awaits certification is served too: this member may have offered it, and then lost the certifying
        decision in a power loss.
        """
        held: list[Checkpoint | Snapshot] = [*self.certified, *self._loans.values(), *self._uncertified()]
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
    records: Iterable[BftRecord], config: BftConfig, ledger: Ledger | None = None
) -> tuple[Ledger, dict[int, list[Spoke | Locked]]]:
    """Replay the write-ahead log. Return the ledger, and this member's votes and locks by undecided height.

    The log has a gap if a fetched snapshot was torn or damaged while the records after it survived. Decisions beyond
    the gap are skipped, and fetched again. Votes beyond it are returned, because they may have been sent.
    ``ledger`` is an empty one to use.
    """
    ledger = ledger or Ledger(config)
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
