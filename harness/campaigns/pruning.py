"""Chooses and deletes the valid runs of a store that nobody needs to understand a failure.

A run stays if it is not valid, violated a criterion, or is the baseline of a failure. A campaign stays whole until it
has finished, and a gate unless it has passed without any failed run.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from harness.campaigns.criteria.conclusion import StoredGate
from harness.executing.entries.journal_entry import Entry
from harness.storage.gate_origin import GATES
from harness.storage.json_file import read_json
from harness.storage.marker import is_own_link
from harness.storage.store import CAMPAIGN_FILE, RESULTS_FILE, RUN_FILE, Store, followed
from harness.storage.walking import paths_below
from splitbrain_io.stored_files import STAMP

PRUNED_FILE = "pruned.txt"
"""lists the runs that a campaign no longer has"""
BLOCK_BYTES = 512


class Spare(NamedTuple):
    """A run that may be deleted. It ended at the time ``ended``, and takes ``size`` bytes."""

    ended: float
    size: int
    directory: Path


class _Results(msgspec.Struct):
    verdict: str


class _Campaign(msgspec.Struct):
    state: str
    gate: StoredGate
    runs: list[Entry]
    baseline: list[Entry] = []
    interrupted: bool = False


class _Answer(msgspec.Struct):
    findings: list[Any] = []
    undecided: Any = None


class _Section(msgspec.Struct):
    answer: _Answer


class _Gate(msgspec.Struct):
    sections: list[_Section]


def spare_runs(root: Path) -> list[Spare]:
    """Return the runs that may be deleted, oldest first."""
    runs = [run for top in _stamped(root) for run in _spare_of(top)]
    runs += [run for gate in _stamped(root / GATES) for run in _spare_of_gate(gate)]
    return sorted(Spare((run / RESULTS_FILE).stat().st_mtime, size_of(run), run) for run in runs)


def chosen(spare: Sequence[Spare], ended_before: float, excess: int) -> Iterator[Spare]:
    """Yield the oldest runs, until the rest is young enough and ``excess`` bytes are freed."""
    for run in spare:
        if run.ended >= ended_before and excess <= 0:
            return
        excess -= run.size
        yield run


def size_of(directory: Path) -> int:
    """Return how many bytes of the disk a directory takes."""
    size = 0
    for path in paths_below(directory):
        with suppress(OSError):
            found = path.lstat()
            size += found.st_blocks * BLOCK_BYTES if hasattr(found, "st_blocks") else found.st_size
    return size


def delete(run: Path) -> Path | None:
    """Delete a run, and return the campaign that had it, if any. Raises OSError."""
    campaign = next((parent for parent in run.parents[:3] if (parent / CAMPAIGN_FILE).is_file()), None)
    if campaign is not None:
        with (campaign / PRUNED_FILE).open("a", encoding="utf-8") as file:
            print(run.relative_to(campaign).as_posix(), file=file)
    for entry in run.iterdir():  # If one cannot be deleted, the run can be pruned again.
        if entry.is_dir() and not entry.is_symlink():
            shutil.rmtree(entry)
    shutil.rmtree(run)
    return campaign


def repair_links(root: Path) -> None:
    """Point each ``latest`` whose run is gone at the newest one that is left."""
    for link in (*root.glob("*/latest"), root / "latest"):
        if is_own_link(link) and not followed(link).is_dir():
            link.unlink()
            left = [top for top in _stamped(root) if link.parent in top.parents]
            if left:
                newest = max(left, key=lambda top: top.name)
                Store(root).link(link, newest.relative_to(link.parent).as_posix())


def _stamped(root: Path) -> list[Path]:
    """Return the directories that a store has made for runs and campaigns, without following links."""
    found = (path for path in root.glob("*/*/") if STAMP.fullmatch(path.name))
    return [path for path in found if not (path.is_symlink() or path.parent.is_symlink())]


def _spare_of(top: Path) -> list[Path]:
    if (top / RUN_FILE).is_file():
        return [top] if _is_valid(top) else []
    campaign = read_json(top / CAMPAIGN_FILE, _Campaign)
    if campaign is None or campaign.state != "finished" or campaign.interrupted:
        return []
    has_failure = any(entry.standing != "valid" for entry in (*campaign.runs, *campaign.baseline))
    needed = {directory for directories in campaign.gate.runs for directory in directories}
    if not (campaign.gate.passed or has_failure or needed):  # all its runs together have failed it
        return []
    entries = campaign.runs if has_failure or needed else [*campaign.runs, *campaign.baseline]
    spare = {
        top / entry.folder for entry in entries if entry.standing == "valid" and entry.folder not in needed
    }
    return [run for run in _runs_below(top) if run in spare and _is_valid(run)]


def _spare_of_gate(directory: Path) -> list[Path]:
    gate = read_json(directory / "gate.json", _Gate)
    if gate is None or any(section.answer.findings or section.answer.undecided for section in gate.sections):
        return []
    runs = [*_runs_below(directory)]
    has_failure = any((run / RESULTS_FILE).is_file() and not _is_valid(run) for run in runs)
    return [] if has_failure else [*filter(_is_valid, runs)]


def _runs_below(directory: Path) -> Iterator[Path]:
    for parent, directories, files in os.walk(directory):
        if RUN_FILE in files:
            directories.clear()
            yield Path(parent)


def _is_valid(run: Path) -> bool:
    results = read_json(run / RESULTS_FILE, _Results)
    return results is not None and results.verdict == "valid"
