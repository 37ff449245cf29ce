"""Collects what a node runs, for its ``used.json``. Paths are only noted during the run, and hashed after it."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from harness.storage.provenance import PACKAGES
from harness.storage.store import cached_sha256
from harness.storage.used_files import Used, write_used

ROOT = Path(__file__).resolve().parents[3]
HELPERS = tuple(f"{ROOT / name}/" for name in PACKAGES if name not in ("nodes", "fleet"))
"""Splitbrain's packages, except those that contain systems under test"""
VIRTUAL = re.compile(r"/(proc|sys|dev(?!/shm/[^/]+/))/")
"""A directory in /dev/shm may hold a project or the cache, whereas a file directly in it is shared memory."""
BYTECODE = re.compile(r"(?:/__pycache__)?/([^/.]+)\.[^/]+\.pyc\Z")


@dataclass
class Start:
    """What is known about one start of a node. Another thread may add to it."""

    version: str
    image: str = ""
    paths: set[str] = field(default_factory=set)
    """absolute paths, which need not exist"""
    looked_up: set[str] = field(default_factory=set)
    """the paths that it only asked about, as with stat(2)"""
    is_traced: bool = False


class Footprint:
    """The starts of the node whose directory is ``folder``."""

    def __init__(self, folder: Path) -> None:
        self.helpers: set[str] = set()
        """the real paths of programs and libraries that the harness adds to the node's command"""
        self._folder = folder
        self._starts: list[Start] = []
        self._images: dict[str, str] = {}

    def add_process(self, version: str) -> Start:
        self._starts.append(Start(version))
        return self._starts[-1]

    def add_container(self, version: str, image_name: str, image_id: str) -> None:
        self._starts.append(Start(version, image_id))
        self._images[image_name] = image_id

    def write(self) -> None:
        """Store the record of a node that has ended, unless it never started."""
        versions = dict.fromkeys(start.version for start in self._starts)
        if versions:
            with suppress(OSError):  # the directory of an interactive cluster may have been deleted
                write_used(self._folder, [self._used(version) for version in versions], self._images)

    def _used(self, version: str) -> Used:
        starts = [start for start in self._starts if start.version == version]
        noted = set[str]().union(*(start.paths for start in starts))
        found = sorted(set(self._resolved(noted)))
        directories = [path for path in found if os.path.isdir(path)]  # noqa: PTH112 (never raises)
        digests = {path: cached_sha256(path) for path in found if path not in directories}
        files = {path: digest for path, digest in digests.items() if digest}
        asked = noted.union(*(start.looked_up for start in starts))
        missing = {os.path.normpath(path) for path in asked if not os.path.lexists(path)}
        is_traced = all(start.is_traced for start in starts)
        return Used(version, starts[-1].image, files, is_traced, sorted(missing), directories)

    def _resolved(self, paths: Iterable[str]) -> Iterator[str]:
        """Yield the real paths of the files that belong in the record."""
        left_out = (*HELPERS, f"{os.path.realpath(self._folder.parent.parent)}/")
        for path in paths:
            if VIRTUAL.match(os.path.normpath(path)):  # here, /proc/self would be the harness
                continue
            with suppress(OSError, ValueError):
                real = os.path.realpath(_source_of(path), strict=True)
                if not (VIRTUAL.match(real) or real.startswith(left_out) or real in self.helpers):
                    yield real


def _source_of(path: str) -> str:
    """Return the source of a file in Python's bytecode cache, or any other path as it is."""
    source = BYTECODE.sub(r"/\1.py", path)
    if source != path and (cache := os.environ.get("PYTHONPYCACHEPREFIX")):
        return source.removeprefix(cache.rstrip("/"))
    return source
