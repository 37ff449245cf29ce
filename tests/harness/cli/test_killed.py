"""Workers and builds end when the process that started them is killed."""

import signal
import subprocess
import sys

import pytest

from tests.harness.live.processes.exits import all_gone

SPIN = "import os; print(os.getpid(), flush=True)\nwhile True: pass"
PROGRAMS = {
    "spawned worker": f"""
from harness.executing.worker_pool import Processes
Processes().call(exec, {SPIN!r})
""",
    "forked worker": f"""
from harness.executing.worker_pool import Processes, warm_server
Processes(warm_server()).call(exec, {SPIN!r})
""",
    "build": """
import os
from pathlib import Path
from harness.gating.versions.builds import Builder
Builder(Path.cwd(), f"sleep 60 & echo $$ $! > /proc/{os.getpid()}/fd/1; wait", str).build("the base", {})
""",
}


@pytest.mark.parametrize(
    ("name", "ending"), [*((name, signal.SIGKILL) for name in PROGRAMS), ("build", signal.SIGTERM)]
)
def test_nothing_outlives_its_command(name, ending, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    with subprocess.Popen(
        [sys.executable, "-c", PROGRAMS[name]], cwd=tmp_path, stdout=subprocess.PIPE
    ) as parent:
        pids = [int(word) for word in parent.stdout.readline().split()]
        parent.send_signal(ending)
    assert pids
    assert all_gone(pids)
