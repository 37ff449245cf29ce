"""Kills a harness, and finds what it left behind."""

from __future__ import annotations

import tempfile
import time
from pathlib import Path
from typing import Any

from harness.cli import main as command_line
from harness.live.containers.engine import LABEL
from harness.live.leftovers import SCRATCH

ROOT = Path(__file__).parents[4]
HARNESS = """
from pathlib import Path
from harness.running.run import execute
from harness.planning.spec import RunSpec
from nemeses.fault import Fault
from nemeses.schedule import Schedule

faults = [
    Fault(start_ms=200, stop_ms=800, family="partition", shape="isolated-leader", target="leader", parameters={}),
    Fault(start_ms=200, stop_ms=800, family="link", shape="loss", target="all", parameters={"loss_ppm": 100_000}),
    Fault(start_ms=400, stop_ms=700, family="pause", shape="all", target="all", parameters={}),
    Fault(start_ms=900, stop_ms=1000, family="kill", shape="one", target="one", parameters={}),
]
spec = RunSpec(env="docker", nodes=3, time_limit=1, quiet=0.1, rate=50, options={"base_image": sys.argv[2]})
execute(spec, Path(sys.argv[1]), schedule=Schedule(faults=faults))
"""
TRAP = """
import functools, importlib, os, signal, sys
module, _, name = sys.argv[3].partition(":")
count = int(sys.argv[4])
owner = importlib.import_module(module)
*way, name = name.split(".")
for step in way:
    owner = getattr(owner, step)
real = getattr(owner, name)

@functools.wraps(real)
def trapped(*arguments, **named):
    global count
    count -= 1
    if not count:
        os.kill(os.getpid(), signal.SIGKILL)
    return real(*arguments, **named)

setattr(owner, name, trapped)
"""
"""kills the harness at a given call of a function: always at the same place, however slow the machine is"""


def things(engine: Any, pid: int) -> set[str]:
    """Return what the harness with that process id has here: containers, networks, processes, temporary folders."""
    found = [*engine.containers.list(all=True, ignore_removed=True), *engine.networks.list()]
    mine = {f"{type(t).__name__} {t.name}" for t in found if _labels(t).get(LABEL, "").startswith(f"{pid}:")}
    folders = Path(tempfile.gettempdir()).glob(f"{SCRATCH}{pid}-*")
    return mine | {str(folder) for folder in folders} | {f"process {p}" for p in processes(pid)}


def _labels(thing: Any) -> dict[str, str]:
    return getattr(thing, "labels", None) or thing.attrs.get("Labels") or {}


def processes(session: int) -> list[int]:
    """Return the processes of a session that the harness started, except nodes in containers."""
    found = []
    for entry in Path("/proc").iterdir():
        if entry.name.isdecimal() and int(entry.name) != session:
            try:
                fields = (entry / "stat").read_text().rpartition(")")[2].split()
            except OSError:
                continue
            if int(fields[3]) == session and fields[0] != "Z":
                found.append(int(entry.name))
    return found


def left(engine: Any, pid: int) -> set[str]:
    """Return what is still there after a minute of sweeping.

    The engine may still be making what the dead harness asked for, and a shell takes a moment to see the end of its
    input.
    """
    for turn in range(1, 1600):
        if not things(engine, pid):
            break
        time.sleep(0.05)
        if turn % 40 == 0:
            assert command_line(["cluster", "sweep"]) == 0
    return things(engine, pid)
