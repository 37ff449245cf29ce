"""Chooses the file that a corruption fault damages, and learns which files a node reads when it restarts.

A ``file`` that the node has comes first. Otherwise ``file_ppm`` chooses among the files that the node has written
while it served and reads after a restart, and the run's schedule records the choice. With either parameter,
``position_ppm`` counts only the bytes that have changed since the workload began or, if none has, those that are not
zero. The damage thus avoids preallocated space. With neither, the largest file is damaged anywhere.

On a ``noatime`` mount, reads through ``mmap`` cannot be seen. If a node only opens the damaged file there, the fault
counts, but is labelled as not observable.
"""

from __future__ import annotations

import math
import time
from fnmatch import fnmatchcase

from msgspec.structs import replace

from harness.live.faults import disk
from harness.live.faults.disk import DataFile
from harness.live.faults.file_reads import ReadWatch
from harness.live.remote.port import Remote
from nemeses.port import Damage, DamagedFile
from nemeses.types.disk import CORRUPTIONS, PPM

CANDIDATES_MAX = 100
"""only so many files are considered and watched: those that were changed last"""


class Damager:
    """Damages the data of one node. The methods that take a shell block, and raise RemoteError.

    ``is_local`` says whether the data directory is on this machine.
    """

    def __init__(self, *, is_local: bool) -> None:
        self._is_local = is_local
        self._served: list[tuple[float, float]] = []
        """the Unix times from the end of each start to the beginning of the next"""
        self._written: set[str] = set()
        """the files that the node has changed while it served"""
        self._is_read: dict[str, bool] = {}
        """file -> whether the node read it after a restart, as far as that has been observed"""
        self._watch: ReadWatch | None = None
        self.damaged: DamagedFile | None = None
        """the file that the latest damage changed, if it changed one"""

    def started(self) -> None:
        self._served.append((time.time(), math.inf))

    def starting(self) -> None:
        if self._served:
            since, until = self._served[-1]
            self._served[-1] = (since, min(until, time.time()))

    def needs_trial(self, remote: Remote, folder: str, damage: Damage) -> bool:
        """Return whether only a restart can show which of several files is worth damaging."""
        files = self._files(remote, folder, damage)
        candidates = self._candidates(files)
        if _named(files, damage) or len(candidates) < 2 or any(map(self._is_read.get, candidates)):
            return False
        return not self._is_read.keys() >= set(candidates)

    def begin_trial(self, remote: Remote, folder: str, damage: Damage) -> None:
        """Watch the files of the stopped node. Each counts as unread until ``damage`` finds that it was read."""
        self._end_watch(remote)
        candidates = self._candidates(self._files(remote, folder, damage))
        self._is_read |= dict.fromkeys(candidates, False)
        self._watch = ReadWatch(remote, folder, candidates, is_local=self._is_local)

    def damage(self, remote: Remote, folder: str, damage: Damage) -> int:
        """Corrupt or wipe the stopped node's data. Return the number of bytes changed."""
        self._end_watch(remote)
        if damage.how not in CORRUPTIONS:
            return disk.wipe(remote, folder, damage)
        files = self._files(remote, folder, damage)
        candidates = [] if damage.file_ppm is None else self._candidates(files)
        for name in self._choices(remote, folder, damage, files):
            offset, changed = disk.corrupt(remote, folder, damage, name)
            if changed:
                self.damaged = DamagedFile(name, offset)
                watched = list(dict.fromkeys([name, *candidates]))
                self._watch = ReadWatch(remote, folder, watched, is_local=self._is_local)
                return changed
        return 0

    def observe(self, remote: Remote, _folder: str = "") -> None:
        """Note which of the watched files the node has read so far, also in ``damaged``."""
        if self._watch is None:
            return
        reads = self._watch.reads(remote)
        self._is_read |= {name: True for name, was_read in reads.items() if was_read}
        if self.damaged is not None and not self.damaged.was_read:
            self.damaged = replace(self.damaged, was_read=reads[self.damaged.path])
            if self.damaged.was_read is False:
                self._is_read[self.damaged.path] = False

    def mend(self, remote: Remote, folder: str, has_refused: bool = False) -> None:
        """Undo the damage to a node that is down. This reads the file, so the watch ends first."""
        self.observe(remote)
        self.close()
        disk.mend(remote, folder, has_refused=has_refused)

    def close(self) -> None:
        if self._watch is not None:
            self._watch.close()
            self._watch = None

    def _end_watch(self, remote: Remote) -> None:
        self.observe(remote)
        self.close()
        self.damaged = None

    def _files(self, remote: Remote, folder: str, damage: Damage) -> list[DataFile]:
        """List the files that may be damaged, and note those that the node has changed while it served."""
        files = disk.data_files(remote, folder, damage)
        for file in files:
            if any(since < file.changed <= until for since, until in self._served):
                self._written.add(file.name)
        return files

    def _candidates(self, files: list[DataFile]) -> list[str]:
        """Name the files that the node has written while it served, or else all."""
        written = [file for file in files if file.name in self._written] or files
        latest = sorted(written, key=lambda file: file.changed)[-CANDIDATES_MAX:]
        return sorted(file.name for file in latest)

    def _choices(self, remote: Remote, folder: str, damage: Damage, files: list[DataFile]) -> list[str]:
        """Name the file to damage, and those that follow if it has nothing but zeros."""
        if named := _named(files, damage):
            return named
        if damage.file_ppm is None:
            return [] if damage.file else disk.largest(remote, folder, damage)
        candidates = self._candidates(files)
        read = [name for name in candidates if self._is_read.get(name)]
        preferred = read or [name for name in candidates if name not in self._is_read] or candidates
        first = len(preferred) * damage.file_ppm // PPM
        return list(dict.fromkeys([*preferred[first:], *preferred, *candidates]))


def _named(files: list[DataFile], damage: Damage) -> list[str]:
    """Return the file that ``damage`` names, or else those that match it as a pattern, the largest first."""
    by_size = [file.name for file in sorted(files, key=lambda file: (-file.size, file.name))]
    if damage.file in by_size:
        return [damage.file]
    return [name for name in by_size if fnmatchcase(name, damage.file)]
