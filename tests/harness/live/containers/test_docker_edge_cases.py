"""Containers of Raft: who stands between them, what cuts do there; what goes wrong is one line."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import docker.errors
import pytest

from harness.cli import main as command_line
from harness.errors import UsageError
from harness.live.cluster import LiveCluster
from harness.live.containers.base import BASE
from harness.live.containers.engine import LABEL, labels, sweep
from harness.live.containers.image import DOCKERFILE
from harness.live.leftovers import owner
from harness.planning.spec import RunSpec
from tests.harness.live.clusters import Client, run
from tests.harness.live.engines import held_engine
from tests.harness.live.played import RULES, bites, fault, link_faults, valid

OWN = f"{LABEL}={owner()}"


@pytest.fixture(scope="module")
def engine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    with held_engine(tmp_path_factory) as client:
        yield client


def labelled(engine: Any) -> list[Any]:
    return engine.containers.list(all=True, filters={"label": OWN})  # type: ignore[no-any-return]


def nothing_left(engine: Any) -> bool:
    return not labelled(engine) and not engine.networks.list(filters={"label": OWN})


@pytest.mark.nightly
@pytest.mark.needs("docker")
def test_where_namespaces_cannot_be_entered_proxies_on_this_machine_do_it_all(
    engine: Any, tmp_path: Path
) -> None:
    faults = [
        *link_faults(),
        fault(1000, 1600, "partition:isolated-leader", "leader"),
        fault(5000, 5700, "kill:one", "one"),
    ]
    outcome = valid("docker", tmp_path / "run", faults, time_limit=6.5, options={"links": "gateway"})
    assert bites(outcome) == {"link": (len(RULES), len(RULES)), "partition": (1, 1), "kill": (1, 1)}
    assert nothing_left(engine)


@pytest.mark.nightly
@pytest.mark.needs("docker")
def test_a_node_without_memory_fails_writes_until_the_limit_is_lifted(engine: Any, tmp_path: Path) -> None:
    async def main(cluster: LiveCluster) -> None:
        await cluster.start_all()
        client = Client(cluster)
        await client.patient("n0", type="write", key=0, value="small")
        await cluster.limit_memory("n0", 256)
        for key in range(LARGE_VALUES):
            # The node dies or only drops the connection, depending on which allocation fails.
            reply = await client.once("n0", 5, type="write", key=key, value=str(key) * 200_000)
            if reply is None or reply["type"] != "write_ok":
                break
        else:
            pytest.fail("the limit had no effect")
        [contained] = labelled(engine)
        assert contained.attrs["HostConfig"]["Memory"] < 1 << 30
        await cluster.kill("n0")
        await cluster.limit_memory("n0", None)
        await cluster.start("n0")
        for key in range(LARGE_VALUES):
            await client.patient("n0", type="write", key=key, value=str(key) * 200_000)
        assert (await cluster.observe())["n0"].limits == ""

    run(main, RunSpec(env="docker", nodes=1), tmp_path)
    assert nothing_left(engine)


LARGE_VALUES = 40
"""more than a limited node has room for"""


# --- what goes wrong ------------------------------------------------------------------------------------------


@pytest.mark.needs("docker")
def test_what_a_dead_harness_left_is_swept_and_what_a_living_one_has_is_not(engine: Any) -> None:
    from harness.live.reaper import start_time  # noqa: PLC0415

    left = engine.containers.create(BASE, ["true"], labels=labels() | {LABEL: "1:1"})
    kept = engine.containers.create(BASE, ["true"], labels=labels() | {LABEL: f"1:{start_time(1)}"})
    network = engine.networks.create("splitbrain-left", labels=labels() | {LABEL: "1:1"})
    try:
        swept = sweep(engine)
        assert swept.containers >= 1
        assert swept.networks >= 1
        ids = {thing.id for thing in (*engine.containers.list(all=True), *engine.networks.list())}
        assert ids & {left.id, kept.id, network.id} == {kept.id}
    finally:
        for thing in (left, kept):
            with contextlib.suppress(docker.errors.NotFound):
                thing.remove(force=True)
        with contextlib.suppress(docker.errors.NotFound):
            network.remove()


async def nothing(cluster: LiveCluster) -> None:
    del cluster


@pytest.mark.needs("docker")
def test_a_missing_base_image_is_one_line(engine: Any, tmp_path: Path) -> None:
    del engine
    spec = RunSpec(env="docker", nodes=3, options={"base_image": "no-such-image"})
    with pytest.raises(UsageError, match=r"'no-such-image' not found.*build"):
        run(nothing, spec, tmp_path)


@pytest.mark.needs("docker")
def test_an_image_that_cannot_be_built_is_one_line(engine: Any, tmp_path: Path) -> None:
    """The base image has no Python."""
    engine.api.import_image_from_data(EMPTY, repository="splitbrain-test-empty")
    try:
        spec = RunSpec(env="docker", nodes=3, options={"base_image": "splitbrain-test-empty"})
        with pytest.raises(UsageError, match=r"cannot build.*'splitbrain-test-empty': .+") as e:
            run(nothing, spec, tmp_path)
        assert "\n" not in str(e.value)
    finally:
        engine.images.remove("splitbrain-test-empty", force=True)
    assert nothing_left(engine)


EMPTY = bytes(10240)
"""a tar file with nothing in it"""


@pytest.mark.parametrize(
    ("variables", "words"),
    [
        ({"DOCKER_HOST": "unix:///no/such/socket"}, "docker: cannot reach"),
        ({"DOCKER_CONTEXT": "nowhere"}, "docker: context: unknown context 'nowhere'"),
        ({"DOCKER_HOST": "tcp://127.0.0.1:1"}, "tcp://127.0.0.1:1: "),
        pytest.param(
            {"DOCKER_HOST": "ssh://somebody@127.0.0.1:1"},
            "ssh://somebody@127.0.0.1:1: ssh: connect",
            marks=pytest.mark.needs("ssh"),
        ),
    ],
)
def test_no_engine_is_one_line(
    variables: dict[str, str],
    words: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.delenv("DOCKER_HOST", raising=False)
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    assert command_line(["test", "--env", "docker", "--store", str(tmp_path / "store")]) == 254
    said = capsys.readouterr().err
    assert said.count("\n") == 1
    assert words in said
    assert not (tmp_path / "store").exists()


def test_the_dockerfile_beside_the_sources_is_the_one_that_is_used() -> None:
    beside = (Path(__file__).parents[4] / "compose" / "Dockerfile").read_text().splitlines()
    used = [line.replace("ARG BASE_IMAGE", f"ARG BASE_IMAGE={BASE}") for line in DOCKERFILE.splitlines()]
    assert [line for line in beside if not line.startswith("#")] == used
