"""Checks each recovery of a simulated node's log against the guarantees in nodes/wal.py.

A log that breaks one of them seldom harms clients unless further faults follow, so the node fails at once instead.
Few injected crashes hit a snapshot or a recovery, so more are rehearsed there, without any effect on the run.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from copy import copy
from typing import Any

import msgspec

from harness.planning.random_streams import Stream
from harness.sim.disk import SimFiles
from harness.sim.log_model import LogModel
from nodes.kernel import Compaction
from nodes.wal import Wal
from nodes.wal_files import MORE_AT, WalCorruptError

WAL = "wal"
REHEARSAL_PPM, REHEARSAL_RECORDS = 50_000, 200
"""the share of those moments at which a crash is rehearsed, and the longest log for which that is done"""

MakeWal = Callable[[SimFiles, Any, str], Wal]

_encode = msgspec.msgpack.Encoder().encode


class LogAudit(LogModel[bytes]):
    """A model of one node's log, kept from its writes and syncs alone. It holds encoded records."""

    def __init__(self, draws: Stream) -> None:
        super().__init__()
        self.make_wal: MakeWal = Wal
        self.records: Any = None
        self._draws = draws
        self._damaged = self._ever_damaged = False
        """whether a fault has changed the files since the last recovery, and whether one ever has"""
        self._reencoded_as: Any = None
        """the type of records with which ``_log`` was rebuilt after damage"""

    def open(self, files: SimFiles) -> Wal:
        return self.make_wal(files, self.records, WAL)

    def forget(self) -> None:
        """Accept any records at the next recovery, because the disk is damaged."""
        self._damaged = self._ever_damaged = True

    def write(self, records: Sequence[Any], compaction: Compaction) -> None:
        self._unsynced.append(([*map(_encode, records)], compaction))

    def recover(self, wal: Wal, files: SimFiles) -> tuple[Any, ...]:
        """Recover ``wal``, which is on ``files``. Raises WalCorruptError or OSError as the log does.

        Raises AssertionError unless the result is durable, and is a prefix of the writes with all synced ones.
        """
        existed, appended = files.exists(WAL), files.appended
        recovered = tuple(wal.recover())
        if existed and files.appended > appended:
            raise AssertionError("recovery needs free space, so it would fail on a full disk")
        found = [*map(_encode, recovered)]
        # Another version of the protocol may read fields that the one which rebuilt the model has dropped.
        self._damaged |= self._reencoded_as not in (None, self.records)
        while not self._damaged and not self._holds(found):
            if not self._unsynced:
                raise AssertionError("the log has lost a record that was synced, or contains a gap")
            self._keep(*self._unsynced.popleft())
        if self._damaged:
            self._log, self._reencoded_as = found, self.records
        else:  # as they were written, which is what the disk holds
            self._log = self._log[len(self._log) - len(found) :]
        self._damaged, self._began = False, 0
        self.drop_unsynced()
        if name := next(
            files.volatile(MORE_AT), None
        ):  # a header's marker becomes durable with the next sync
            raise AssertionError(f"recovery did not make {name} durable")
        return recovered

    def rehearse(self, files: SimFiles) -> None:
        """Now and then, check recovery from a kill or a power loss at this moment, on a copy of the disk."""
        if self._ever_damaged or not self._draws.chance(REHEARSAL_PPM) or len(self._log) > REHEARSAL_RECORDS:
            return
        audit, files, crash = copy(self), files.copy(), self._draws.choice(("kill", "power loss"))
        vars(audit).update(_log=[*self._log], _summary=[*self._summary], _unsynced=deque(self._unsynced))
        if crash != "kill":
            files.lose_power(self._draws)
        try:
            audit.recover(self.open(files), files)
        except (AssertionError, WalCorruptError) as e:
            raise AssertionError(f"after a {crash} at this moment, recovery would fail: {e}") from None

    def _holds(self, found: list[bytes]) -> bool:
        """Compare with the model. A log that has lost its snapshots starts where the latest snapshot began."""
        return self._equals(self._log, found) or (
            self._ever_damaged and self._equals(self._log[self._began :], found)
        )

    def _equals(self, log: list[bytes], found: list[bytes]) -> bool:
        """Compare records. Decoding may change a record's encoding, as when an int becomes a float."""
        try:
            return len(found) == len(log) and all(
                mine == theirs or _encode(msgspec.msgpack.decode(mine, type=self.records)) == theirs
                for mine, theirs in zip(log, found, strict=True)
            )
        except msgspec.ValidationError:  # another version's record, which is not among those found
            return False
