"""Recognizes the files that Splitbrain has written into a store. An old store may also have the user's code."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

STAMP = re.compile(r"\d{8}T\d{6}Z-\d+(\.\d+)?")
"""the name of a run's, a campaign's or a gate's directory"""
MARKER = ".splitbrain-store"
"""the file that makes a directory a store"""
FINGERPRINTS_FILE = ".fingerprints"
RECORDS = ("run.yaml", "campaign.json", "change.txt")
"""such a directory has one of these"""
NODE_DATA = ("node-data.json", "node-data.tar")
"""the index of the nodes' data, and the data as CI packs it"""
EVIDENCE = (
    *RECORDS,
    *NODE_DATA,
    *("history.jsonl", "trace.jsonl", "messages.jsonl", "altered.jsonl", "runs.jsonl", "schedule.yaml"),
    *("results.json", "evidence.json", "experiments.json", "shrunk.json", "steps.json", "guest.json"),
    *("gate.json", "sources.json", "tested.json", "used.json", "needs.json", "failure.json", "known.json"),
    *("redacted.json", "pruned.txt", "test_shrunk.py", "SHA256SUMS", "nodes", "histories"),
)
"""the files and directories of a record that cannot be made again. Reports can, and users may add files"""
CRASH_FILE = re.compile(rf"crash-{STAMP.pattern}\.txt")


def is_stored(file: Path) -> bool:
    """Return whether a file belongs to a run, a campaign, a gate, a checkup, a cluster or a known failure."""
    if file.name == MARKER or (file.name == "latest" and _names_a_run(file)):
        return True
    if file.name == FINGERPRINTS_FILE and os.path.lexists(file.with_name(MARKER)):
        return True
    if file.name in NODE_DATA and any(map(_is_record, _directories_of_store(file.parent))):
        return True
    return bool(CRASH_FILE.fullmatch(file.name)) or any(map(_is_record, file.parents))


def is_evidence(file: Path) -> bool:
    """Return whether a file is part of what a run, a campaign, a gate or a known failure has recorded."""
    file = Path(os.path.realpath(file))
    return any(
        path.name in EVIDENCE and any(map(_holds_record, path.parents)) for path in (file, *file.parents)
    )


def _holds_record(directory: Path) -> bool:
    """Unlike ``_is_record``, this accepts a run that was copied out of its store."""
    is_run = all(os.path.lexists(directory / name) for name in ("run.yaml", "results.json"))
    return is_run or _is_record(directory)


def _directories_of_store(store: Path) -> Iterator[Path]:
    yield from store.glob("*/*/")
    yield from store.glob("gate/*/*/")


def _is_record(directory: Path) -> bool:
    if STAMP.fullmatch(directory.name):
        is_checkup = directory.parent.parent.name == "doctor"
        return is_checkup or any(os.path.lexists(directory / name) for name in RECORDS)
    if directory.parent.name == "clusters":
        return all(os.path.lexists(directory / name) for name in ("spec.json", "supervisor.json"))
    return directory.parent.parent.name == "known" and os.path.lexists(directory / "known.json")


def _names_a_run(link: Path) -> bool:
    with suppress(OSError, ValueError):
        target = link.readlink() if link.is_symlink() else Path(link.read_text("utf-8"))
        return bool(STAMP.fullmatch(target.name))
    return False
