"""Chooses the directories of bind mounts that a run replaces by volumes, so that overlapping mounts still overlap."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from harness.systems.compose import safety
from harness.systems.compose.project import Project, entries_of, host_path


def real_source(mount: dict[str, Any]) -> Path:
    """Return the path that a bind mount shows, without symbolic links."""
    return Path(os.path.realpath(host_path(mount["source"])))


def copied(project: Project, *other_versions: Project) -> dict[Path, str]:
    """Map directories, none of which contains another, to the volumes that replace them.

    They are the directories that do not exist, which Docker would create, and those that ``isolate`` copies.
    The copy of a socket leads nowhere.
    """
    guarded = (mount for version in (project, *other_versions) for mount in _guarded_mounts(version))
    mounts = [(real_source(mount), mount) for mount in guarded]
    paths = [
        path
        for path, mount in mounts
        if safety.is_missing(path) or (safety.may_be_directory(path) and not safety.is_only_read(mount))
    ]
    if project.settings.isolate:  # a read-only mount can show a volume only where it already has a directory
        created = [path for path, mount in mounts if safety.is_missing(path) and not mount.get("read_only")]
        paths += [path for path, _ in mounts if any(path in new.parents for new in created)]
    outermost = [path for path in dict.fromkeys(paths) if not any(other in path.parents for other in paths)]
    return {path: f"splitbrain-copy-{number}" for number, path in enumerate(outermost)}


def _guarded_mounts(project: Project) -> Iterator[dict[str, Any]]:
    for name, service in project.services.items():
        if not project.settings.allows(safety.BIND_MOUNTS, name):
            binds = (mount for mount in entries_of(service, "volumes") if mount["type"] == "bind")
            yield from (mount for mount in binds if not safety.is_socket(host_path(mount["source"])))
