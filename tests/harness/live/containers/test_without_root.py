"""What a user who is not root meets: files that an image takes over, and containers that cannot connect back."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path
from unittest.mock import Mock

import pytest

import splitbrain
from harness.errors import UsageError
from harness.live.containers import engine, environment, gateway
from harness.live.leftovers import run_scratch
from harness.planning.spec import RunSpec
from nemeses.port import Damage
from tests.harness.live.clusters import run
from tests.harness.live.engines import held_engine

USER = 4242
TAKES_OVER = """
import socket
image, port, requests = "splitbrain-base", 8080, {"echo"}
def command(place):
    script = 'cd "$0"; echo 1234 >file; chown -R 999 .; chmod 700 .; exec python3 -m http.server 8080'
    return ["sh", "-c", script, place.folder]
class Client:
    def open(self, host, port): socket.create_connection((host, port), 2).close()
    def invoke(self, op): return op["echo"]
    def close(self): pass
"""


@pytest.fixture
def client(tmp_path_factory):
    with held_engine(tmp_path_factory) as found:
        yield found


def test_a_scratch_directory_that_cannot_be_emptied_is_no_error(monkeypatch):
    monkeypatch.setattr(tempfile.TemporaryDirectory, "_rmtree", Mock(side_effect=PermissionError))
    with run_scratch() as name:
        Path(name, "ours").touch()
    assert not Path(name).exists()


@pytest.mark.needs("root")
@pytest.mark.parametrize(
    ("run_owner", "data_owner", "returned"), [(USER, 999, True), (USER, USER, False), (7, 999, False)]
)
def test_a_sweep_returns_taken_files_of_this_user_only(
    tmp_path, monkeypatch, run_owner, data_owner, returned
):
    (tmp_path / "data").mkdir()
    os.chown(tmp_path, run_owner, -1)
    os.chown(tmp_path / "data", data_owner, -1)
    for name in ("geteuid", "getuid", "getgid"):
        monkeypatch.setattr(os, name, lambda: USER)
    monkeypatch.setattr(engine, "sweep_files", int)
    labels = engine.labels() | {engine.LABEL: "1:1", engine.RUN: str(tmp_path), engine.LENT: ""}
    pod = Mock(labels=labels, attrs={"Image": "pod"})
    docker = Mock(info=dict, networks=Mock(list=lambda **_: []), volumes=Mock(list=lambda **_: []))
    docker.containers.list.return_value = [pod]
    engine.sweep(docker)
    commands = [call.kwargs["entrypoint"] for call in docker.containers.run.call_args_list]
    assert commands == [["chown", "-hR", f"{USER}:{USER}", str(tmp_path)]] * returned


@pytest.mark.nightly
@pytest.mark.needs("docker", "root")
def test_data_that_an_image_took_over_is_damaged_and_returned(tmp_path, monkeypatch, client):
    del client
    (tmp_path / "client.py").write_text(TAKES_OVER)
    folder = tmp_path / "run"
    folder.mkdir()
    for name in ("geteuid", "getuid", "getgid"):
        monkeypatch.setattr(os, name, lambda: USER)
    monkeypatch.setattr("harness.live.members.data_damage.LocalRemote", None)  # it would have no access

    async def main(cluster):
        await cluster.start_all()
        for directory in (folder, folder / "nodes" / "n0"):
            os.chown(directory, USER, USER)
        assert await cluster.damage("n0", Damage("truncated", 0)) == len("1234\n")

    run(main, RunSpec(env="docker", system=str(tmp_path / "client.py"), nodes=1), folder)
    assert {path.stat().st_uid for path in folder.glob("nodes/n0/data*/**/*")} == {USER}


@pytest.mark.parametrize(("host", "arrives"), [("127.0.0.1", True), ("127.0.0.2", False)])
def test_the_way_back_is_tried_once_for_each_engine(monkeypatch, host, arrives):
    """The container is a local process. As on a rootless engine, the gateway is no address of this machine."""

    def create(*_, entrypoint, **__):
        command = [sys.executable, *(host if word == gateway.NAME else word for word in entrypoint[1:])]
        return Mock(wait=lambda: {"StatusCode": subprocess.call(command, stderr=subprocess.DEVNULL)})

    monkeypatch.setattr(gateway, "_open", {})
    network = Mock(gateway="203.0.113.1", addresses={"n0": ""}, create=Mock(side_effect=create))
    assert [gateway.is_open(Mock(url=None), network, "image") for _ in range(2)] == [arrives] * 2
    network.create.assert_called_once()


@pytest.mark.nightly
@pytest.mark.needs("docker")
def test_nodes_that_cannot_connect_back_use_relays(tmp_path, monkeypatch, client):
    del client
    monkeypatch.setattr(environment, "_way", lambda *_: "gateway")
    monkeypatch.setattr(gateway, "_open", {})
    monkeypatch.setattr(gateway, "addresses", lambda _: ("127.0.0.1", gateway.NAME))
    flags = {"env": "docker", "nodes": 3, "nemesis": ["partition"], "time_limit": 4, "interval": 2, "seed": 1}
    outcome = splitbrain.run("raft", store=tmp_path / "store", **flags)
    assert outcome.verdict == "valid"
    with pytest.raises(UsageError, match=r"rootless.*`links`"):
        run(None, RunSpec(env="docker", nodes=3, options={"links": "gateway"}), tmp_path / "asked")


@pytest.mark.parametrize(
    ("namespace", "is_visible", "way"), [("", None, "inside"), ("7", True, "inside"), ("7", False, "gateway")]
)
def test_root_uses_the_gateway_if_it_cannot_see_the_containers(monkeypatch, namespace, is_visible, way):
    monkeypatch.setattr(gateway, "_visible", {})
    monkeypatch.setattr(gateway, "is_privileged", lambda: True)
    monkeypatch.setattr(gateway, "namespace", lambda: namespace)
    monkeypatch.setattr(gateway, "is_local", lambda _: is_visible)
    assert environment._way(RunSpec(env="docker"), Mock(), Mock(addresses={"n0": ""}), "image") == way
