"""An incremental index of the store's failures, executions and runs. It is partial during the first scan."""

from __future__ import annotations

import os
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import suppress
from pathlib import Path
from threading import Event, Lock

import msgspec

from harness.campaigns.results.journal import JOURNAL_FILE
from harness.errors import UsageError
from harness.failures import accepted_lines, committed_records
from harness.failures.known import Known
from harness.failures.record import Record
from harness.failures.stored_records import KNOWN_DIRECTORY, KNOWN_FILE
from harness.failures.systems import project_root
from harness.serving.executions import CampaignReader, Execution, GateReader
from harness.serving.rows import UNFINISHED, Row, of_folder
from harness.storage.gate_origin import GATES
from harness.storage.store import CAMPAIGN_FILE, RUN_FILE, Store
from splitbrain_io.stored_files import STAMP

PATIENCE_S = 0.5
"""How long a request waits for a rescan before it is served from the previous index."""
STEP = 500
"""while the store is read, the catalogue shows new results whenever this many more folders have been read"""
SOON = frozenset({5, 50})
"""the first results are shown earlier: when 5 folders have been read, and when 50 have been"""


class View(msgspec.Struct, frozen=True):
    """A snapshot of the index, newest first. ``unread`` counts the directories not yet scanned."""

    runs: list[Row] = []
    executions: list[Execution] = []
    records: dict[str, Record] = {}
    problem: str = ""
    """why the records cannot be read"""
    unread: int = 0


class Catalogue:
    """An index of the store's runs and executions, refreshed by a background thread. ``close`` stops the thread."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self._reader = ThreadPoolExecutor(1, "splitbrain-catalogue")
        self._under_way: Future[None] | None = None
        self._lock = Lock()
        self._closed = Event()
        self._readers: dict[str, CampaignReader | GateReader] = {}
        self._runs: dict[str, Row] = {}
        self._records: dict[str, Record] = {}
        self._record_files: list[tuple[Path, int]] | None = None
        self._problem = ""
        self._view = View(unread=1)

    def close(self) -> None:
        self._closed.set()
        self._reader.shutdown()

    def view(self, patience_s: float | None = PATIENCE_S) -> View:
        """Start a rescan, wait up to ``patience_s`` for it, and return the current snapshot.

        Callers share only a scan that has not begun, because one that has may miss what was stored since.
        """
        with self._lock:
            if self._under_way is None or self._under_way.running() or self._under_way.done():
                self._under_way = self._reader.submit(self._refresh)
            under_way = self._under_way
        wait([under_way], patience_s)
        if under_way.done():
            under_way.result()
        return self._view

    def _refresh(self) -> None:
        there = sorted(self._folders(), key=lambda name: name.rpartition("/")[2], reverse=True)
        known = set(there)
        gone = [name for name in (*self._readers, *self._runs) if name not in known]
        for name in gone:
            self._readers.pop(name, None)
            self._runs.pop(name, None)
        changed = self._read_records() or bool(gone)
        if self._view.unread:
            self._show(len(there))
        for count, name in enumerate(there, 1):
            if self._closed.is_set():
                return
            changed |= self._look(name)
            if changed and (count % STEP == 0 or count in SOON):
                self._show(len(there) - count)
                changed = False
        if changed or self._view.unread:
            self._show(0)

    def _read_records(self) -> bool:
        """Read the records of failures if one of their files has changed, and return whether one has."""
        project = project_root()
        files = [
            *self.root.glob(f"{KNOWN_DIRECTORY}/*/*/{KNOWN_FILE}"),
            *project.glob(f"{committed_records.DIRECTORY}/*"),
            *project.glob(accepted_lines.FILE),
        ]
        versions = []
        for file in files:
            with suppress(OSError):
                versions.append((file, file.stat().st_mtime_ns))
        if versions == self._record_files:
            return False
        self._record_files = versions
        try:
            self._records, self._problem = Known.load(Store(self.root)).records, ""
        except UsageError as error:
            self._records, self._problem = {}, str(error)
        return True

    def _folders(self) -> Iterator[str]:
        """Yield the directory of each command, as ``name/time`` or ``gate/base/time``, without following links."""
        for name in _folders(self.root):
            for inner in _folders(self.root / name):
                if name == GATES and not STAMP.fullmatch(inner):
                    yield from (f"{name}/{inner}/{gate}" for gate in _folders(self.root / name / inner))
                else:
                    yield f"{name}/{inner}"

    def _look(self, name: str) -> bool:
        followed = self._readers.get(name)
        if followed is not None:
            return followed.refresh()
        row = self._runs.get(name)
        if row is not None and row.standing != UNFINISHED:
            return False
        folder = self.root / name
        if row is not None and not (folder / "results.json").is_file():
            return False  # still running, or killed before it had a verdict
        if (folder / RUN_FILE).is_file():
            self._runs[name] = of_folder(folder, name, folder.name[:16])
            return self._runs[name] != row
        if name.count("/") > 1:
            self._readers[name] = GateReader(folder, name)
        elif (folder / JOURNAL_FILE).is_file() or (folder / CAMPAIGN_FILE).is_file():
            self._readers[name] = CampaignReader(folder, name)
        return name in self._readers and self._readers[name].refresh()

    def _show(self, unread: int) -> None:
        executions = [reader.shown for reader in self._readers.values() if reader.shown is not None]
        executions.sort(key=lambda execution: (execution.when, execution.directory), reverse=True)
        runs = dict(self._runs)
        for record in self._records.values():  # A single run does not store the ids of its failures.
            for run in {sample.run for sample in record.trend} & runs.keys():
                runs[run] = runs[run].with_failure(record)
        rows = [*(row for execution in executions for row in execution.runs), *runs.values()]
        rows.sort(key=lambda row: (row.when, row.campaign, row.number), reverse=True)
        self._view = View(rows, executions, self._records, self._problem, unread)


def _folders(place: Path) -> list[str]:
    with suppress(OSError), os.scandir(place) as entries:
        return [entry.name for entry in entries if entry.is_dir(follow_symlinks=False)]
    return []
