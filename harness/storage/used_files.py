"""``nodes/NODE/used.json``: the programs, libraries and scripts that a real node ran, or its image."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Literal

import msgspec

from harness.storage.store import write_atomic

USED_FILE = "used.json"


class Used(msgspec.Struct):
    """What a node ran in one version."""

    version: str = ""
    """``old`` or ``new`` in a run with upgrades; otherwise empty"""
    image: str = ""
    """the id of the image, for a container or a Compose service"""
    files: dict[str, str] = {}
    """absolute path, with links resolved -> the SHA-256 of the content"""
    is_traced: bool = False
    """whether ``files`` also has every file that the node's processes executed or opened for reading"""
    missing: list[str] = []
    """the absolute paths that they looked for in vain"""
    directories: list[str] = []
    """the directories that they opened, as to list them"""


class _Stored(msgspec.Struct):
    format: Literal[1]
    used: list[Used]
    images: dict[str, str] = {}
    """the name of each image in ``used`` -> its id"""


def write_used(folder: Path, used: Sequence[Used], images: Mapping[str, str] = {}) -> None:
    """Store a node's record in its ``folder``."""
    # Unlike msgspec, the module json preserves paths that are not UTF-8.
    text = json.dumps(msgspec.to_builtins(_Stored(1, list(used), dict(images))), indent=1)
    write_atomic(folder / USED_FILE, text.encode())


def read_used(run: Path) -> dict[str, list[Used]]:
    """Return an entry for each version that each node ran. Simulated runs and those before 0.8.0 have none."""
    return {node: stored.used for node, stored in _records(run)}


def read_images(run: Path) -> dict[str, str]:
    """Return the ids of the images that a run's nodes ran, by their names."""
    return {name: image for _, stored in _records(run) for name, image in stored.images.items()}


def relocate(run: Path, moved: Callable[[str], str]) -> None:
    """Make a run's records name the originals of the copies that it ran."""
    for node, stored in _records(run):
        for used in stored.used:
            used.files = {moved(path): digest for path, digest in used.files.items()}
        write_used(run / "nodes" / node, stored.used, stored.images)


def _records(run: Path) -> Iterator[tuple[str, _Stored]]:
    for path in sorted(run.glob(f"nodes/*/{USED_FILE}")):
        with suppress(OSError, ValueError, RecursionError):
            yield path.parent.name, msgspec.convert(json.loads(path.read_bytes()), _Stored)
