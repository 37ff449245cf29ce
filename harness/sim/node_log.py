"""The log of one node on its simulated disk. Writes are visible at once and durable later."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

import msgspec

from harness.sim.disk import SimFiles
from harness.sim.event_loop import World
from harness.sim.log_audit import LogAudit, MakeWal
from harness.sim.step_faults import Crash, Traps
from nemeses.port import DiskTrouble
from nemeses.types.step import ANY, RECOVERY, SNAPSHOT
from nodes.kernel import Compaction
from nodes.wal import Wal


class DiskLatency(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The fsync latency in microseconds: uniformly distributed, with occasional long stalls."""

    min_us: int = 200
    max_us: int = 1_500
    slow_ppm: int = 20_000
    slow_us: int = 10_000

    def __post_init__(self) -> None:
        if not 0 <= self.min_us <= self.max_us or self.slow_us < 0:
            raise ValueError("expected 0 <= min_us <= max_us and slow_us >= 0")
        if not 0 <= self.slow_ppm <= 1_000_000:
            raise ValueError(f"slow_ppm is {self.slow_ppm}, expected 0 to 1000000")


class Storage:
    """The storage of a node.

    It calls ``stored(token)`` when a write is durable, and ``failed(error)`` when a sync fails or meets a trap.
    Only one fsync runs at a time, and the next one covers all that was written in the meantime.
    """

    def __init__(
        self,
        world: World,
        name: str,
        latency: DiskLatency,
        stored: Callable[[int], None],
        failed: Callable[[Exception | Crash], None],
        traps: Traps,
    ) -> None:
        self.files = SimFiles()
        self.files.before = self._operating
        self._name = name
        self._traps = traps
        self._during = ANY
        """what the log is busy with: recovery, a snapshot (until the sync after its last write), or neither"""
        self._snapshot_written = False
        self.trouble = DiskTrouble()
        self.detain: Callable[[str, Callable[[], None]], None] | None = None
        """if set, it gets the node's name and a function that completes each sync, and decides when to call that"""
        self._world = world
        self._sync_stream = world.streams.stream("disk", name)
        self._loss_stream = world.streams.stream("power", name)
        self._latency = latency
        self._stored = stored
        self._failed = failed
        self._wal: Wal
        self._openings = 0
        """Incremented when the log is closed. Sync completions from older generations are ignored."""
        self._token = 0
        """the number (token) under which the node last asked for a sync; ``stored`` gets it when the sync is done"""
        self._syncing = False
        self._syncs = self._sync_ns = self._sync_begun = 0
        self._audit = LogAudit(world.streams.stream("rehearsal", name))

    @property
    def syncs(self) -> int:
        """Return the number of syncs since the log was opened, including one that is under way."""
        return self._syncs + self._syncing

    @property
    def sync_ns(self) -> int:
        return self._sync_ns + (self._world.time - self._sync_begun if self._syncing else 0)

    @property
    def has_unsynced(self) -> bool:
        return self._audit.has_unsynced

    @property
    def log_bytes(self) -> int:
        return self._wal.size

    @property
    def snapshots(self) -> int:
        return self._wal.snapshots

    def open(self, make_wal: MakeWal, records: Any) -> tuple[Any, ...]:
        """Return the log's records. Raises WalCorruptError, OSError or, for a broken guarantee, AssertionError."""
        self._syncs = self._sync_ns = self._token = 0
        self.files.deferred = False
        self._during = RECOVERY
        self._audit.make_wal, self._audit.records = make_wal, records
        self._wal = self._audit.open(self.files)
        recovered = self._audit.recover(self._wal, self.files)
        self._during = ANY
        self.files.deferred = True
        return recovered

    def forget(self) -> None:
        """Stop expecting the records so far at the next start, because the disk is damaged."""
        self._audit.forget()

    def close(self) -> None:
        """Abandon the fsync in progress because the node has died. The files are left unchanged."""
        self._openings += 1
        self.files.abandon_syncs()
        # A hung fsync still shows that the disk was slow.
        self._syncs, self._sync_ns = self.syncs, self.sync_ns
        self._syncing = False

    def hinder(self, trouble: DiskTrouble) -> None:
        """Make the disk slow or failing. An empty ``DiskTrouble()`` restores normal operation."""
        self.trouble = trouble
        self.files.refuses = trouble.refuses

    def lose_power(self) -> int:
        """Simulate power loss by dropping or tearing unsynced writes. Return the number of bytes lost."""
        return self.files.lose_power(self._loss_stream)

    def write(self, records: Sequence[Any], compaction: Compaction) -> int:
        """Write records. Return how many bytes the log grew. Raises OSError."""
        size = self._wal.size
        if compaction:
            self._during, self._snapshot_written = SNAPSHOT, compaction in ("ends", "whole")
        self._audit.write(records, compaction)
        self._wal.write(records, compaction)
        return self._wal.size - size

    def sync(self, token: int) -> None:
        """Make what was written durable, and then call ``stored(token)``. Raises OSError."""
        self._token = token
        if not self._syncing:
            self._begin_sync()

    def _operating(self, operation: str) -> None:
        if self._during == RECOVERY:
            self._audit.rehearse(self.files)
        if self._traps.on_write:
            self._traps.writing(self._name, self._during, operation)

    def _begin_sync(self) -> None:
        self._wal.sync()
        self._audit.begin_sync()
        self._syncing = True
        self._sync_begun = self._world.time
        if self.detain is not None:
            self.detain(self._name, partial(self._synced, self._openings, self._token))
            return
        draw, latency = self._sync_stream, self._latency
        delay = draw.between(latency.min_us, latency.max_us)
        if draw.chance(latency.slow_ppm):
            delay += latency.slow_us
        delay += self.trouble.delay_us
        done = self._world.time + delay * 1_000
        if self._traps.on_sync:
            done = max(done, self._traps.stalled_until(self._name))
        self._world.at(done, self._synced, self._openings, self._token)

    def _synced(self, opening: int, token: int) -> None:
        if opening != self._openings:
            return
        if self._during == SNAPSHOT:
            try:
                self._audit.rehearse(self.files)
            except AssertionError as e:
                self._failed(e)
                return
        self.files.finish_syncs()
        self._audit.finish_sync()
        self._syncing = False
        self._syncs += 1
        self._sync_ns += self._world.time - self._sync_begun
        try:
            self._wal.mark_synced()
            if self._token > token:
                self._begin_sync()
            elif self._snapshot_written:
                self._during = ANY
        except (OSError, Crash) as e:
            self._failed(e)
            return
        self._stored(token)
