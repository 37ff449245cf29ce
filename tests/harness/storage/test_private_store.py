"""A store is closed to other users, and takes over nothing that is not Splitbrain's."""

import errno
import os
import stat
import subprocess
import tempfile
from pathlib import Path

import pytest

from harness.errors import UsageError
from harness.storage.privacy import reachable
from harness.storage.store import Store, create_root
from splitbrain_io.stored_files import MARKER
from tests.command_line import refused

BRIEF = ("test", "--nodes=1", "--time-limit=0.3", "--rate=20")
RUN = "20260101T000000Z-1"
CLIENT = """\
import sys
from splitbrain.adapters import HttpClient, without_root, write_config

port, requests = 8080, {"echo"}

def command(place):
    page = write_config(place, "page", "null")
    server = ["python3", "-m", "http.server", "--bind", place.address, "--directory", page.parent, port]
    return without_root(place, ["env", "PATH=/usr/bin", *server])

class Client(HttpClient):
    def invoke(self, op):
        assert self.get("/page") is None
        return op["echo"]
"""


def write(directory, *names):
    for name in names:
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text("mine\n")


def mode(path):
    return stat.S_IMODE(path.stat().st_mode)


def can_read(path):
    """Return whether the user nobody can read a file or list a directory."""
    command = ["ls" if path.is_dir() else "cat", path]
    done = subprocess.run(command, user=65534, group=65534, extra_groups=[], capture_output=True, check=False)
    return done.returncode == 0


@pytest.fixture
def public():
    """A directory that every user can read."""
    with tempfile.TemporaryDirectory() as name:
        Path(name).chmod(0o755)
        yield Path(name)


@pytest.mark.needs("git")
@pytest.mark.parametrize("exists", [False, True])
def test_a_new_store_is_private_marked_and_ignored(call, exists):
    subprocess.run(["git", "init", "-q"], check=True)
    if exists:
        Path("store").mkdir(0o755)
    assert call(*BRIEF).code == 0
    assert mode(Path("store")) == 0o700
    assert Path("store", MARKER).is_file()
    assert subprocess.check_output(["git", "status", "--porcelain"]) == b""


@pytest.mark.parametrize(
    "name",
    [
        "db.go",
        "latest",
        "known/hosts.txt",
        "clusters/eu.yaml",
        "a/b/c/d.txt",
        f"a/b/c/{RUN}/run.yaml",
        f"a/{MARKER}",
    ],
)
def test_a_directory_with_other_content_is_rejected_and_left_alone(call, name):
    write(Path("store"), name)
    before = (mode(Path("store")), sorted(Path("store").rglob("*")))
    refused(call(*BRIEF), "--store", name.partition("/")[0])
    assert (mode(Path("store")), sorted(Path("store").rglob("*"))) == before
    assert Path("store", name).read_text() == "mine\n"


@pytest.mark.parametrize(
    "names",
    [
        ["known/raft/linearizable-stale/known.json"],
        [f"raft/{RUN}/run.yaml", "raft/trend.jsonl", "node-data.json", "crash-20260101T000000Z-7.txt"],
        [f"gate/0123abc/{RUN}/gate.json", "node-data.tar"],
        ["clusters/default/nodes/n0/stderr.log", "advised-raft-3.yaml", f"doctor/kv/{RUN}/run.yaml"],
        [".gitkeep"],
    ],
)
def test_a_store_without_a_marker_is_recognized_and_closed(tmp_path, names):
    write(tmp_path, *names)
    tmp_path.chmod(0o755)
    Store(tmp_path).new("raft", 1)
    assert mode(tmp_path) == 0o700
    assert {(tmp_path / name).read_text() for name in names} == {"mine\n"}


def test_notes_are_tolerated_only_in_a_directory_that_a_release_has_created(tmp_path):
    write(tmp_path, f"raft/{RUN}/run.yaml", "notes.txt")
    (tmp_path / "latest").symlink_to(f"raft/{RUN}")
    with pytest.raises(UsageError, match="notes"):
        create_root(tmp_path)
    assert Store(tmp_path).find("latest").name == RUN
    (tmp_path / ".gitignore").write_text("*\n")
    assert Store(tmp_path).new("raft", 2) == (tmp_path / "latest").resolve()


def test_a_directory_that_cannot_be_made_private_is_rejected(call, monkeypatch):
    def chmod(*_):
        raise PermissionError(errno.EPERM, "Operation not permitted")

    Path("store").mkdir()
    Path("store").chmod(0o777)
    monkeypatch.setattr(Path, "chmod", chmod)  # as if it were another user's
    refused(call(*BRIEF), "private", "--store")
    assert not list(Path("store").iterdir())


def test_files_of_the_user_in_a_store_are_not_replaced(tmp_path):
    create_root(tmp_path)
    write(tmp_path, "latest", ".gitignore", "notes.txt")
    (tmp_path / "raft").mkdir()
    (tmp_path / "raft/latest").symlink_to("../notes.txt")
    Store(tmp_path).new("raft", 1)
    assert {(tmp_path / name).read_text() for name in ("latest", ".gitignore", "raft/latest")} == {"mine\n"}


@pytest.mark.needs("root")
def test_other_users_reach_only_the_data_of_running_nodes(public):
    store = Store(public / "store")
    earlier, campaign = store.new("kv", 1), store.new("kv", 2)
    first, second = campaign / "runs/1", campaign / "runs/2"
    write(earlier, "history.jsonl")
    write(campaign, "campaign.json", "runs/1/history.jsonl")
    with reachable(first, ["n0"], may_change_user=True):
        write(campaign, "summary.md", "runs/2/run.yaml")
        with reachable(second, ["n0"], may_change_user=True):
            write(second, "nodes/n0/data/config", "nodes/n0/stderr.log", "clients.log")
            write(first, "nodes/n0/data/config")
            create_root(store.root)
            readable = set(filter(can_read, (store.root, *store.root.rglob("*"))))
            assert readable == {run / "nodes/n0/data/config" for run in (first, second)}
        assert can_read(first / "nodes/n0/data/config")
        assert not can_read(second / "nodes/n0/data/config")
    assert mode(store.root) == 0o700


@pytest.mark.needs("root")
def test_a_later_cluster_gets_the_usual_modes_for_its_containers(public):
    store = Store(public / "store")
    with reachable(store.new("kv", 1), ["n0"], may_change_user=True):
        run = store.new("kv", 2)
        with reachable(run, ["n0"], may_change_user=False):
            write(run, "nodes/n0/data/config")
            assert not can_read(run / "nodes/n0/data/config")
    write(public, "config")
    assert mode(run / "nodes/n0/data/config") == mode(public / "config")


@pytest.mark.needs("root")
def test_a_node_of_another_user_starts_and_restarts_in_a_private_store(call, public):
    (public / "client.py").write_text(CLIENT)
    flags = ("--workload=echo", "--nemesis=kill", "--interval=0.5", "--time-limit=1", "--recovery-s=3")
    called = call(*BRIEF, f"--system={public}/client.py", f"--store={public}/store", *flags)
    assert called.code == 0, called
    assert (public / "store/latest/nodes/n0/data").stat().st_uid != os.getuid()
    assert not any(map(can_read, (public / "store", *(public / "store").rglob("*"))))
