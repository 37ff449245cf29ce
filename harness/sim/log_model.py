"""Defines which records a node's log holds after a series of writes and syncs (``kernel.Compaction``)."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

from nodes.kernel import Compaction


class LogModel[R]:
    """A log without files. The simulator checks each recovery against one, and ``Stepper`` recovers from one."""

    def __init__(self) -> None:
        self._log: list[R] = []
        self._summary: list[R] = []
        self._began = 0
        """the length of ``_log`` when the snapshot in ``_summary`` began"""
        self._unsynced: deque[tuple[Sequence[R], Compaction]] = deque()
        self._syncing = 0

    @property
    def durable(self) -> tuple[R, ...]:
        """What recovery returns if only the synced writes survive."""
        return tuple(self._log)

    @property
    def has_unsynced(self) -> bool:
        return bool(self._unsynced)

    @property
    def unsynced(self) -> Sequence[tuple[Sequence[R], Compaction]]:
        return self._unsynced

    def after(self, writes: Sequence[tuple[Sequence[R], Compaction]]) -> tuple[R, ...]:
        """Return what recovery would give if these further writes were synced."""
        other: LogModel[R] = LogModel()
        other._log = [*self._log]
        other._summary = [*self._summary]
        other._began = self._began
        for records, compaction in writes:
            other._keep(records, compaction)
        return other.durable

    def write(self, records: Sequence[R], compaction: Compaction) -> None:
        self._unsynced.append((records, compaction))

    def begin_sync(self) -> None:
        self._syncing = len(self._unsynced)

    def finish_sync(self) -> None:
        for _ in range(self._syncing):
            self._keep(*self._unsynced.popleft())

    def drop_unsynced(self) -> None:
        self._unsynced.clear()

    def _keep(self, records: Sequence[R], compaction: Compaction) -> None:
        if compaction in ("begins", "whole"):
            self._summary, self._began = [], len(self._log)
        (self._summary if compaction in ("goes on", "whole") else self._log).extend(records)
        if compaction in ("ends", "whole"):
            self._log[: self._began], self._summary, self._began = self._summary, [], 0
