"""Nothing is left of a harness that was killed, wherever it was: containers, networks, processes, files."""

from __future__ import annotations

import io
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from harness.cli import main as command_line
from tests.harness.live.containers.leftovers import HARNESS, ROOT, TRAP, left, things
from tests.harness.live.engines import held_engine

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
