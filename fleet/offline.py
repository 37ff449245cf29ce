"""Reads a board from a node's log, and writes the first log of a board that continues a backup."""

from __future__ import annotations

import secrets
import shutil
import time
from collections.abc import Iterable
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

from msgspec.structs import asdict

from fleet.backup import Backup, Rows, assemble, restore
from fleet.board import Board
from fleet.changes import IMPORTED
from fleet.errors import MALFORMED, Refused, is_disk_failure
from fleet.hybrid.messages import HybridRecord
from fleet.hybrid.parts import split
from fleet.member import Member
from fleet.notes import NotesReplica
from fleet.pages import Row
from fleet.process import BFT, STRATEGIES, Process
from fleet.records import Key
from nodes.files import RealFiles
from nodes.gossip.config import ADDRESS, GossipConfig
from nodes.gossip.messages import Born, Claim, Update
from nodes.gossip.outbox import Outbox
from nodes.kernel import Now, Start
from nodes.raft.config import RaftConfig
from nodes.raft.configurations import Configuration
from nodes.raft.messages import Beginning, HardState
from nodes.raft.snapshots import Outgoing
from nodes.sessions import Sessions
from nodes.wal import Wal
from nodes.wal_files import WalCorruptError

CLOCK_SKEW_S = 60
"""how far this machine's clock may be behind the one that dated a backup"""


class Stored(NamedTuple):
    """What one node has on its disk."""

    backup: Backup
    position: tuple[int, int]
    """the term and index of its last Raft entry, or (1, its height); (0, 0) if it has no usable copy of the tasks"""
    voters: list[str]
    peers: dict[str, str]
    """the peer address of each node that it counts as part of the fleet"""
    damaged: dict[str, str] = {}  # noqa: RUF012  never changed
    """node -> why its tasks cannot be read. ``Local.latest`` includes the other nodes of the machine"""

    @property
    def damage(self) -> str:
        """All that is damaged, in one line."""
        return "; ".join(self.damaged.values())


class _Replay(Member):
    def apply_all(self, records: tuple[Any, ...]) -> None:
        """Apply the whole log. The node cannot tell which of its last entries were acknowledged to a client."""
        self.handle(Start(records), Now(0, 0))
        self._commit_to(self.log.last_index)


def _records(directory: Path, kind: Any) -> list[Any]:
    with TemporaryDirectory() as scratch:
        for path in (*directory.glob("wal*"), *directory.glob("summary.*")):
            shutil.copy(path, scratch)
        with closing(RealFiles(scratch)) as files:
            try:
                return Wal(files, kind).recover()
            except WalCorruptError as e:
                raise Refused(MALFORMED, f"{directory}/{e}") from e


def read(directory: Path, process: Process) -> Stored:
    """Read a node's data directory without changing it.

    Raises Refused if the directory is damaged or its disk fails, and OSError for what the user can correct, such as
    a missing permission or no room for a temporary copy.
    """
    try:
        stored = (
            _read_validator(directory, process) if process.system == BFT else _read_node(directory, process)
        )
    except OSError as e:
        if not is_disk_failure(e):
            raise
        raise Refused(MALFORMED, unreadable(directory, e)) from e
    if not any(directory.glob("wal*")):
        return stored._replace(position=(0, 0), damaged={directory.name: f"{directory} has no log"})
    return stored


def unreadable(directory: Path, error: OSError) -> str:
    """Describe an I/O error in a node's directory, as an entry of ``Stored.damaged``."""
    return f"{directory} cannot be read: {error.strerror or error}"


def _read_validator(directory: Path, process: Process) -> Stored:
    from fleet.bft.stored import has_gap, verified_ledger  # noqa: PLC0415  needs the cryptography package
    from fleet.bft.system import SYSTEM  # noqa: PLC0415

    records = _records(directory, SYSTEM.records)
    try:
        ledger = verified_ledger(directory, records, process.config)
    except ValueError as e:
        raise Refused(MALFORMED, str(e)) from e
    board = ledger.machine
    backup = assemble("bft", board.changes.revision, _plain(board.rows()), [], {})
    stored = Stored(backup, (1, ledger.height), list(process.first), process.first)
    if not has_gap(records, ledger):
        return stored
    why = f"the log in {directory} has a gap after height {ledger.height}, because a snapshot is damaged"
    position = stored.position if ledger.height else (0, 0)
    return stored._replace(position=position, damaged={directory.name: why})


def _read_node(directory: Path, process: Process) -> Stored:
    raft, gossip = split(_records(directory, HybridRecord))
    name, strategy = directory.name, STRATEGIES[process.system]
    member = _Replay(name, tuple(process.first) if strategy == "raft" else (), RaftConfig())
    member.apply_all(raft)
    replica = NotesReplica(name, GossipConfig(), Outbox())
    replica.recover(gossip)
    board, members = member.machine, member.members
    peers = {n: where or process.first.get(n, "") for n, where in (members.voters | members.learners).items()}
    if strategy != "raft":
        claims = (record for record in gossip if isinstance(record, Claim))
        peers |= process.first | {c.member: where for c in claims if (where := dict(c.tags).get(ADDRESS))}
    backup = assemble(
        strategy, board.changes.revision, _plain(board.rows()), _plain(replica.rows()), process.config
    )
    voters = list(members.voters)
    if member.lacks_state:
        return Stored(backup, (0, 0), voters, peers, {name: f"the snapshots in {directory} are damaged"})
    return Stored(backup, (member.log.last_term, member.log.last_index), voters, peers)


def _plain(rows: Iterable[Row]) -> Rows:
    return ((table, key, asdict(record)) for table, key, record in rows)


def first_revision(backup: Backup, above: int | None) -> int:
    """Return the revision at which a new board starts: the time in µs. Raises Refused if the clock is behind.

    A board makes far less than a million changes per second, so its revision stays behind the clock. Each board
    therefore starts above all earlier ones, also those of which the backup knows nothing.
    """
    now = time.time_ns() // 1000
    if above is None and now <= max(backup.revision, (backup.exported_at.timestamp() - CLOCK_SKEW_S) * 1e6):
        raise Refused(
            MALFORMED,
            "this machine's clock is behind the board's, so new fencing tokens could repeat earlier ones; set the "
            "clock, or pass the highest token that was ever issued as --tokens-above",
        )
    return max(now, backup.revision + 1, (above or 0) + 1)


def write(directory: Path, backup: Backup, revision: int, voters: dict[str, str]) -> None:
    """Create the log of a founder. Others get the board as a snapshot, because the log starts after it."""
    records: list[Any] = []
    if backup.strategy != "gossip":
        config, members = RaftConfig(), Configuration(voters)
        snapshot = Outgoing(1, 1, members, _board(backup, revision), Sessions(config.session_ms))
        while not snapshot.done:
            records.append(snapshot.take(config.snapshot_piece_bytes))
        records += [HardState(1, None, Member.last_version), Beginning(1, 1, members)]
    if backup.strategy != "raft":
        origin = f"{directory.name}/{secrets.token_hex(4)}"
        records.append(Born(origin))
        writes = [(note, "write", note.value) for note in backup.notes]
        writes += [(note, "assign", [note.revision, note.by]) for note in backup.notes if note.by]
        for last, (note, kind, value) in enumerate(writes):
            records.append(Update(origin, last, last + 1, note.revision * 1000, kind, note.key, value))
    # A node must never start on half a board.
    with TemporaryDirectory(dir=directory.parent) as scratch:
        with closing(RealFiles(Path(scratch, "new"))) as files:
            wal = Wal(files, HybridRecord)
            wal.recover()
            for record in records:
                wal.append([record])
            wal.sync()
            wal.mark_synced()
        files.path.rename(directory)


def _board(backup: Backup, revision: int) -> Board:
    board = Board()
    board.figures = (3 if backup.keys else 2, revision - 1, 0, 0)
    board.identities.update({key.id: Key(key.name, key.revoked, key.rejected) for key in backup.keys})
    board.changes.record(IMPORTED, "", after=backup.revision)
    restore(
        board,
        enumerate(backup.tasks, 1),
        backup.notes if backup.strategy == "raft" else backup.consistent_notes,
    )
    return board
