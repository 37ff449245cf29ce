"""Names the failures of a stored run. Their ids are in its campaign's journal, or in the store's records."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.diagnosis.identity import Identity, stored_identities
from harness.storage.json_file import read_json
from harness.storage.run_ids import store_of
from harness.storage.run_reader import Run
from harness.storage.store import RUN_FILE

JOURNAL, RECORDS = "runs.jsonl", "known/*/*/known.json"
"""Higher layers write these files. The structs below have only the fields that are needed here."""


class _Entry(msgspec.Struct):
    folder: str
    identities: list[Identity] = []


class _Sample(msgspec.Struct):
    run: str = ""


class _Record(msgspec.Struct):
    id: str
    key: str
    trend: list[_Sample] = []


class _Stored(msgspec.Struct):
    failure: _Record


def named_failures(run: Run) -> list[Identity]:
    """Return the failures of a run, with the ids that are known. A minimized run has those of its original."""
    if run.verdict != "invalid":
        return []
    directory = run.folder.resolve()
    while (directory.parent / RUN_FILE).is_file() and directory != directory.parent:
        directory = directory.parent
    ids = dict(_in_journal(directory)) or dict(_in_records(directory))
    with suppress(msgspec.ValidationError):
        failures = stored_identities(run.results, run.summary)
        return [replace(failure, id=ids.get(failure.key, "")) for failure in failures]
    return []


def _in_journal(run: Path) -> Iterator[tuple[str, str]]:
    name = f"{run.parent.name}/{run.name}"
    with suppress(OSError, msgspec.MsgspecError), (run.parent.parent / JOURNAL).open("rb") as journal:
        quoted = msgspec.json.encode(name)
        for entry in (msgspec.json.decode(line, type=_Entry) for line in journal if quoted in line):
            if entry.folder == name:
                yield from ((failure.key, failure.id) for failure in entry.identities)


def _in_records(run: Path) -> Iterator[tuple[str, str]]:
    store = store_of(run)
    if store is None:
        return
    name = run.relative_to(store).as_posix()
    for file in sorted(store.glob(RECORDS)):
        stored = read_json(file, _Stored)
        if stored and any(sample.run == name for sample in stored.failure.trend):
            yield stored.failure.key, stored.failure.id
