"""Nothing is left of a harness that was killed, wherever it was: containers, networks, processes, files."""

from __future__ import annotations

import io
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from harness.cli import main as command_line
from harness.live.containers.engine import LABEL
from harness.live.leftovers import SCRATCH
from tests.harness.live.engines import held_engine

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

BUILD = "harness.live.containers.image:vendor"
MIDDLE = "harness.live.faults.firewall:Firewall.release"
LATER = [
    (BUILD, 1),
    ("harness.live.containers.environment:Containers.create", 2),
    ("harness.live.containers.container:ContainerRunner._start_container", 3),
    ("harness.live.containers.node:GatedSlot.find", 2),
    ("harness.live.faults.firewall:Firewall.cut", 1),
    ("harness.live.containers.container:ContainerRunner.pause", 2),
    ("harness.live.containers.container:ContainerRunner._collect", 2),
    ("harness.live.containers.environment:Containers.close", 1),
    ("harness.report:run_report", 1),
]
POINTS = [(MIDDLE, 1), *(pytest.param(*point, marks=pytest.mark.nightly) for point in LATER)]


@pytest.fixture(scope="module")
def engine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    with held_engine(tmp_path_factory) as client:
        yield client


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


@pytest.mark.nightly
@pytest.mark.parametrize(("point", "count"), POINTS)
@pytest.mark.needs("docker")
def test_a_killed_harness_leaves_nothing_once_swept(
    engine: Any, tmp_path: Path, point: str, count: int, capsys: pytest.CaptureFixture[str]
) -> None:
    base = "splitbrain-base"
    if point == BUILD:  # an image of the same content, for which no node's image was built
        base = f"splitbrain-test-sweep:{os.getpid()}"
        engine.images.build(
            fileobj=_dockerfile(f"FROM splitbrain-base\nLABEL x={os.getpid()}{time.time_ns()}\n"),
            tag=base,
            rm=True,
        )
    try:
        harness = subprocess.Popen(
            [sys.executable, "-c", TRAP + HARNESS, str(tmp_path / "run"), base, point, str(count)],
            cwd=ROOT,
            stderr=subprocess.PIPE,
            start_new_session=True,
        )
        _, said = harness.communicate(timeout=120)
        assert harness.returncode == -signal.SIGKILL, said.decode()[-1000:]
        if point == MIDDLE:  # in the middle of faults there is something to sweep
            assert {thing.split()[0] for thing in things(engine, harness.pid)} >= {"Container", "Network"}
        assert command_line(["cluster", "sweep"]) == 0
        assert capsys.readouterr().out.startswith("removed: ")
        assert left(engine, harness.pid) == set()
    finally:
        if base != "splitbrain-base":
            engine.images.remove(base, force=True)


def _dockerfile(text: str) -> Any:
    return io.BytesIO(text.encode())
