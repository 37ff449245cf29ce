"""The hybrid on real clusters: in every environment, a dead voter is replaced and the run is valid."""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from fleet.client import Fleet
from harness.live.containers.image import ensure
from tests.fleet.processes import until
from tests.harness.live import hybrid_containers
from tests.harness.live.engines import held_engine
from tests.harness.live.ssh_hosts import Hosts

pytestmark = pytest.mark.nightly

COMPOSE = Path(__file__).parents[3] / "compose" / "docker-compose.yml"


@pytest.fixture
def engine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[object]:
    with held_engine(tmp_path_factory) as client:
        yield client


def check_run(call, *flags: str) -> None:
    called = call("test", "--system", "hybrid", "--seed", "1", "--rate", "50", *flags)
    assert called.code == 0, called
    [found] = Path("store").glob("*/2*/results.json")
    results = {result["checker"]: result for result in json.loads(found.read_text())["results"]}
    assert {results[name]["verdict"] for name in ("convergence", "tasks", "lock", "voter-replacement")} == {
        "valid"
    }
    assert results["voter-replacement"]["coverage"]["removed"] >= 1


@pytest.mark.parametrize("transport", ["stdio", "tcp"])
def test_as_processes(call, transport: str) -> None:
    check_run(call, "--env", "process", "--transport", transport)


@pytest.mark.needs("docker")
@pytest.mark.usefixtures("engine")
def test_in_containers(call) -> None:
    check_run(call, "--env", "docker")


@pytest.mark.needs("namespaces", "sshd")
def test_over_ssh(call, tmp_path_factory: pytest.TempPathFactory) -> None:
    hosts = Hosts(tmp_path_factory.mktemp("hosts"), 5)
    try:
        check_run(call, "--env", "ssh", "--hosts", str(hosts.file))
    finally:
        hosts.end()


@pytest.mark.needs("docker")
@pytest.mark.usefixtures("engine")
def test_tasks_and_notes_survive_a_destroyed_leader() -> None:
    with hybrid_containers.started(nodes=4, voters=3, replace_after_s=1) as cluster:
        hybrid_containers.survive(cluster, deaths=1, wait_s=1)


@pytest.mark.needs("docker")
@pytest.mark.usefixtures("engine")
def test_a_destroyed_leader_is_not_replaced_before_the_waiting_time(monkeypatch) -> None:
    with hybrid_containers.started(nodes=4, voters=3, replace_after_s=3600) as cluster:
        monkeypatch.setattr(hybrid_containers, "PATIENCE_S", 15.0)
        with pytest.raises(hybrid_containers.FailedError, match="is replaced"):
            hybrid_containers.survive(cluster, deaths=1, wait_s=0)


@pytest.mark.nightly
@pytest.mark.needs("compose")
def test_the_compose_profile(engine, tmp_path: Path) -> None:
    project = f"splitbrain-test-{os.getpid()}"
    variables = {"NODES": "4", "REPLACE_AFTER_MS": "1000", "NODE_IMAGE": ensure(engine)}
    environment = {**os.environ, **variables, "COMPOSE_PROJECT_NAME": project, "SPLITBRAIN_KEY": "secret"}
    (tmp_path / "key").write_text("secret")

    def compose(*words: str) -> str:
        command = ["docker-compose", "-f", str(COMPOSE), "--profile", "hybrid", *words]
        return subprocess.run(command, env=environment, capture_output=True, text=True, check=True).stdout

    try:
        compose("up", "-d")
        address = compose("port", "--index", "4", "hybrid", "7200").strip()
        with Fleet(address, str(tmp_path / "key"), patience_s=60) as fleet:
            fleet.add("job")
            assert fleet.topology()["voters"] == ["n0", "n1", "n2"]
            engine.containers.get(f"{project}-hybrid-1").remove(force=True)
            until(lambda: fleet.topology()["voters"] == ["n1", "n2", "n3"])
            assert fleet.claim(holder="me").name == "job"
    finally:
        with suppress(subprocess.CalledProcessError):
            compose("down", "--volumes")
