"""An incremental index of the store's campaigns and runs, newest first. It is partial during the first scan."""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path
from threading import Event, Lock
from typing import Literal

import msgspec

from harness.campaigns.criteria.conclusion import Result, StoredGate
from harness.campaigns.results.journal import JOURNAL_FILE, decode_entry
from harness.campaigns.results.recurrence import Recurrence
from harness.executing.entries.journal_entry import Entry
from harness.executing.entries.verdict_counts import RunTally
from harness.serving.rows import Row, of_entry, of_folder
from harness.storage.store import CAMPAIGN_FILE, RUN_FILE, utc_now

PATIENCE_S = 0.5
"""How long a request waits for a rescan before it is served from the previous index."""
STEP = 500
"""while the store is read, the catalogue shows new results whenever this many more folders have been read"""
SOON = frozenset({5, 50})
"""the first results are shown earlier: when 5 folders have been read, and when 50 have been"""
SILENCE_S = 600
"""a campaign that was not finished and has written nothing for this long was interrupted"""

STAMP = "%Y%m%dT%H%M%SZ"
Condition = Result | Literal["running", "interrupted"]


class _State(msgspec.Struct):
    """The fields of ``campaign.json`` that the web interface displays."""

    state: str = "running"
    interrupted: bool = False
    started: str = ""
    seeds: str = ""
    code: int | None = None
    gate: StoredGate = StoredGate()
    known: list[Recurrence] = []


class _Runs(msgspec.Struct):
    runs: list[Entry] = []


class Campaign(msgspec.Struct, frozen=True, kw_only=True):
    """The index entry for one execution of a campaign. ``folder`` is relative to the store's root."""

    folder: str
    name: str
    when: str
    state: Condition
    seeds: str
    reason: str = ""
    """the criterion that decided a campaign which did not pass"""
    weak: list[str] = []
    """why its pass is weak"""
    lines: list[str]
    runs: tuple[Row, ...]
    under_way: tuple[str, ...]

    @property
    def counts(self) -> RunTally:
        """The runs by verdict. Those that were expected to fail count as valid."""
        verdicts = Counter(row.verdict if row.sound else "valid" for row in self.runs)
        return RunTally(verdicts["valid"], verdicts["invalid"], verdicts["unknown"])


class View(msgspec.Struct, frozen=True):
    """A snapshot of the index: runs and campaigns, newest first. ``unread`` counts the folders not yet scanned."""

    runs: list[Row] = []
    campaigns: list[Campaign] = []
    unread: int = 0


class _CampaignReader:
    """An incremental reader of one campaign's folder, which tails its journal."""

    def __init__(self, folder: Path, name: str) -> None:
        self._folder = folder
        self._name = name
        self._read = 0
        self._seen: tuple[int, int] = (0, 0)
        self._entries: dict[int, Row] = {}
        self._state = _State()
        self.shown: Campaign | None = None

    def refresh(self) -> bool:
        """Read any new campaign state and journal entries. Return whether anything changed."""
        if self.shown is not None and self.shown.state not in {"running", "interrupted"}:
            return False
        changed = self._look_at_state()
        started = self._state.started or self._folder.name[:16]
        for entry in self._new_entries():
            changed = True
            if entry.number >= 0:
                self._entries[entry.number] = of_entry(entry, self._name, started)
        is_running = self._state.state == "running" and not self._state.interrupted
        under_way = self._under_way() if is_running else ()
        state = self._condition(under_way)
        if (
            self.shown is not None
            and not changed
            and (state, under_way) == (self.shown.state, self.shown.under_way)
        ):
            return False
        conclusion = self._state.gate.conclusion(self._state.code)
        self.shown = Campaign(
            folder=self._name,
            name=self._name.partition("/")[0],
            when=started,
            state=state,
            seeds=self._state.seeds,
            reason=conclusion.reason if state in ("failed", "inconclusive") else "",
            weak=self._state.gate.weak if state == "passed" else [],
            lines=[*self._state.gate.lines, *(failure.line for failure in self._state.known)],
            runs=tuple(self._entries[number] for number in sorted(self._entries)),
            under_way=under_way,
        )
        return True

    def _look_at_state(self) -> bool:
        path = self._folder / CAMPAIGN_FILE
        with suppress(OSError, msgspec.MsgspecError):
            status = path.stat()
            seen = (status.st_mtime_ns, status.st_size)
            if seen != self._seen:
                self._state = msgspec.json.decode(path.read_bytes(), type=_State)
                self._seen = seen
                return True
        return False

    def _new_entries(self) -> Iterator[Entry]:
        """Yield the journal's entries since the last call; without a journal, all runs in ``campaign.json``."""
        path = self._folder / JOURNAL_FILE
        if not path.is_file():
            with suppress(OSError, msgspec.MsgspecError):
                yield from msgspec.json.decode((self._folder / CAMPAIGN_FILE).read_bytes(), type=_Runs).runs
            return
        with suppress(OSError), path.open("rb") as file:
            file.seek(self._read)
            for line in file:
                if not line.endswith(b"\n"):
                    break  # incomplete line, still being written
                self._read += len(line)
                with suppress(msgspec.MsgspecError):  # the first line is a header
                    yield decode_entry(line)

    def _under_way(self) -> tuple[str, ...]:
        ended = {row.folder.rpartition("/")[2] for row in self._entries.values()}
        return tuple(sorted(set(_folders(self._folder / "runs")) - ended))

    def _condition(self, under_way: tuple[str, ...]) -> Condition:
        if self._state.state != "running":
            return self._state.gate.conclusion(self._state.code).word
        if self._state.interrupted:
            return "interrupted"
        places = [self._folder, self._folder / JOURNAL_FILE]
        places += [
            self._folder / "runs" / name / file for name in under_way for file in ("", "history.jsonl")
        ]
        last = 0.0
        for place in places:
            with suppress(OSError):
                last = max(last, place.stat().st_mtime)
        silent = datetime.strptime(utc_now(), STAMP).replace(tzinfo=UTC) - datetime.fromtimestamp(last, UTC)
        return "interrupted" if silent > timedelta(seconds=SILENCE_S) else "running"


class Catalogue:
    """An index of the store's runs and campaigns, refreshed by a background thread. ``close`` stops the thread."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self._reader = ThreadPoolExecutor(1, "splitbrain-catalogue")
        self._under_way: Future[None] | None = None
        self._lock = Lock()
        self._closed = Event()
        self._campaigns: dict[str, _CampaignReader] = {}
        self._runs: dict[str, Row] = {}
        self._view = View()

    def close(self) -> None:
        self._closed.set()
        self._reader.shutdown()

    def view(self, patience_s: float = PATIENCE_S) -> View:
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
        gone = [name for name in (*self._campaigns, *self._runs) if name not in known]
        for name in gone:
            self._campaigns.pop(name, None)
            self._runs.pop(name, None)
        changed = bool(gone)
        if not (self._view.runs or self._view.campaigns):
            self._view = View(unread=len(there))
        for count, name in enumerate(there, 1):
            if self._closed.is_set():
                return
            changed |= self._look(name)
            if changed and (count % STEP == 0 or count in SOON):
                self._show(len(there) - count)
                changed = False
        if changed or self._view.unread:
            self._show(0)

    def _folders(self) -> Iterator[str]:
        """Yield every run or campaign folder as ``name/timestamp``, skipping symlinks such as ``latest``."""
        for name in _folders(self.root):
            for inner in _folders(self.root / name):
                yield f"{name}/{inner}"

    def _look(self, name: str) -> bool:
        followed = self._campaigns.get(name)
        if followed is not None:
            return followed.refresh()
        row = self._runs.get(name)
        if row is not None and row.verdict is not None:
            return False
        folder = self.root / name
        if row is not None and not (folder / "results.json").is_file():
            return False  # still running, or killed before it had a verdict
        if (folder / RUN_FILE).is_file():
            self._runs[name] = of_folder(folder, name, folder.name[:16])
            return self._runs[name] != row
        if (folder / JOURNAL_FILE).is_file() or (folder / CAMPAIGN_FILE).is_file():
            self._campaigns[name] = _CampaignReader(folder, name)
            return self._campaigns[name].refresh()
        return False

    def _show(self, unread: int) -> None:
        campaigns = [followed.shown for followed in self._campaigns.values() if followed.shown is not None]
        campaigns.sort(key=lambda campaign: (campaign.when, campaign.folder), reverse=True)
        runs = [row for campaign in campaigns for row in campaign.runs]
        runs += self._runs.values()
        runs.sort(key=lambda row: (row.when, row.campaign, row.number), reverse=True)
        self._view = View(runs, campaigns, unread)


def _folders(place: Path) -> list[str]:
    with suppress(OSError), os.scandir(place) as entries:
        return [entry.name for entry in entries if entry.is_dir(follow_symlinks=False)]
    return []
