"""Keeps other users out of a store, and lets nodes that run as another user reach their directories.

A store has mode 700. Only root can start a node as another user, and a program may change its user by itself. So
while root runs third-party nodes as local processes, the directories that lead to the nodes have mode 711, and
everything beside that way is closed. A default ACL also closes what is created there meanwhile.
"""

from __future__ import annotations

import os
import stat
import struct
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
lazy import fcntl

from harness.storage.marker import marked_root
from splitbrain_io.platforms import is_linux
from splitbrain_io.stored_files import MARKER

PRIVATE, PASSABLE = 0o700, 0o711
DEFAULT_ACL = "system.posix_acl_default"
OWNER_ONLY = struct.pack("<I" + "HHi" * 3, 2, 0x01, 0o7, -1, 0x04, 0, -1, 0x20, 0, -1)
"""``u::rwx,g::---,o::---`` as the kernel takes it: a version, and then the tag, permissions and id of each entry"""


def make_private(root: Path) -> None:
    """Close a store to other users, unless a run needs its way. Raises OSError."""
    mode = stat.S_IMODE(root.stat().st_mode)
    if mode == PASSABLE and is_linux() and (root / MARKER).is_file():
        with suppress(BlockingIOError), _locked(root / MARKER, fcntl.LOCK_EX | fcntl.LOCK_NB):
            root.chmod(PRIVATE)
    elif mode & ~PRIVATE:
        root.chmod(PRIVATE)


@contextmanager
def reachable(run: Path, nodes: Iterable[str], *, may_change_user: bool) -> Iterator[None]:
    """Let a real cluster's nodes use their directories in ``run`` during the block."""
    root = marked_root(run) if is_linux() else None
    if root is None:
        yield
        return
    run = run.resolve()
    _stop_inheriting(run)  # a container may run as any user, and needs the usual modes
    if not may_change_user or os.geteuid() != 0:
        yield
        return
    try:
        with _locked(root / MARKER, fcntl.LOCK_SH):  # the last run that ends closes the store
            for node in nodes:
                _prepare_node(run / "nodes" / node)
            with _locked(root, fcntl.LOCK_EX):  # or one run could close the way that another is opening
                _open_way(root, run)
            yield
    finally:
        with suppress(OSError):
            run.chmod(PRIVATE)
        with suppress(OSError):
            make_private(root)


def _prepare_node(directory: Path) -> None:
    """Create a node's directories so that nobody else can list them, and its log so that nobody else can read it."""
    for path in (directory.parent, directory, directory / "data"):
        path.mkdir(PASSABLE, exist_ok=True)
        path.chmod(PASSABLE)
    (directory / "stderr.log").touch(0o600)


def _open_way(root: Path, run: Path) -> None:
    for directory in (run, *(parent for parent in run.parents if parent.is_relative_to(root))):
        with suppress(OSError):  # some file systems have no ACLs
            os.setxattr(directory, DEFAULT_ACL, OWNER_ONLY)
        for entry in directory.iterdir():
            with suppress(FileNotFoundError):
                _close(entry)
        directory.chmod(PASSABLE)


def _close(path: Path) -> None:
    """Take all permissions from the group and others, unless this is a link or the way of a run."""
    mode = path.lstat().st_mode
    if mode & 0o077 and not stat.S_ISLNK(mode) and mode != stat.S_IFDIR | PASSABLE:
        path.chmod(mode & PRIVATE)


def _stop_inheriting(directory: Path) -> None:
    with suppress(OSError):
        if os.getxattr(directory, DEFAULT_ACL) == OWNER_ONLY:
            os.removexattr(directory, DEFAULT_ACL)


@contextmanager
def _locked(path: Path, operation: int) -> Iterator[None]:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, operation)
        yield
    finally:
        fcntl.flock(descriptor, fcntl.LOCK_UN)  # a forked child may share the descriptor
        os.close(descriptor)
