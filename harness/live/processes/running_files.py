"""Finds the files that a node's processes are running, in /proc.

Those files are not touched, because they may be on a file system that a fault has stalled.
"""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from harness.live.reaper import read_proc

SEPARATORS = re.compile(r"""[\s=:,;&|()<>'"]+""")
"""what surrounds a path inside an argument, as in ``--config=FILE``, a class path or a shell command"""
EXECUTABLE_MAPPING = re.compile(rb"^\S+ ..x. \S+ \S+ \S+ +(/.*)$", re.MULTILINE)


def launched_files(command: Sequence[str], directory: Path | None, variables: Mapping[str, str]) -> set[str]:
    """Return the paths that a command may name, if it starts in ``directory`` with these environment variables."""
    start = Path(directory or "").absolute()
    paths = set(_named(command, str(start)))
    if command and os.sep not in command[0]:
        search = os.pathsep.join(str(start / place) for place in os.get_exec_path(variables))
        paths.update(filter(None, [shutil.which(command[0], path=search)]))
    return paths


def running_files(pid: int) -> set[str]:
    """Return a process's executable, its libraries, and the paths that its command line may name."""
    paths = set()
    with suppress(OSError):  # the process has exited, or belongs to another user
        paths.add(str(Path(f"/proc/{pid}/exe").readlink()))
        paths.update(map(os.fsdecode, EXECUTABLE_MAPPING.findall(read_proc(pid, "maps"))))
        words = os.fsdecode(read_proc(pid, "cmdline")).split("\0")
        paths.update(_named(words, str(Path(f"/proc/{pid}/cwd").readlink())))
    return paths


def _named(command: Sequence[str], directory: str) -> Iterator[str]:
    """Yield each word and each part of a word as a path. A program without a slash is not in ``directory``."""
    for word in command if command and os.sep in command[0] else command[1:]:
        for name in filter(None, {word, *SEPARATORS.split(word)}):
            yield os.path.join(directory, name)  # noqa: PTH118 (faster)
