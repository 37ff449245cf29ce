"""What works on macOS and Windows, as far as they can be emulated, and what is refused there."""

import json
import os
import shutil
import socket
import subprocess
import sys
from pathlib import Path
from unittest.mock import Mock

import pytest

from harness.live import leftovers
from harness.live.remote.container import ExecChannel
from tests.harness.live.engines import held_engine

HERE = Path(__file__).parent
COMMANDS = """
import contextlib, io, json, sys
import harness.live.compose.environment
from harness.cli import main

results = []
for command in sys.argv[1:]:
    with contextlib.redirect_stderr(io.StringIO()) as errors:
        results.append([main(command.split()), errors.getvalue()])
print(json.dumps(results))
"""
SERVED = """
from pathlib import Path
from harness.serving.files import opened

store = Path("store")
assert opened(store, next(store.glob("*/*/report.html"))).read()
assert opened(store, Path("checks.py")) is None
"""
CHECKS = """
from urllib.request import urlopen

def get(stack, n):
    urlopen(f"http://{stack['front'].address(8000)}/", timeout=1).read()

def migrated(stack, calls):
    assert "migrated" in stack["store"].exec("cat", "/data/schema")

drivers, eventually = [get], [migrated]
"""


def python_on(platform, directory, *arguments):
    environment = {"EMULATED_PLATFORM": platform, "PYTHONPATH": str(HERE / "emulation")}
    return subprocess.run(
        [sys.executable, *arguments],
        cwd=directory,
        env={**os.environ, **environment, "SPLITBRAIN_STORE": "store"},
        capture_output=True,
        text=True,
        check=False,
    )


def check_commands(platform, directory, codes):
    """Run the commands in one process, and compare their exit codes. A refusal must be one line."""
    done = python_on(platform, directory, "-c", COMMANDS, *codes)
    assert done.returncode == 0, done.stderr
    for command, (code, errors) in zip(codes, json.loads(done.stdout.splitlines()[-1]), strict=True):
        assert code == codes[command], (command, errors, done.stdout)
        assert code != 254 or (errors.count("\n"), "Linux" in errors) == (1, True)


@pytest.mark.parametrize("platform", ["windows", pytest.param("macos", marks=pytest.mark.nightly)])
def test_simulation_works_and_real_clusters_are_refused(platform, tmp_path):
    works = [
        "--help",
        "test --nodes 1 --time-limit 1 --rate 50 --seed 1",
        "report latest",
        "check store/latest",
    ]
    refused = ["test --env process", "test --env docker", "test --system etcd", "cluster up", "fleet up"]
    check_commands(platform, tmp_path, dict.fromkeys(works, 0) | dict.fromkeys(refused, 254))


@pytest.mark.nightly
@pytest.mark.parametrize("platform", ["windows", "macos"])
def test_workers_hunt_and_shrink(platform, tmp_path):
    failing = "--nodes 3 --time-limit 2 --rate 40 --bug acknowledges-before-sync --nemesis power-loss:all"
    codes = {
        "hunt --runs 2 --short-runs 4 --jobs 2 --nodes 3 --time-limit 1 --seed 1": 2,  # too few runs
        f"test {failing} --seed 1": 1,
        "replay latest": 1,
        "shrink latest --jobs 2": 0,
        "export latest --issue": 0,
        "init --protocol": 0,
    }
    check_commands(platform, tmp_path, codes)
    (tmp_path / "checks.py").touch()
    assert python_on(platform, tmp_path, "-c", SERVED).stderr == ""
    assert python_on(platform, tmp_path, "-m", "nodes", "raft", "--data", "data").returncode == 254


@pytest.mark.nightly
@pytest.mark.needs("compose", "apt")
@pytest.mark.parametrize("platform", ["windows", "macos"])
def test_a_compose_stack(platform, tmp_path, tmp_path_factory):
    shutil.copytree(HERE.parent / "harness/live/compose/stack", tmp_path / "stack")
    (tmp_path / "checks.py").write_text(CHECKS)
    command = "test --system stack/compose.yaml --checks checks.py --nemesis kill --time-limit 6 --seed 1"
    with held_engine(tmp_path_factory):
        check_commands(platform, tmp_path, {command: 0})


def test_linux_does_not_remove_the_containers_of_a_harness_without_proc(monkeypatch):
    with monkeypatch.context() as windows:
        windows.setattr(leftovers, "start_time", lambda _: "")
        owner = leftovers.owner()
    assert not leftovers.gone(owner, None, leftovers.namespace())
    assert leftovers.gone(f"{os.getpid()}:0", None, leftovers.namespace())


def test_commands_in_a_container_work_over_a_pipe_that_cannot_be_polled():
    here, engine = socket.socketpair()
    with here, engine:
        pipe = Mock(send=here.send, recv_into=here.recv_into, settimeout=here.settimeout)
        container = Mock()
        container.client.api.exec_create.return_value = {"Id": "1"}
        container.client.api.exec_start.return_value = Mock(_sock=pipe)
        channel = ExecChannel(container, "true", "", errors=False)
        engine.sendall(b"\1\0\0\0\0\0\0\2ok")
        assert (engine.recv(9), channel.recv(4)) == (b"\n", b"ok")
        channel.settimeout(0.001)
        with pytest.raises(TimeoutError):
            channel.recv(4)


@pytest.mark.nightly
@pytest.mark.parametrize("platform", ["windows", "macos"])
def test_clients_use_a_board_that_runs_on_linux(platform, call):
    assert call("fleet", "up").code == 0
    try:
        works = ["add a", "list", "cancel a", "retry a", "note key value", "status"]
        check_commands(platform, Path.cwd(), {f"fleet {words}": 0 for words in works} | {"fleet down": 254})
    finally:
        call("fleet", "down", "--yes")
