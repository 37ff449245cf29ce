"""A node starts again only when its old processes are gone."""

from __future__ import annotations

from pathlib import Path

import pytest

from harness.live.cluster import LiveCluster
from harness.live.reaper import state
from tests.harness.live.clusters import ECHO, live, script

WITH_CHILD = """
import os, pathlib, subprocess
pid_file = pathlib.Path(os.environ["SPLITBRAIN_DATA"], "pid")
if pid_file.exists() and pathlib.Path("/proc", pid_file.read_text()).exists():
    raise SystemExit("the process in the pid file exists")
pid_file.write_text(str(subprocess.Popen(["sleep", "600"], start_new_session=DETACHED).pid))
"""


@pytest.mark.nightly
@pytest.mark.parametrize("detached", [False, True])
def test_the_children_of_a_killed_node_are_reaped(tmp_path: Path, detached: bool) -> None:
    async def main(cluster: LiveCluster) -> None:
        for _ in range(3):
            child = (cluster.folders["n0"] / "data" / "pid").read_text()
            await cluster.kill("n0")
            assert not state(int(child))
            await cluster.start("n0")
            assert cluster.serving("n0")

    program = script(tmp_path, WITH_CHILD.replace("DETACHED", str(detached)) + ECHO)
    live(main, tmp_path / "run", bin=program, workload="echo", nodes=1)
