"""A campaign's ``tested.json``: the code that its finished runs tested. ``--resume`` requires the same code.

It is gathered from each run's ``made_by`` and ``used.json`` as the run ends, so it outlasts the runs' directories.
"""

from __future__ import annotations

import json
import os
import shutil
import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing, suppress
from pathlib import Path
from typing import Any, Literal, NamedTuple

import msgspec

from harness.errors import UsageError, one_line
from harness.planning.spec import RunSpec
from harness.storage.provenance import made_by
from harness.storage.store import RUN_FILE, cached_sha256, write_atomic
from harness.storage.used_files import read_images, read_used
from nemeses.phrases import mapping
from splitbrain_loader import modules_beside
lazy from harness.live.containers import base, engine
lazy from harness.storage.user_files import UserFiles

TESTED_FILE = "tested.json"
SCRIPTS = (".py", ".sh", ".js", ".mjs", ".cjs", ".ts", ".rb")
"""A file that changes during a run counts as that run's output, unless its name ends like this."""
EDITED = "edited during a run"
"""the digest of a script whose tested content is unknown"""
OWN_IMAGES = ("splitbrain-build:", "splitbrain-system:", "splitbrain-node:")
"""Runs build these images when they need them, so their inputs are compared instead."""


class Item(NamedTuple):
    """A file by its path, an image by its name, or Splitbrain's sources by their release."""

    kind: Literal["file", "image", "sources"]
    name: str
    digest: str


class _Stored(msgspec.Struct):
    format: Literal[1]
    items: list[Item]


class CodeRecord:
    """The record of the campaign in ``folder``."""

    def __init__(self, folder: Path) -> None:
        self.has_remote_runs = False
        self._path = folder / TESTED_FILE
        self._items: set[Item] = set()
        self._began_ns: dict[int, int] = {}
        self._inputs: dict[str, list[str]] = {}

    def resume(self, runs: Iterable[Path]) -> None:
        """Load the record of the finished ``runs``. Raises UsageError if their code has changed since."""
        try:
            self._items = set(msgspec.convert(json.loads(self._path.read_bytes()), _Stored).items)
        except OSError, ValueError:  # releases before 0.8.0 have only what each run declares
            files = (pair for run in runs for pair in _declared(_description(run)).items())
            self._items = {Item("file", *pair) for pair in files if not Path(pair[0]).is_absolute()}
        for item in sorted(self._items):
            if change := _change(item):
                raise UsageError(
                    one_line(
                        f"--resume: {change} since the finished runs in {self._path.parent}; "
                        "undo that, or start a new campaign without --resume"
                    )
                )

    def starting(self, number: int) -> None:
        """Note that the run with this number is about to begin."""
        self._began_ns.setdefault(number, time.time_ns())

    def add(self, number: int, spec: RunSpec, run: Path) -> None:
        """Add what a finished run has tested."""
        described = _description(run)
        origin = mapping(described.get("made_by"))
        found = {Item("sources", str(origin.get("splitbrain")), str(origin.get("sources")))}
        declared = _declared(described)
        observed = {} if spec.simulated else self._observed(spec, run)
        began_ns = self._began_ns.pop(number, time.time_ns())
        for name, digest in (observed | declared).items():
            if not _is_modified_since(name, began_ns):
                if digest == cached_sha256(name):  # otherwise it is a file of another machine
                    found.add(Item("file", name, digest))
            elif name in declared:  # it was hashed before the run
                found.add(Item("file", name, digest))
            elif name.endswith(SCRIPTS):
                found.add(Item("file", name, EDITED))
        found.update(self._images(run))
        if not found <= self._items:
            self._items |= found
            write_atomic(self._path, json.dumps({"format": 1, "items": sorted(self._items)}))

    def _observed(self, spec: RunSpec, run: Path) -> dict[str, str]:
        """Return the digests of the files that a run's nodes ran, or from which their images are built."""
        entries = [used for of_node in read_used(run).values() for used in of_node]
        files = {path: digest for used in entries for path, digest in used.files.items()}
        untraced = {path for used in entries if not used.is_traced for path in used.files}
        others = [str(one) for path in filter(_is_python, untraced) for one in modules_beside(Path(path))]
        if any(used.image for used in entries):
            others += self._image_inputs(spec)
        files = {path: cached_sha256(path) for path in others} | files
        return {_portable(path): digest for path, digest in files.items()}

    def _image_inputs(self, spec: RunSpec) -> list[str]:
        """Return the user's files that are copied or mounted into containers."""
        key = repr((spec.system, spec.options, spec.upgrade_from))
        if key not in self._inputs:
            self._inputs[key] = []
            with suppress(UsageError, OSError):
                files = UserFiles(spec)
                self._inputs[key] = [str(path) for path in files.found if not files.is_old(path)]
        return self._inputs[key]

    def _images(self, run: Path) -> Iterator[Item]:
        for name, digest in read_images(run).items():
            item = Item("image", name, digest)
            if item in self._items or name.startswith(OWN_IMAGES):
                continue
            with suppress(UsageError):  # the run was on another machine, and this one has no engine
                if not self.has_remote_runs or _image_id(name) == digest:
                    yield item


def _description(run: Path) -> dict[str, Any]:
    with suppress(OSError, msgspec.MsgspecError):
        return mapping(msgspec.yaml.decode((run / RUN_FILE).read_bytes()))
    return {}


def _declared(described: Mapping[str, Any]) -> dict[str, str]:
    """Return the digests in a run's ``made_by``: of the user's Python and Compose files, and of a ``bin``."""
    origin = mapping(described.get("made_by"))
    files = dict(mapping(origin.get("files")))
    if program := described.get("bin"):
        files[shutil.which(program) or program] = origin.get("program")
    return {_portable(name): str(digest) for name, digest in files.items() if digest}


def _portable(name: str) -> str:
    """Name a file in the working directory by its relative path, so that the project may move."""
    return str(Path(name)).removeprefix(f"{Path.cwd()}{os.sep}")


def _is_modified_since(name: str, since_ns: int) -> bool:
    with suppress(OSError):
        return since_ns < Path(name).stat().st_mtime_ns <= time.time_ns()
    return False


def _is_python(path: str) -> bool:
    with suppress(OSError), Path(path).open("rb") as file:
        first = file.readline(256)
        return path.endswith(".py") or (first.startswith(b"#!") and b"python" in first)
    return False


def _change(item: Item) -> str:
    """Say how an item has changed; "" if it has not. Another release of Splitbrain may continue a campaign."""
    if item.kind == "file":
        return "" if cached_sha256(item.name) == item.digest else f"{item.name} has changed"
    if item.kind == "image":
        return "" if _image_id(item.name) == item.digest else f"the image {item.name} has changed"
    is_edited = item.name == made_by()["splitbrain"] and item.digest != made_by()["sources"]
    return "Splitbrain's own source files have changed" if is_edited else ""


def _image_id(name: str) -> str:
    """Raises UsageError if no engine responds."""
    with engine.reported(), closing(engine.Engine()) as host:
        return base.image_id(host.client, name)
