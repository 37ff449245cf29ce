"""Compiles clock_shim.c, and puts the library where a node can load it."""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from contextlib import ExitStack, suppress
from functools import cache
from pathlib import Path

from harness.errors import UsageError

NAME = "libsplitbrain-clock.so"
SOURCE = Path(__file__).with_suffix(".c")
FLAGS = ("-shared", "-fPIC", "-nostdlib", "-s", "-U_FORTIFY_SOURCE", "-fno-stack-protector", "-Wl,-z,lazy")
"""The library is linked with no C library, so that it also works with that of a container."""
LIBDL = (("-Wl,--no-as-needed", "-l:libdl.so.2"), ())
"""The flags to try in turn. Before glibc 2.34, a program has ``dlsym`` only if libdl is loaded; musl lacks that."""
SEPARATORS = frozenset(": ")
"""``LD_PRELOAD`` cannot name a path that has one of these"""
OTHER_PLACES = ("/var/tmp", "/dev/shm")  # noqa: S108  it gets a private directory there


def compiled() -> bytes:
    """Return the compiled library, or b"" if this machine cannot compile it."""
    compiler = shutil.which("cc")
    return _compiled_by(compiler) if compiler else b""


@cache
def _compiled_by(compiler: str) -> bytes:
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, NAME)
        for libdl in LIBDL:
            with suppress(OSError, subprocess.CalledProcessError):
                subprocess.run(
                    [compiler, *FLAGS, "-o", path, SOURCE, *libdl], capture_output=True, check=True
                )
                return path.read_bytes()
    return b""


def install(folder: Path, cleanup: ExitStack) -> Path:
    """Write the library into ``folder``, or else into a temporary directory that ``cleanup`` removes.

    Returns its path. Raises UsageError if no place allows it to be loaded.
    """
    if _can_load_from(folder):
        return _written(folder)
    places = (tempfile.gettempdir(), *OTHER_PLACES)
    for place in places:
        with suppress(OSError):
            if _can_load_from(Path(place)):
                made = cleanup.enter_context(
                    tempfile.TemporaryDirectory(prefix="splitbrain-clock-", dir=place)
                )
                Path(made).chmod(0o755)  # the node may run as another user
                return _written(Path(made))
    raise UsageError(
        f"clock faults: cannot load a library from {folder} or {', '.join(places)}; set TMPDIR to a directory that "
        "is not mounted `noexec`, and has no colon or space in its path"
    )


def _can_load_from(folder: Path) -> bool:
    return SEPARATORS.isdisjoint(str(folder)) and not os.statvfs(folder).f_flag & os.ST_NOEXEC


def _written(folder: Path) -> Path:
    path = folder / NAME
    path.write_bytes(compiled())
    path.chmod(0o755)
    return path
