"""Reads the log of strace: system calls, with the lines at which they began and ended."""

from __future__ import annotations

import ast
import re
from pathlib import Path
from typing import NamedTuple

WHAT = "trace=write,pwrite64,fdatasync,fsync,rename,renameat,renameat2"
COMMAND = ("strace", "-f", "-y", "--seccomp-bpf", "-s", "100000", "-e", WHAT, "-e", "signal=none")


class Call(NamedTuple):
    """A system call. ``begin`` and ``end`` are line numbers of the log, so they order calls in time."""

    task: int
    """the thread; a process's first thread has the process's id"""
    name: str
    arguments: str
    begin: int
    end: int
    done: bool
    """Return whether the call ended without an error."""

    @property
    def data(self) -> bytes:
        """Return the bytes of a write."""
        quoted = re.search(r'"(?:[^"\\]|\\.)*"', self.arguments)
        return ast.literal_eval("b" + quoted[0]) if quoted else b""

    def of(self, path: str) -> bool:
        """Return whether the call's descriptor is a file or directory whose path ends with ``path``."""
        return re.match(rf"\d+<[^>]*{re.escape(path)}>", self.arguments) is not None


def read(path: Path) -> list[Call]:
    """Return all calls, in the order in which they began."""
    open_calls: dict[int, tuple[str, str, int]] = {}
    calls: list[Call] = []
    for at, line in enumerate(path.read_text(errors="surrogateescape").splitlines()):
        task, rest = int(line.split(maxsplit=1)[0]), line.split(maxsplit=1)[1]
        if begun := re.fullmatch(r"(\w+)\((.*) <unfinished \.\.\.>", rest):
            open_calls[task] = (begun[1], begun[2], at)
        elif resumed := re.fullmatch(r"<\.\.\. (\w+) resumed>(.*)\) += (-?\d+).*", rest):
            name, arguments, begin = open_calls.pop(task)
            calls.append(Call(task, name, arguments + resumed[2], begin, at, int(resumed[3]) >= 0))
        elif whole := re.fullmatch(r"(\w+)\((.*)\) += (-?\d+).*", rest):
            calls.append(Call(task, whole[1], whole[2], at, at, int(whole[3]) >= 0))
    for task, (name, arguments, begin) in open_calls.items():
        calls.append(Call(task, name, arguments, begin, 1 << 60, done=False))
    return sorted(calls, key=lambda call: call.begin)
