"""Bounds the cache of exported commits, builds and copies of working trees.

An entry is a directory, and the files beside it that have its name and a suffix. A process that uses an entry has
a shared lock on ``NAME.used``, whose time is that of the last use. The kernel releases the lock, even after SIGKILL.
"""

from __future__ import annotations

import os
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
lazy import fcntl

from splitbrain_io.platforms import is_linux

KINDS = ("builds", "copies", "versions")
KEPT = 10
"""how many entries of each kind are kept, besides older ones that are in use"""
DAY_S = 86_400
UNUSED_S = 30 * DAY_S
"""an entry is removed after this long without a use"""
USED = ".used"

_held: dict[Path, ExitStack] = {}


def cache_directory() -> Path:
    """Return the directory that keeps exported commits and builds."""
    return Path(os.environ.get("XDG_CACHE_HOME") or Path("~/.cache").expanduser()).resolve() / "splitbrain"


def use(entry: Path) -> None:
    """Keep an entry, which need not exist yet, until this process ends. Other paths are ignored."""
    if entry not in _held:
        _held[entry] = hold(entry)


def hold(entry: Path) -> ExitStack:
    """Keep an entry until the result is closed. Other paths are ignored."""
    holding = ExitStack()
    if is_linux() and entry.parent.name in KINDS and entry.is_relative_to(cache_directory()):
        with suppress(OSError):  # nothing is removed from a cache that is read-only, or has no locks
            entry.parent.mkdir(parents=True, exist_ok=True)
            with _alone(entry.parent):
                used = os.open(entry.with_suffix(USED), os.O_RDWR | os.O_CREAT, 0o666)
                holding.callback(os.close, used)
                fcntl.flock(used, fcntl.LOCK_SH)
                os.utime(used)
    return holding


def make_room(entry: Path, before_removal: Callable[[Path], None] = lambda _: None) -> None:
    """Remove the old entries beside a new one, unless they are in use."""
    if not is_linux():
        return
    kind = entry.parent
    # The slow deletion follows when the lock has been released.
    with suppress(OSError), _trash(kind) as trash, _alone(kind):
        for old in _old_entries(kind):
            with suppress(OSError):  # it is in use, or belongs to another user
                _require_unused(old)
                before_removal(old)
                for path in [old, *kind.glob(f"{old.name}.*")]:
                    with suppress(FileNotFoundError):
                        path.rename(Path(trash, path.name))


def _trash(kind: Path) -> tempfile.TemporaryDirectory[str]:
    """Return a directory whose removal copes with read-only directories. After a kill, it is an old entry."""
    return tempfile.TemporaryDirectory(prefix=".", dir=kind, ignore_cleanup_errors=True)


def _old_entries(kind: Path) -> list[Path]:
    now = time.time()
    idle_s = {used.with_suffix(""): now - used.stat().st_mtime for used in kind.glob(f"*{USED}")}
    old = [
        entry
        for position, entry in enumerate(sorted(idle_s, key=idle_s.__getitem__))
        if position >= KEPT or idle_s[entry] > UNUSED_S
    ]
    # Earlier releases and unfinished exports have no lock, so only their age shows that they are not in use.
    for path in kind.iterdir():
        with suppress(FileNotFoundError):
            if path.with_suffix("") not in idle_s and now - path.lstat().st_mtime > DAY_S and path.is_dir():
                old.append(path.with_suffix(""))
    return old


def _require_unused(entry: Path) -> None:
    """Raise BlockingIOError if a process holds the entry."""
    with suppress(FileNotFoundError), entry.with_suffix(USED).open("r+b") as used:
        fcntl.flock(used, fcntl.LOCK_EX | fcntl.LOCK_NB)


@contextmanager
def _alone(kind: Path) -> Iterator[None]:
    """Keep other processes from beginning to use, and from removing, the entries of one kind."""
    with kind.with_suffix(".lock").open("ab") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield
