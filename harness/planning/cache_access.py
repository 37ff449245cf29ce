"""Makes the cache's copies of a project no more readable than the project.

Only root can start a node as another user. So copies are in directories with mode 700, unless root makes them of a
project that someone else can reach. Those are in ``shared/``, below a counterpart of each directory that keeps
others from the project. A copy's own mode cannot do this, because a container may mount it and run as any user.
"""

from __future__ import annotations

import os
import stat
import zlib
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from harness.planning.cache import KINDS, cache_directory
from splitbrain_io.platforms import is_linux

PRIVATE, PASSABLE = 0o700, 0o711
ACL = "system.posix_acl_access"


class Barrier(NamedTuple):
    """Who may pass a directory that not everyone may."""

    user: int
    group: int
    mode: int
    acl: bytes = b""

    @property
    def admits_only_root(self) -> bool:
        return self.user == 0 and not self.mode & stat.S_IXGRP


ONLY_ROOT = Barrier(0, 0, PRIVATE)


def barriers_to(directory: Path) -> list[Barrier]:
    """Return what keeps other users from a directory, the outermost first. Raises OSError."""
    barriers = []
    directory = directory.resolve()
    for path in (*reversed(directory.parents), directory):
        status = path.stat()
        if not status.st_mode & stat.S_IXOTH:
            mode = PRIVATE | status.st_mode & stat.S_IXGRP
            barriers.append(Barrier(status.st_uid, status.st_gid, mode, _acl(path)))
    return barriers


def directory_for(kind: str, barriers: Sequence[Barrier]) -> Path:
    """Create the directory for one kind of copies of a project that has these barriers. Raises OSError."""
    place = cache_directory()
    for name in KINDS:  # earlier releases left them open
        _make(place / name, PRIVATE)
    if is_linux() and os.geteuid() == 0 and not any(barrier.admits_only_root for barrier in barriers):
        _make(place := place / "shared", PASSABLE)
        for barrier in barriers:
            place /= f"{barrier.user}-{barrier.group}-{barrier.mode:o}-{zlib.crc32(barrier.acl):x}"
            place.mkdir(PRIVATE, exist_ok=True)
            os.chown(place, barrier.user, barrier.group, follow_symlinks=False)
            if barrier.acl:
                with suppress(OSError):  # without ACLs, the mode would admit the whole group
                    os.setxattr(place, ACL, barrier.acl)
                    place.chmod(barrier.mode)
            else:
                place.chmod(barrier.mode)
        _make(place / kind, PASSABLE)
    return place / kind


@contextmanager
def copying(project: Path, tree: Path) -> Iterator[None]:
    """Create the directory ``tree`` for the block to fill. If it is shared, close in it what the project closes."""
    tree.mkdir(parents=True, exist_ok=True)
    mode = stat.S_IMODE(tree.stat().st_mode)
    tree.chmod(PRIVATE)
    yield
    if tree.is_relative_to(cache_directory() / "shared"):
        for copy in tree.rglob("*"):
            _close_like(project / copy.relative_to(tree), copy)
        if (original := project.stat().st_mode) & stat.S_IXOTH:  # or else it is a barrier
            mode &= original | PRIVATE
    tree.chmod(mode)


def _close_like(original: Path, copy: Path) -> None:
    """If not everyone may read the original, give the copy its owner, and no permission that it lacks."""
    if copy.is_symlink() or not original.exists():
        return
    status = original.stat()
    needed = stat.S_IROTH | (stat.S_IXOTH if original.is_dir() else 0)
    if status.st_mode & needed != needed:
        mode = stat.S_IMODE(copy.stat().st_mode) & (status.st_mode | PRIVATE)
        os.chown(copy, status.st_uid, status.st_gid)
        if acl := _acl(original):
            try:
                os.setxattr(copy, ACL, acl)
            except OSError:
                mode &= PRIVATE
        copy.chmod(mode)


def _acl(path: Path) -> bytes:
    with suppress(OSError):
        if is_linux():
            return os.getxattr(path, ACL)
    return b""


def _make(directory: Path, mode: int) -> None:
    directory.mkdir(mode, parents=True, exist_ok=True)
    if stat.S_IMODE(directory.stat().st_mode) != mode:
        directory.chmod(mode)
