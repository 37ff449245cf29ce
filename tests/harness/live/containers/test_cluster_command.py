"""``splitbrain cluster``: up, looked at, spoken to, taken down."""

from __future__ import annotations

import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from harness.cli import main as command_line
from harness.live.containers.engine import RUN
from tests.harness.live.engines import held_engine
from tests.nodes.tcp.processes import Client
from tests.text import mentions


@pytest.fixture(
    params=["process", pytest.param("docker", marks=[pytest.mark.nightly, pytest.mark.needs("docker")])]
)
def env(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch
) -> Iterator[tuple[str, Any]]:
    if request.param == "process":
        monkeypatch.setattr("harness.live.containers.engine.is_there", lambda: False)
        yield "process", None
        return
    with held_engine(tmp_path_factory) as client:
        yield "docker", client


def test_a_cluster_comes_up_answers_and_goes(
    env: tuple[str, Any], tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    kind, engine = env
    name = f"test-{kind}-{tmp_path.parent.name}"
    common = ["--name", name, "--env", kind, "--store", str(tmp_path)]
    key = tmp_path / "clusters" / name / "key"

    def say(command: str, *more: str) -> tuple[int, str, str]:
        code = command_line(["cluster", command, *common, *more])
        out = capsys.readouterr()
        return code, out.out, out.err

    def act(*words: str) -> str:
        assert command_line(["cluster", *words, "--name", name, "--store", str(tmp_path)]) == 0
        return capsys.readouterr().out

    code, out, _ = say("up", "--nodes", "3")
    assert code == 0
    try:
        rows = [line.split() for line in out.splitlines()[:4]]
        told = ["term", "commit", "apply", "voters", "learners", "log_bytes"]
        assert rows[0] == ["node", "state", "role", *told, "clients", "metrics"]
        assert [row[:2] for row in rows[1:]] == [["n0", "running"], ["n1", "running"], ["n2", "running"]]
        assert [row[2] for row in rows[1:]].count("leader") == 1
        addresses = [row[-2] for row in rows[1:]]
        assert (
            whoever_leads(key, addresses, {"type": "write", "msg_id": 1, "key": "x", "value": 5})["type"]
            == "write_ok"
        )
        assert whoever_leads(key, addresses, {"type": "read", "msg_id": 1, "key": "x"})["value"] == 5
        assert mentions(say("up", "--nodes", "3")[2], "already running", "splitbrain cluster down")
        assert command_line(["cluster", "sweep"]) == 0  # it is nobody's leftover
        capsys.readouterr()
        code, out, _ = say("status")
        assert (code, out.count("running")) == (0, 3)
        assert act("inject", "kill:all").count(" down ") == 3
        assert act("heal").count("running") == 3
        assert whoever_leads(key, addresses, {"type": "read", "msg_id": 1, "key": "x"})["value"] == 5
        assert "ok" in act("request", "write", "key=y", "value=6")
        if engine is not None:  # containers are found from any directory
            assert command_line(["cluster", "status", "--name", name]) == 0
            capsys.readouterr()
        code, out, _ = say("watch", "--seconds", "0.6")
        assert (code, out.count("node ") >= 2) == (0, True)
        assert [line.split()[0] for line in say("add")[1].splitlines()] == ["node", "n0", "n1", "n2", "n3"]
        assert [line.split()[0] for line in say("replace", "n1")[1].splitlines()] == [
            "node",
            "n0",
            "n2",
            "n3",
            "n4",
        ]
        code, out, _ = say("remove", "n0")
        rows = [line.split() for line in out.splitlines()]
        assert ([row[0] for row in rows[1:]], code) == (["n2", "n3", "n4"], 0)
        assert (
            whoever_leads(key, [row[-2] for row in rows[1:]], {"type": "read", "msg_id": 1, "key": "x"})[
                "value"
            ]
            == 5
        )
        assert mentions(say("remove", "n1")[2], "'n1'", "n2, n3, n4")
        assert say("replace", "n2", "--by", "n0")[1].count("running") == 3  # a name is used again
    finally:
        assert say("down")[1] == "3 nodes removed\n"
    code, _, err = say("status")
    assert code == 254
    assert err.count("\n") == 1
    assert "no cluster is named" in err
    if engine is not None:
        mark = {"label": f"{RUN}={tmp_path / 'clusters' / name}"}
        assert not engine.containers.list(all=True, filters=mark)
        assert not engine.networks.list(filters=mark)
    else:
        assert list((tmp_path / "clusters").iterdir()) == []


@pytest.mark.nightly
def test_gossip_changes_members_beside_a_dead_node(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    def cluster(words: str) -> str:
        assert command_line(["cluster", *words.split(), "--store", str(tmp_path)]) == 0
        return capsys.readouterr().out

    def states(words: str) -> dict[str, str]:
        rows = [line.split() for line in cluster(words).splitlines()[1:]]
        return {row[0]: row[1] for row in rows if row[0] != "fault"}

    cluster("up --system gossip --nodes 3 --env process")
    try:
        cluster("request add element=x --node n0")
        cluster("inject kill:n1")
        assert states("replace n0") == {"n1": "down", "n2": "running", "n3": "running"}
        assert states("remove n1") == {"n2": "running", "n3": "running"}
        assert states("heal") == {"n2": "running", "n3": "running"}
        assert '"x"' in cluster("request read --node n2")
    finally:
        cluster("down")


@pytest.mark.nightly
def test_a_cluster_has_more_nodes_than_the_supervisor_has_threads(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    where = ["--env", "process", "--store", str(tmp_path)]
    try:
        assert command_line(["cluster", "up", "--system", "gossip", "--nodes", "12", *where]) == 0
        assert capsys.readouterr().out.count(" member ") == 12
    finally:
        command_line(["cluster", "down", *where])


def whoever_leads(key: Path, addresses: list[str], body: dict[str, Any]) -> dict[str, Any]:
    """Return the leader's answer. Repeats the request, as the leader may change or not be elected yet."""
    said: dict[str, Any] = {}
    for address in addresses * 50:
        said = asked(key, address, body)
        if said["type"] != "error":
            break
        time.sleep(0.05)
    return said


def asked(key: Path, address: str, body: dict[str, Any]) -> dict[str, Any]:
    client = Client(int(address.partition(":")[2]), key.read_bytes().strip())
    with client.socket:
        return client.call(**body)  # type: ignore[no-any-return]


def test_without_an_engine_one_line_says_what_else_there_is(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("DOCKER_HOST", "unix:///no/such/socket")
    for command in ("up", "status", "watch", "down", "sweep", "image"):
        assert command_line(["cluster", command]) == 254
        err = capsys.readouterr().err
        assert err.count("\n") == 1
        assert mentions(err, "cannot reach", "unix:///no/such/socket")


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        (["up", "--system", "rafft"], "mean 'raft'"),
        (["up", "--bug", "no-sesions"], "unknown bug 'no-sesions'"),
        (["up", "--env", "dokcer"], "got 'dokcer'"),
    ],
)
def test_bad_arguments_are_one_line(
    arguments: list[str], words: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert command_line(["cluster", *arguments]) == 254
    err = capsys.readouterr().err
    assert err.count("\n") == 1
    assert words in err
