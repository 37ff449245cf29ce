"""Stacks that build, mount and resolve as real projects do, on engines that differ from the usual one."""

from __future__ import annotations

import asyncio
import json
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

import splitbrain
from harness.errors import UsageError
from harness.live.cluster import LiveCluster
from harness.live.compose import sharing
from harness.live.compose.images import NAME, Images
from harness.systems.compose import project
from tests.harness.live.compose.stacks import MOUNT, engine, get, play, rewrite, stack

__all__ = ["engine", "stack"]
pytestmark = [pytest.mark.needs("compose", "apt"), pytest.mark.nightly]
RESOLVER = r"""
import socket
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("", 53))
while True:
    query, sender = server.recvfrom(512)
    question = query[12 : query.index(0, 12) + 5]
    record = bytes.fromhex("c00c 0001 0001 00000000 0004 c0000207")
    server.sendto(query[:2] + bytes.fromhex("8180 0001 0001 0000 0000") + question + record, sender)
"""


@pytest.fixture
def building(stack: Path, engine: Any) -> Iterator[Path]:
    """A Compose file whose images are removed afterwards."""
    yield stack
    built = Images(project.read([stack], project.Settings())).model(stack.parent)["services"]
    tags = {tag for image in engine.images.list(NAME) for tag in image.tags}
    for tag in tags & {service["image"] for service in built.values()}:
        engine.images.remove(tag)


async def shell(cluster: LiveCluster, node: str, script: str) -> str:
    return (await asyncio.to_thread(cluster.exec, node, ["sh", "-c", script])).strip()


def test_concurrent_runs_test_the_current_code_of_a_base_image(building: Path) -> None:
    building.with_name("Dockerfile").write_text("FROM splitbrain-base\nCOPY version /version\n")
    building.with_name("worker").write_text("FROM splitbrain-test-shop\nRUN cp /version /derived\n")
    rewrite(
        building,
        base={"build": ".", "image": "splitbrain-test-shop", "scale": 0},
        web={"image": "splitbrain-test-shop"},
        worker={"build": {"dockerfile": "worker"}, "image": "splitbrain-test-worker"},
    )

    def versions(number: int) -> tuple[str, ...]:
        seen = []

        def check(stack: Any, _: object) -> None:
            seen.append((stack["web"].exec("cat", "/version"), stack["worker"].exec("cat", "/derived")))

        store = building.parents[1] / str(number)
        splitbrain.run(building, eventually=[check], time_limit=1, options={"settling_s": 0.1}, store=store)
        return seen[0]

    building.with_name("version").write_text("old")
    assert versions(0) == ("old", "old")
    building.with_name("version").write_text("new")
    with ThreadPoolExecutor(2) as pool:
        assert list(pool.map(versions, (1, 2))) == [("new", "new")] * 2


def test_a_slow_health_check_of_an_image_passes_in_time(building: Path) -> None:
    building.with_name("Dockerfile").write_text("FROM splitbrain-base\nHEALTHCHECK --interval=5m CMD true\n")
    rewrite(
        building,
        db={"build": ".", "image": "splitbrain-test-db"},
        app={"depends_on": {"db": {"condition": "service_healthy"}}, "volumes_from": ["db"]},
    )
    options = {"init_timeout_s": 60}
    splitbrain.run(
        building, nemesis=["kill:db"], time_limit=3, options=options, store=building.parents[1] / "store"
    ).assert_valid()


def test_services_share_files_through_overlapping_mounts(stack: Path) -> None:
    for name in ("app/media", "site/uploads", "logs"):
        (stack.parent / name).mkdir(parents=True)
    (stack.parent / "app" / "setting").write_text("real")
    inner = ["./app/media:/media:ro", "./app/setting:/setting", "./app/new/deep:/deep"]
    rewrite(
        stack,
        one={"volumes": [MOUNT, "./app:/app", "./site/uploads:/uploads", "./logs/absent:/log"]},
        two={"volumes": [MOUNT, *inner, "./site:/site:ro", "./logs:/logs:ro"]},
    )
    before = set(stack.parent.rglob("*"))

    async def main(cluster: LiveCluster) -> None:
        await shell(cluster, "one", "echo a >/app/media/f; echo b >/uploads/f; echo c >/log/f")
        await cluster.kill("two")
        await cluster.start("two")
        seen = await shell(cluster, "two", "cat /media/f /site/uploads/f /logs/absent/f /setting")
        assert seen.split() == ["a", "b", "c", "real"]
        await shell(cluster, "two", "echo d >/setting; echo e >/deep/f; ! touch /media/g")
        assert await shell(cluster, "one", "cat /app/setting /app/new/deep/f") == "d\ne"

    play(stack, main, compose={"isolate": True})
    assert set(stack.parent.rglob("*")) == before
    assert (stack.parent / "app" / "setting").read_text() == "real"


def test_a_stack_with_its_own_name_server_and_limits_runs_under_another_default_platform(
    stack: Path, engine: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    own = engine.api.inspect_image("splitbrain-base")["Architecture"]
    monkeypatch.setenv("DOCKER_DEFAULT_PLATFORM", "linux/arm64" if own == "amd64" else "linux/amd64")
    common = {"image": "splitbrain-base", "platform": f"linux/{own}", "pull_policy": "never"}
    address = {"default": {"ipv4_address": "198.19.251.53"}}
    services = {
        "dns": common | {"command": ["python3", "-c", RESOLVER], "networks": address},
        "app": common | {"command": ["sleep", "600"], "dns": "198.19.251.53", "ulimits": {"core": 0}},
    }
    networks = {"default": {"ipam": {"config": [{"subnet": "198.19.251.0/24"}]}}}
    stack.write_text(json.dumps({"services": services, "networks": networks}))

    async def main(cluster: LiveCluster) -> None:
        script = "ulimit -Hc; for n in 1 2 3 4 5; do getent ahostsv4 mail.test && break; sleep 1; done"
        assert (await shell(cluster, "app", script)).split()[:2] == ["0", "192.0.2.7"]

    play(stack, main)


def test_assertions_arrive_if_the_engine_does_not_share_the_run(
    stack: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    store, mount = tmp_path / "unshared", sharing.engine.mount

    def confined(source: Path, target: str) -> Any:
        return mount(tmp_path / "absent" if source.is_relative_to(store) else source, target)

    async def main(cluster: LiveCluster) -> None:
        assert await get(cluster, "app", "counted")
        assert (tmp_path / "nodes" / "app" / "assertions.jsonl").resolve().is_relative_to(tmp_path / "cache")

    monkeypatch.setattr(sharing.engine, "mount", confined)
    monkeypatch.setenv("XDG_CACHE_HOME", str(store))
    rewrite(stack, app={"expose": [8000]})
    with pytest.raises(UsageError, match="XDG_CACHE_HOME"):
        splitbrain.run(stack, store=store)

    store = tmp_path / "nodes"
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    play(stack, main)
    assert "started" in (tmp_path / "assertions" / "app.jsonl").read_text()
    assert "started" in (tmp_path / "nodes" / "app" / "assertions.jsonl").read_text()
    assert not list((tmp_path / "cache" / "splitbrain").iterdir())


def test_a_driver_is_not_sent_on_to_a_broker_of_the_users_own(stack: Path) -> None:
    def produce(stack: Any, _: int) -> None:
        stack["broker"].address(8000)

    def run() -> Any:
        return splitbrain.run(stack, drivers=[produce], time_limit=1, store=stack.parents[1] / "store")

    with socket.create_server(("127.0.0.1", 0)) as theirs:
        port = theirs.getsockname()[1]
        variables = {"KAFKA_ADVERTISED_LISTENERS": f"HOST://localhost:{port}"}
        rewrite(stack, broker={"ports": [f"{port}:8000"], "environment": variables})
        with pytest.raises(UsageError, match=f"localhost:{port}"):
            run()
    run().assert_valid()
