"""A watchdog process (the reaper) that kills a cluster's processes when the harness exits or crashes.

This standalone script runs in its own session. It reads commands from stdin, a pipe that only the harness holds:

- ``+PID START``: watch a process group. START is the group leader's start time in /proc.
- ``-PID``: stop watching a group.
- ``=MARK``: also watch processes that have this mark (``is_stray``), to catch daemons that left their group.
- ``!COMMAND``: run this command, a JSON list, at the end. It replaces any earlier one.

At EOF it sends SIGKILL to all watched processes, including stopped ones, and then runs the command.
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import zlib
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager, suppress

TYPE_CHECKING = False  # this script starts with every run, so it avoids importing ``typing``
if TYPE_CHECKING:
    from typing import Any

STATE, PARENT, GROUP, START_TIME = 0, 1, 2, 19
"""fields of /proc/PID/stat, counted from 0 after the name"""
ROUNDS = 10
"""how many times to look for processes to kill: a process may start others while it is killed"""
RLIMIT_LOCKS = 10
"""Linux ignores this resource limit, but keeps it for each process and passes it on to children."""
LOCKS_LINE = b"Max file locks"


def read_proc(pid: int | str, name: str) -> bytes:
    """Return a file of /proc/PID. Raises OSError. Scans call this for every process, so it avoids pathlib."""
    with open(f"/proc/{pid}/{name}", "rb", buffering=0) as file:  # noqa: PTH123
        return file.readall()


def stat_of(pid: int) -> list[str]:
    """Return the fields of /proc/PID/stat after the name; none if there is no such process."""
    try:
        return read_proc(pid, "stat").rpartition(b")")[2].decode().split()
    except OSError:
        return []


def _stat(pid: int, field: int) -> str:
    fields = stat_of(pid)
    return fields[field] if fields else ""


def start_time(pid: int) -> str:
    """Return when the process began, in clock ticks since boot; empty if there is no such process."""
    return _stat(pid, START_TIME)


def state(pid: int) -> str:
    """Return the process's state letter (proc(5)): T is stopped, Z a zombie; empty if there is no such process."""
    return _stat(pid, STATE)


def parent_of(pid: int) -> int:
    """Return the process's parent; 0 if there is no such process."""
    return int(_stat(pid, PARENT) or 0)


def all_processes() -> list[int]:
    """Return the pid of every process; none on a system without /proc."""
    try:
        return [int(name) for name in os.listdir("/proc") if name.isdigit()]  # noqa: PTH208
    except OSError:
        return []


def kill_group(leader: int) -> None:
    """Kill a process group, if it still exists. Windows has no groups, so there only the leader is killed."""
    with suppress(OSError):
        os.killpg(leader, signal.SIGKILL) if hasattr(os, "killpg") else os.kill(leader, signal.SIGTERM)


def end_strays(mark: str, network: str = "", among: Callable[[], Iterable[int]] = all_processes) -> set[int]:
    """Kill processes left behind by a dead node, and return their pids.

    These are processes that have the ``mark``, and those in the network namespace ``network`` (as
    named in /proc) that do not descend from this process. ``among`` returns the processes to examine.
    """
    killed: set[int] = set()
    for _ in range(ROUNDS):
        found = [pid for pid in among() if is_stray(pid, mark, network)]
        killed.update(found)
        for pid in found:
            with suppress(OSError):
                os.kill(pid, signal.SIGKILL)
        if not found:
            break
    return killed


def is_stray(pid: int, mark: str, network: str) -> bool:
    """Return whether ``end_strays`` would kill this process."""
    try:
        is_marked = _has_marked_limit(pid, mark) or mark.encode() in read_proc(pid, "environ").split(b"\0")
        if not (is_marked or (network and os.readlink(f"/proc/{pid}/ns/net") == network)):  # noqa: PTH115
            return False
        return state(pid) not in ("", "Z", "X") and (is_marked or not _is_descendant(pid))
    except OSError:  # the process has just exited or belongs to another user
        return False


def marked_limit(mark: str) -> int:
    """Return the soft ``RLIMIT_LOCKS`` that stands for a mark.

    The mark is an entry of the environment too. But a daemon may clear that, or overwrite it with its title.
    """
    encoded = mark.encode()
    return zlib.crc32(encoded) << 31 ^ zlib.adler32(encoded)


def _has_marked_limit(pid: int, mark: str) -> bool:
    with suppress(OSError):  # some sandboxes lack the file
        soft = read_proc(pid, "limits").partition(LOCKS_LINE)[2].split()[:1]
        return soft == [str(marked_limit(mark)).encode()]
    return False


def _is_descendant(pid: int) -> bool:
    while pid > 1:
        if pid == os.getpid():
            return True
        pid = parent_of(pid)
    return False


class Reaper:
    """A handle to the reaper process, which kills the nodes if the harness dies. Call ``close`` when done."""

    def __init__(self) -> None:
        self._process = subprocess.Popen(
            [sys.executable, "-I", "-S", __file__], stdin=subprocess.PIPE, start_new_session=True
        )

    def watch(self, pid: int) -> None:
        self._send(f"+{pid} {start_time(pid)}\n")

    def forget(self, pid: int) -> None:
        self._send(f"-{pid}\n")

    def mark(self, text: str) -> None:
        """Have the reaper kill all processes that have this mark once the harness is gone."""
        self._send(f"={text}\n")

    def run_at_end(self, command: list[str]) -> None:
        """Have the reaper run a command, such as one that removes containers. An empty list cancels that."""
        self._send(f"!{json.dumps(command)}\n")

    def close(self) -> None:
        """Make the reaper kill all remaining watched processes, and wait for it to exit."""
        assert self._process.stdin is not None
        self._process.stdin.close()
        self._process.wait()

    def _send(self, line: str) -> None:
        assert self._process.stdin is not None
        os.write(self._process.stdin.fileno(), line.encode())


@contextmanager
def watched(command: list[str], **options: Any) -> Iterator[subprocess.Popen[bytes]]:
    """Start a command such as a build. Its processes are killed if the block raises, or if this process dies."""
    with closing(Reaper()) as reaper:
        when_watched = ["/bin/sh", "-c", 'read -r _ && exec "$@" </dev/null', "sh", *command]
        process = subprocess.Popen(when_watched, stdin=subprocess.PIPE, bufsize=0, process_group=0, **options)
        assert process.stdin is not None
        try:
            with process.stdin:
                reaper.watch(process.pid)
                process.stdin.write(b"\n")
            process.stdin = None
            yield process
        except BaseException:
            kill_group(process.pid)
            process.wait()
            raise
        reaper.forget(process.pid)


def main() -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # on Windows, Ctrl-C reaches all processes of a console
    watched: dict[int, str] = {}
    marks: set[str] = set()
    command: list[str] = []
    for line in sys.stdin:
        if line[0] == "!":
            command = json.loads(line[1:])
            continue
        if line[0] == "=":
            marks.add(line[1:].rstrip("\n"))
            continue
        pid, _, started = line[1:].strip().partition(" ")
        if line[0] == "+":
            watched[int(pid)] = started
        else:
            watched.pop(int(pid), None)
    for group, started in watched.items():
        # Kill the group unless its leader's pid was reused, which a different start time reveals. If no process has
        # that pid (""), killing is safe: a pid is not reused while its process group still has members.
        if start_time(group) in (started, ""):
            kill_group(group)
    for mark in marks:
        end_strays(mark)
    if command:
        subprocess.run(command, check=False)


if __name__ == "__main__":
    main()
