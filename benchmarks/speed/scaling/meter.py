"""Runs a command, and prints its exit code, CPU time and peak memory as JSON.

    python -m benchmarks.speed.scaling.meter CPU_SECONDS DIRECTORY COMMAND...

This is a process of its own, because a child's peak memory begins at that of its parent.
"""

import json
import os
import resource
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

from benchmarks.orphans import adopt_orphans

OUTPUT = "output.txt"
WALL_PER_CPU_SECOND = 10
"""A command that only waits is stopped too, but a busy machine should not stop one that works."""


def end_descendants() -> None:
    """Kill and collect every process that the command has left behind."""
    children = Path(f"/proc/self/task/{os.getpid()}/children")
    while pids := [int(pid) for pid in children.read_text().split()]:
        for pid in pids:
            os.kill(pid, signal.SIGKILL)
            os.waitpid(pid, 0)


def main() -> None:
    limit_s, directory, command = int(sys.argv[1]), Path(sys.argv[2]), sys.argv[3:]
    adopt_orphans()
    resource.setrlimit(resource.RLIMIT_CPU, (limit_s, limit_s))
    code = -signal.SIGKILL
    try:
        with (directory / OUTPUT).open("w") as output, suppress(subprocess.TimeoutExpired):
            code = subprocess.call(
                command,
                cwd=directory,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                timeout=limit_s * WALL_PER_CPU_SECOND,
            )
    finally:
        end_descendants()
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    print(json.dumps([code, usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024]))


if __name__ == "__main__":
    main()
