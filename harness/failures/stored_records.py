"""The store's records of failures, in ``known/<system>/<id>/``.

``known.json`` has the record, and ``test_shrunk.py`` a regression test. In format 1, the directory was named after
the anomaly, and the reproducer was its ``run.yaml``.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Literal

import msgspec
from msgspec.structs import replace

from harness.diagnosis.fault_types import types_in
from harness.diagnosis.identity import Identity
from harness.errors import UsageError
from harness.failures.record import Record, Reproducer, Seen, failure_id
from harness.failures.systems import program_of, system_of
from harness.running.replay import load_spec
from harness.shrinking import regression
from harness.storage.json_file import read_json
from harness.storage.store import Store, slug, write_atomic

KNOWN_DIRECTORY = "known"
"""This names the store's directory of known failures, and the group and directory of their reruns in a campaign."""
KNOWN_FILE = "known.json"
TEST_REPEATS_MAX = 20


class _Stored(msgspec.Struct):
    format: Literal[2]
    failure: Record


class _Format1(msgspec.Struct, kw_only=True):
    format: Literal[1] = 1
    sign: str
    found: str
    gone: str = ""
    identity: Identity | None = None


def read_all(store: Store) -> Iterator[tuple[Path, Record]]:
    """Yield the readable records, each after its directory."""
    for file in sorted((store.root / KNOWN_DIRECTORY).glob(f"*/*/{KNOWN_FILE}")):
        if stored := read_json(file, _Stored):
            if stored.failure.id == file.parent.name:  # The id says where the record is written.
                yield file.parent, stored.failure
        elif earlier := read_json(file, _Format1):
            with suppress(UsageError):
                yield file.parent, _upgraded(earlier, file.parent)


def _upgraded(earlier: _Format1, directory: Path) -> Record:
    """Convert a record of format 1. It names no invariant or cause, which a run of its reproducer must supply."""
    spec, _ = load_spec(directory)
    failure, system = earlier.identity or Identity(earlier.sign), system_of(spec)
    return Record(
        id=failure_id(system, failure.key),
        title=failure.title,
        system=system,
        key=failure.key,
        first=Seen(earlier.found),
        gone=earlier.gone,
        reproducer=Reproducer(sign=earlier.sign, faults=types_in(spec.faults), spec=spec),
    )


def directory_of(store: Store, record: Record) -> Path:
    return directory_of_system(store, record.system) / record.id


def directory_of_system(store: Store, system: str) -> Path:
    return store.root / KNOWN_DIRECTORY / slug(Path(program_of(system)).name)


def write(store: Store, record: Record) -> None:
    """Write a record without its state, which only the project's files decide."""
    directory = directory_of(store, record)
    directory.mkdir(parents=True, exist_ok=True)
    if reproducer := record.reproducer:
        repeats = 1 if reproducer.spec.simulated else min(TEST_REPEATS_MAX, record.clearing_runs)
        test = regression.regression(reproducer.spec, reproducer.sign, repeats)
        write_atomic(directory / regression.FILE, test)
    stored = _Stored(2, replace(record, state="open", because="", decided=None))
    write_atomic(directory / KNOWN_FILE, msgspec.json.encode(stored))
