"""A sweep removes only runs from a host's folder. The host's scripts run in a local shell."""

import socket
import subprocess
from pathlib import Path
from unittest.mock import Mock

import msgspec
import pytest

from harness.live.hosts.host import Lease, Machine
from harness.live.remote.hosts_file import Host
from harness.live.remote.port import Done, RemoteError

OF_0_9 = msgspec.json.encode({"machine": socket.gethostname(), "pid": 1 << 23, "start": "7", "run": "/a"})


class Shell:
    name = "a"

    def run(self, script, **_):
        done = subprocess.run(
            ["sh", "-c", script], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False
        )
        return Done(done.returncode, done.stdout)


@pytest.fixture
def machine(tmp_path):
    return Machine(Host(name="a", host="127.0.0.1", folder=str(tmp_path)), Shell(), as_root=Mock())


def write(directory, files):
    for name, content in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_bytes(content)


@pytest.mark.parametrize("force", [False, True])
def test_directories_of_the_user_stay(machine, tmp_path, force):
    files = {"run-2026-results/a": b"", "run-1-2/lease": b"rent", "run-saved/lease": OF_0_9, "run/a": b""}
    write(tmp_path, files)
    assert machine.sweep(force=force) == 0
    with pytest.raises(RemoteError, match="another `folder`"):
        machine.hold(Lease.own(Path("x")))
    assert {str(path.relative_to(tmp_path)) for path in tmp_path.glob("*/*")} == set(files)


def test_what_an_earlier_release_left_is_removed(machine, tmp_path):
    write(tmp_path, {"run/lease": OF_0_9, "run/n0/data/wal": b"", f"run-{1 << 23}-7/lease": OF_0_9})
    assert machine.sweep() == 2
    machine.hold(Lease.own(Path("x")))
    assert machine.sweep() == 0
    machine.leave()
    assert not list(tmp_path.iterdir())
