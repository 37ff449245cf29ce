"""Copies the secrets and configs that are no mounts into a container that Compose does not start.

Compose copies those with ``environment`` or ``content`` into a container. Newer versions do so only when they start
it, but the harness itself starts a container that was replaced, or that an upgrade adds.
"""

from __future__ import annotations

import io
import tarfile
from collections.abc import Iterator, Mapping
from pathlib import PurePosixPath
from typing import Any

from harness.live.errors import StartError
from harness.systems.compose.project import Project, variable

DIRECTORIES = {"secrets": "/run/secrets", "configs": "/"}
USUAL_MODE = 0o444


def copy_files(container: Any, project: Project, model: Mapping[str, Any], service: str) -> None:
    """Give a container the files of its service in ``model``. Blocks. Raises UsageError and the engine's errors."""
    files = list(_files(project, model, service))
    if not files:
        return
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for header, content in files:
            archive.addfile(header, io.BytesIO(content))
    container.put_archive("/", packed.getvalue())


def _files(
    project: Project, model: Mapping[str, Any], service: str
) -> Iterator[tuple[tarfile.TarInfo, bytes]]:
    for kind, directory in DIRECTORIES.items():
        for use in model["services"][service].get(kind, ()):
            definition = model[kind][use["source"]]
            if "file" not in definition:
                path = PurePosixPath(directory, use.get("target") or use["source"])
                content = _text(project, definition).encode()
                yield _header(path, use, len(content)), content


def _text(project: Project, definition: Mapping[str, Any]) -> str:
    if "environment" in definition:
        return variable(project, definition["environment"])
    return str(definition.get("content", "")).replace("$$", "$")


def _header(path: PurePosixPath, use: Mapping[str, Any], size: int) -> tarfile.TarInfo:
    """Describe a file. Newer versions of Compose print its mode as a string of octal digits."""
    header = tarfile.TarInfo(str(path).lstrip("/").replace("$$", "$"))
    header.size = size
    mode = use.get("mode", USUAL_MODE)
    try:
        header.mode = int(mode, 8) if isinstance(mode, str) else mode
        header.uid = int(use.get("uid") or 0)
        header.gid = int(use.get("gid") or 0)
    except ValueError:
        raise StartError(f"system: the `uid`, `gid` and `mode` of {path} must be numbers") from None
    return header
