"""Bounds the node data that a store keeps: the data directories of real clusters, which can be very large.

``node-data.json`` lists the runs that have such data, oldest first. Runs of earlier releases are not in it, and are
left alone.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Literal
lazy import fcntl

import msgspec

from harness.errors import UsageError
from harness.storage.json_file import read_json
from harness.storage.store import NODE_DATA, Store, write_atomic
from harness.storage.walking import paths_below
from splitbrain_io.platforms import is_linux

INDEX_FILE = "node-data.json"
LIMIT_VARIABLE = "SPLITBRAIN_NODE_DATA_MB"
LIMIT_MB = 1024
BLOCK_BYTES = 512


class Kept(msgspec.Struct):
    """A run that has node data. ``folder`` is relative to the store; ``spare`` data is deleted first."""

    folder: str
    size: int
    spare: bool = False


class Index(msgspec.Struct):
    format: Literal[1] = 1
    runs: list[Kept] = []


def limit_bytes() -> int:
    """Return how much node data a store may keep. Raises UsageError."""
    text = os.environ.get(LIMIT_VARIABLE, str(LIMIT_MB))
    if not text.isdecimal():
        raise UsageError(f"{LIMIT_VARIABLE}: expected a whole number of megabytes, got {text!r}")
    return int(text) << 20


def keep(store: Store, run: Path, *, spare: bool = False) -> None:
    """Count a run's node data and trim the store: first what alone exceeds the limit, then ``spare``, then oldest."""
    if not is_linux() or not (size := _size(run)):  # elsewhere, no node has its data in the store
        return
    limit, path = limit_bytes(), store.root / INDEX_FILE
    lock = os.open(store.root, os.O_RDONLY)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX)  # commands may share a store
        index = read_json(path, Index) or Index()
        name = os.path.relpath(run, store.root)
        runs = [one for one in index.runs if one.folder != name and _has_data(store, one)]
        runs.append(Kept(name, size, spare))
        total = sum(one.size for one in runs)
        for one in sorted(runs, key=lambda one: (one.size <= limit, not one.spare)):
            if total <= limit:
                break
            delete(store.root / one.folder)
            runs.remove(one)
            total -= one.size
        write_atomic(path, msgspec.json.encode(Index(runs=runs)))
    finally:
        os.close(lock)


@contextmanager
def trimming_afterwards(store: Store, run: Path) -> Iterator[None]:
    """Apply ``keep`` to a run that the block executes, however it ends."""
    try:
        yield
    finally:
        keep(store, run)


def delete(run: Path) -> None:
    """Delete a run's node data. Its logs, history, trace and report stay."""
    for data in run.glob(NODE_DATA):
        shutil.rmtree(data, ignore_errors=True)


def _has_data(store: Store, kept: Kept) -> bool:
    folder = (store.root / kept.folder).resolve()
    return folder.is_relative_to(store.root.resolve()) and any(folder.glob(NODE_DATA))


def _size(run: Path) -> int:
    size = 0
    for data in run.glob(NODE_DATA):
        for path in paths_below(data):
            with suppress(OSError):
                size += path.lstat().st_blocks * BLOCK_BYTES
    return size
