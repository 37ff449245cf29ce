"""Each fault that breaks applications exposes its mistake in a small stack, and the corrected stack passes."""

from __future__ import annotations

import asyncio
import shutil
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import pytest

import splitbrain
from checkers.faults import Fault, faults
from checkers.history import read
from harness.live.cluster import LiveCluster
from nemeses.port import LinkRule
from tests.harness.live.compose.stacks import STACK, get, play, rewrite
from tests.harness.live.engines import held_engine

pytestmark = [pytest.mark.needs("compose", "apt"), pytest.mark.nightly]
APP = Path(__file__).parent / "outages" / "app.py"


@pytest.fixture(scope="module", autouse=True)
def engine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    with held_engine(tmp_path_factory) as client:
        yield client


def call(stack: Any, _n: Any) -> None:
    urlopen(f"http://{stack['api'].address(8000)}/", timeout=2).close()


def serves(stack: Any, _calls: Any) -> None:
    try:
        call(stack, 0)
    except OSError as e:
        raise AssertionError(e) from e


def service(role: str, **keys: Any) -> dict[str, Any]:
    command = ["python3", "/app.py", role]
    return {"image": "splitbrain-base", "command": command, "volumes": ["./app.py:/app.py:ro"], **keys}


def run(tmp_path: Path, fault: str, api: dict[str, Any], **more: Any) -> tuple[str, list[Fault]]:
    """Run the API and its database under one fault, and return the verdict and the recorded faults."""
    shutil.copy(APP, tmp_path)
    services = {"api": service("api", expose=[8000], **api), "db": service("db", expose=[9000]), **more}
    (tmp_path / "compose.yaml").write_text(repr({"services": services}))
    result = splitbrain.run(
        str(tmp_path / "compose.yaml"),
        drivers=[call],
        eventually=[serves],
        nemesis=[fault],
        seed=2,
        time_limit=10,
        options={"eventually_s": 8, "settling_s": 1, "init_timeout_s": 40},
        store=tmp_path / "store",
    )
    assert result.directory is not None
    return result.verdict, faults(read(result.directory / "history.jsonl"))


def making(mistake: str, **keys: Any) -> dict[str, Any]:
    return {"environment": {"MISTAKE": mistake}, **keys}


@pytest.mark.parametrize(("mistake", "expected"), [("resolves-once", "invalid"), ("", "valid")])
def test_recreate_exposes_a_stale_address(tmp_path: Path, mistake: str, expected: str) -> None:
    verdict, found = run(tmp_path, "recreate:db", making(mistake))
    assert verdict == expected
    seen = [fault.evidence["nodes"]["db"] for fault in found if not fault.skipped]
    assert len({seen[0]["address_before"], *(one["address_after"] for one in seen)}) == len(seen) + 1


@pytest.mark.parametrize(
    ("fault", "mistake", "expected"),
    [("vanish:db", "no-timeout", "invalid"), ("vanish:db", "", "valid"), ("kill:db", "no-timeout", "valid")],
)
def test_vanish_exposes_a_missing_timeout(tmp_path: Path, fault: str, mistake: str, expected: str) -> None:
    verdict, found = run(tmp_path, fault, making(mistake))
    assert verdict == expected
    if expected == "invalid":
        assert found[0].evidence["half_open"] == {"api>db": 1}


@pytest.mark.parametrize(("policy", "expected"), [("no", "invalid"), ("on-failure", "valid")])
def test_start_order_leaves_an_exit_to_the_restart_policy(tmp_path: Path, policy: str, expected: str) -> None:
    verdict, found = run(tmp_path, "start-order:api", making("needs-db-at-start", restart=policy))
    assert verdict == expected
    assert found[0].evidence["exited"] == ["api"]
    assert found[0].evidence["absent"] == ["db"]


@pytest.mark.parametrize(
    ("fault", "mistake", "expected"),
    [
        ("second-failure:api/db:4s", "gives-up-recovery", "invalid"),
        ("second-failure:api/db:4s", "", "valid"),
        ("kill:api", "gives-up-recovery", "valid"),
    ],
)
def test_a_second_failure_interrupts_the_recovery(
    tmp_path: Path, fault: str, mistake: str, expected: str
) -> None:
    verdict, found = run(tmp_path, fault, making(mistake))
    assert verdict == expected
    assert all(one.took_effect for one in found)


def test_a_slow_starter_serves_between_kills(tmp_path: Path) -> None:
    verdict, found = run(tmp_path, "kill:api", {"environment": {"BOOT_S": "6"}})
    assert verdict == "valid"
    first, second = found[:2]
    assert first.stop is not None
    [history] = (tmp_path / "store").rglob("history.jsonl")
    assert any(op.type == "ok" and first.stop.time < op.time < second.since for op in read(history))


@pytest.mark.parametrize(
    ("mistake", "killed", "expected"),
    [("never-reconnects", "db", "invalid"), ("hangs-without-db", "api", "invalid"), ("", "db", "valid")],
)
def test_a_later_restart_does_not_hide_a_stuck_service(
    tmp_path: Path, mistake: str, killed: str, expected: str
) -> None:
    shutil.copy(APP, tmp_path)
    services = {"api": service("api", expose=[8000], **making(mistake)), "db": service("db", expose=[9000])}
    (tmp_path / "compose.yaml").write_text(repr({"services": services}))
    kill = {"family": "kill", "shape": "one", "when_ready": True}
    result = splitbrain.run(
        str(tmp_path / "compose.yaml"),
        drivers=[call],
        faults=[
            kill | {"start_ms": 1000, "stop_ms": 2000, "target": [killed]},
            kill | {"start_ms": 1500, "stop_ms": 6000, "target": ["db"], "when_ready": False},
            kill | {"start_ms": 7000, "stop_ms": 8000, "target": ["api"]},
        ],
        time_limit=9,
        op_timeout=2,
        options={"eventually_s": 8, "init_timeout_s": 20},
        store=tmp_path / "store",
    )
    assert result.verdict == expected


def test_recreate_restarts_a_dependent_that_asks_for_it(tmp_path: Path) -> None:
    needs = {"db": {"condition": "service_started", "restart": True}}
    verdict, found = run(tmp_path, "recreate:db", making("resolves-once", depends_on=needs))
    assert verdict == "valid"
    assert any(one.took_effect for one in found)


def test_a_pause_takes_effect_on_a_worker_that_only_polls(tmp_path: Path) -> None:
    verdict, found = run(tmp_path, "pause:worker", {}, worker=service("poll"))
    assert verdict == "valid"
    assert any(one.evidence["nodes"]["worker"].get("overdue") for one in found)


def test_a_recreated_service_keeps_its_volumes_and_its_faults(tmp_path: Path, engine: Any) -> None:
    stack = shutil.copytree(STACK, tmp_path / "stack") / "compose.yaml"
    volumes = ["./server.py:/server.py:ro", "/anonymous"]
    rewrite(stack, front={"expose": [8000]}, store={"expose": [8000], "volumes": volumes})
    kept: list[str] = []

    async def main(cluster: LiveCluster) -> None:
        await asyncio.to_thread(cluster.exec, "store", ["touch", "/anonymous/file", "/file"])
        await cluster.remove("store")
        await cluster.recreate("store")
        await cluster.start("store")
        address = cluster.address("store", 8000)
        container, old = cluster.identity("store")
        kept.extend(m["Name"] for m in engine.api.inspect_container(container)["Mounts"] if "Name" in m)
        delayed = await cluster.shape([("front", "store")], LinkRule(delay_us=1000))
        cut = await cluster.cut([("store", "front")])
        await cluster.remove("store")
        assert await get(cluster, "front", "get/store/8000/") == "gaierror"
        await cluster.recreate("store")
        await cluster.start("store")
        await cluster.tend()
        assert await get(cluster, "front", "get/store/8000/") == "TimeoutError"
        await cluster.release(cut)
        altered = cluster.links()["front", "store"].altered
        assert await get(cluster, "front", "get/store/8000/") == await get(cluster, "store", "")
        assert cluster.links()["front", "store"].altered > altered
        await cluster.release(delayed)
        assert await get(cluster, "front", f"get/{old}/8000/") in ("TimeoutError", "OSError")
        assert cluster.address("store", 8000) == address
        script = "ls /anonymous/file /file 2>/dev/null; true"
        assert await asyncio.to_thread(cluster.exec, "store", ["sh", "-c", script]) == "/anonymous/file\n"

    assert play(stack, main).figures()["connections"] == [
        ("front", "store"),
        ("clients", "front"),
        ("clients", "store"),
    ]
    assert kept
    assert not {volume.name for volume in engine.volumes.list()} & set(kept)


def test_a_vanished_service_resets_a_connection_only_when_its_peer_sends(tmp_path: Path) -> None:
    stack = shutil.copytree(STACK, tmp_path / "stack") / "compose.yaml"
    rewrite(stack, front={"expose": [8000]}, store={"expose": [8000]})
    holder = "import socket, time; s = socket.create_connection(('store', 8000)); time.sleep(600)"

    async def main(cluster: LiveCluster) -> None:
        await asyncio.to_thread(
            cluster.exec, "front", ["sh", "-c", f'python3 -c "{holder}" >/dev/null 2>&1 &']
        )
        host, port = cluster.address("store", 8000).split(":")
        with socket.create_connection((host, int(port)), 2) as client:
            while "front" not in await cluster.connections_to("store"):  # noqa: ASYNC110
                await asyncio.sleep(0.1)
            await get(cluster, "store", "")
            await cluster.unplug("store")
            await cluster.kill("store")
            await cluster.plug("store")
            await cluster.start("store")
            with pytest.raises(TimeoutError):
                await asyncio.to_thread(client.recv, 1)
            assert await cluster.connections_to("store") == {"front": 1}
            client.send(b"more")
            with pytest.raises(ConnectionResetError):
                await asyncio.to_thread(client.recv, 1)

    play(stack, main)


def test_a_recreated_service_has_its_configs_and_its_static_address(tmp_path: Path) -> None:
    stack = shutil.copytree(STACK, tmp_path / "stack") / "compose.yaml"
    store = {
        "image": "splitbrain-base",
        "command": ["sleep", "600"],
        "init": True,
        "configs": [{"source": "greeting", "target": "/new/greeting"}],
        "networks": {"default": {"ipv4_address": "10.213.78.50"}},
    }
    networks = {"default": {"ipam": {"config": [{"subnet": "10.213.78.0/24"}]}}}
    configs = {"greeting": {"content": "hello"}}
    stack.write_text(repr({"services": {"store": store}, "networks": networks, "configs": configs}))

    async def main(cluster: LiveCluster) -> None:
        container, address = cluster.identity("store")
        await cluster.remove("store")
        await cluster.recreate("store")
        await cluster.start("store")
        assert cluster.identity("store")[0] != container
        assert cluster.identity("store")[1] == address == "10.213.78.50"
        assert await asyncio.to_thread(cluster.exec, "store", ["cat", "/new/greeting"]) == "hello"

    play(stack, main)
