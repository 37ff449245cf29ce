"""Follows the directories of hunts, campaigns and gates, also while they run."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Literal

import msgspec

from harness.campaigns.criteria.conclusion import StoredGate
from harness.campaigns.failures.earlier_failures import earlier_failures
from harness.campaigns.pruning import PRUNED_FILE
from harness.campaigns.results.counts import run_counts
from harness.campaigns.results.hunt_coverage import ShortRuns
from harness.campaigns.results.journal import JOURNAL_FILE, Header, decode_entry
from harness.campaigns.results.recurrence import Recurrence, overlap_note
from harness.campaigns.runner import read_state
from harness.executing.entries.journal_entry import Entry
from harness.executing.entries.verdict_counts import RunTally
from harness.serving.rows import Row, of_entry, of_short_runs
from harness.storage import locks
from harness.storage.gate_origin import CHANGE_FILE
from harness.storage.json_file import read_json
from harness.storage.store import CAMPAIGN_FILE

RUNNING, STOPPED = "running", "stopped"
"""An execution that has no result is one of these."""


class Execution(msgspec.Struct, frozen=True, kw_only=True):
    """One hunt, campaign or gate. ``directory`` is relative to the store."""

    kind: Literal["hunt", "campaign", "gate"]
    directory: str
    when: str
    result: str
    header: Header | None = None
    change: str = ""
    """the two versions that a gate has compared, as a sentence"""
    tally: RunTally | None = None
    """None for a gate that has ended, whose report counts the runs of each question"""
    run_summaries: list[str] = []
    """what such a gate says about the runs of its first question, for each system"""
    failures: list[Recurrence] = []
    failure_ids: list[str] = []
    """those of a gate, which has no ``failures``"""
    remarks: list[str] = []
    """what else decided or limits the result"""
    runs: tuple[Row, ...] = ()
    is_pruned: bool = False

    @property
    def name(self) -> str:
        return self.directory.partition("/")[0]

    @property
    def overlap(self) -> str:
        return overlap_note(self.failures, self.tally) if self.tally else ""

    @property
    def has_ended(self) -> bool:
        return self.result not in (RUNNING, STOPPED)


class _Tried(msgspec.Struct):
    short: ShortRuns | None = None


class _State(msgspec.Struct):
    """``campaign.json`` without its runs, which are in the journal too."""

    state: str = RUNNING
    started: str = ""
    code: int | None = None
    gate: StoredGate = StoredGate()
    known: list[Recurrence] = []
    tried: _Tried | None = None


class _Runs(msgspec.Struct):
    runs: list[Entry] = []


class CampaignReader:
    """Reads the directory ``path`` of a campaign or hunt, which the store calls ``name``. It tails the journal."""

    def __init__(self, path: Path, name: str) -> None:
        self._path = path
        self._name = name
        self._offset = 0
        self._version = (0, 0)
        self._header: Header | None = None
        self._runs: dict[int, tuple[Entry, Row]] = {}
        self._state = _State()
        self.shown: Execution | None = None

    def refresh(self) -> bool:
        """Read what is new, and return whether anything has changed."""
        if self.shown is not None and self.shown.has_ended:
            return False
        # The lock comes first, or a campaign that ends just now would seem to have stopped.
        result = RUNNING if locks.is_held(self._path / JOURNAL_FILE) else STOPPED
        has_changed = self._read_state()
        started = self._state.started or self._path.name[:16]
        for entry in self._new_entries():
            has_changed = True
            if entry.number >= 0:
                self._runs[entry.number] = entry, of_entry(entry, self._name, started)
        if self.shown is not None and not has_changed and result == self.shown.result:
            return False
        self.shown = self._execution(started, result)
        if self.shown.has_ended:
            self._runs.clear()
        return True

    def _execution(self, started: str, result: str) -> Execution:
        state = self._state
        entries = [self._runs[number][0] for number in sorted(self._runs)]
        rows = [self._runs[number][1] for number in sorted(self._runs)]
        short = state.tried.short if state.tried else None
        tally = run_counts(entries, short)
        failures = [status for status in state.known if status.is_seen]
        if not any(status.id for status in state.known):
            failures = earlier_failures(entries, short, state.known)
        remarks = []
        if state.state != RUNNING:
            conclusion = state.gate.conclusion(state.code)
            result, remarks = conclusion.word, [f"weak evidence: {why}" for why in state.gate.weak]
            if conclusion.unmet and not (result == "failed" and any(one.is_failing for one in failures)):
                remarks = [conclusion.reason]
        return Execution(
            kind="campaign" if state.tried is None else "hunt",
            directory=self._name,
            when=started,
            result=result,
            header=self._header,
            tally=tally,
            failures=failures,
            remarks=remarks,
            runs=(*rows, *(of_short_runs(short, tally, rows, self._name, started) if short else ())),
            is_pruned=(self._path / PRUNED_FILE).is_file(),
        )

    def _read_state(self) -> bool:
        path = self._path / CAMPAIGN_FILE
        with suppress(OSError):
            status = path.stat()
            version = (status.st_mtime_ns, status.st_size)
            if version != self._version:
                self._state, self._version = read_json(path, _State) or self._state, version
                return True
        return False

    def _new_entries(self) -> Iterator[Entry]:
        """Yield the journal's entries since the last call; without a journal, all runs in ``campaign.json``."""
        path = self._path / JOURNAL_FILE
        if not path.is_file():
            yield from (read_json(self._path / CAMPAIGN_FILE, _Runs) or _Runs()).runs
            return
        with suppress(OSError), path.open("rb") as file:
            file.seek(self._offset)
            for line in file:
                if not line.endswith(b"\n"):
                    break  # still being written
                is_first = not self._offset
                self._offset += len(line)
                with suppress(ValueError, msgspec.MsgspecError):
                    if is_first:
                        self._header = msgspec.json.decode(line, type=Header)
                    else:
                        yield decode_entry(line)


class _Finding(msgspec.Struct):
    text: str
    level: str = "failure"
    failure: str = ""
    accepted: str = ""


class _Answer(msgspec.Struct):
    summary: str = ""
    findings: list[_Finding] = []


class _Section(msgspec.Struct):
    answer: _Answer
    protocol: str = ""


class _Decision(msgspec.Struct):
    """``gate.json`` of any release. Format 1 has its ``result`` only in the first line of the summary."""

    result: str = ""
    sections: list[_Section] = []


def _run_summaries(sections: list[_Section]) -> list[str]:
    by_system: dict[str, str] = {}
    for section in sections:
        if section.protocol and section.answer.summary:
            by_system.setdefault(section.protocol, section.answer.summary)
    if len(by_system) > 1:
        return [f"{system}: {summary}" for system, summary in by_system.items()]
    return [*by_system.values()] or ["None recorded"]


class GateReader:
    """Reads the directory ``path`` of a gate, which the store calls ``name``."""

    def __init__(self, path: Path, name: str) -> None:
        self._path = path
        self._name = name
        self.shown: Execution | None = None

    def refresh(self) -> bool:
        """Read the gate's state, and return whether it has changed."""
        before = self.shown
        if before is not None and before.has_ended:
            return False
        is_running = locks.is_held(self._path / CHANGE_FILE)
        decision = read_json(self._path / "gate.json", _Decision)
        sections = decision.sections if decision else []
        findings = [finding for section in sections for finding in section.answer.findings]
        if decision is None:
            result = RUNNING if is_running else STOPPED
        else:
            result = decision.result or self._earlier_result()
        self.shown = Execution(
            kind="gate",
            directory=self._name,
            when=self._path.name[:16],
            result=result,
            change=self._text(CHANGE_FILE),
            tally=self._tally() if result == RUNNING else None,
            run_summaries=_run_summaries(sections) if decision else [],
            failure_ids=list(dict.fromkeys(finding.failure for finding in findings if finding.failure)),
            remarks=[one.text for one in findings if one.level == "failure" and not one.accepted][:1],
        )
        return self.shown != before

    def _earlier_result(self) -> str:
        headline = self._text("summary.md").partition("\n")[0]
        return next((word.lower() for word in ("Passed", "Failed") if word in headline), "inconclusive")

    def _tally(self) -> RunTally | None:
        """Count the runs of the hunt that is under way."""
        hunts = sorted(self._path.glob(f"**/hunt-*/*/{CAMPAIGN_FILE}"), key=lambda file: file.parent.name)
        state = read_state(hunts[-1].parent) if hunts else None
        return state.tally if state else None

    def _text(self, name: str) -> str:
        with suppress(OSError):
            return (self._path / name).read_text("utf-8", errors="replace").strip()
        return ""
