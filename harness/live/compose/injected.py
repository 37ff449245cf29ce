"""Carries the secrets and configs that are no mounts over to a new container.

Compose copies those with ``environment`` or ``content`` into a container. Newer versions do so only when they start
it, but the harness starts a replaced container itself. All functions block, and raise the engine's errors.
"""

from __future__ import annotations

import io
import tarfile
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import PurePosixPath
from typing import Any

import docker.errors

DIRECTORIES = {"secrets": "/run/secrets", "configs": "/"}


def read_files(container: Any, model: Mapping[str, Any], service: str) -> dict[str, bytes]:
    """Return each such file of a container by its path, as an archive to unpack at the root."""
    archives = {}
    for path in _paths(model, service):
        with suppress(docker.errors.NotFound):
            archives[path] = _rooted(b"".join(container.get_archive(path)[0]), path)
    return archives


def add_missing(container: Any, archives: Mapping[str, bytes]) -> None:
    """Copy the files that Compose has not copied yet."""
    for path, archive in archives.items():
        try:
            b"".join(container.get_archive(path)[0])
        except docker.errors.NotFound:
            container.put_archive("/", archive)


def _paths(model: Mapping[str, Any], service: str) -> Iterator[str]:
    for kind, directory in DIRECTORIES.items():
        for use in model["services"][service].get(kind, ()):
            if "file" not in model[kind][use["source"]]:
                yield str(PurePosixPath(directory, use.get("target") or use["source"]))


def _rooted(archive: bytes, path: str) -> bytes:
    rooted = io.BytesIO()
    with (
        tarfile.open(fileobj=io.BytesIO(archive)) as source,
        tarfile.open(fileobj=rooted, mode="w") as target,
    ):
        member = source.getmembers()[0]
        content = source.extractfile(member)
        member.name = path.lstrip("/")
        target.addfile(member, content)
    return rooted.getvalue()
