"""Stand-in services from a Compose file: their network, their faults, and what a run leaves alone."""

from __future__ import annotations

import asyncio
import os
import signal
import socket
import subprocess
import sys
import time
from contextlib import suppress
from itertools import product
from pathlib import Path
from typing import Any

import pytest

import splitbrain
from harness.errors import UsageError
from harness.live import slow_starts
from harness.live.cluster import LiveCluster
from harness.planning.random_streams import Streams
from nemeses.port import LinkRule
from nemeses.types.lose_reply import CLIENTS, ReplyLoss
from tests.harness.live.compose.stacks import MOUNT, engine, get, left, play, rewrite, stack

__all__ = ["engine", "stack"]  # fixtures

pytestmark = pytest.mark.needs("compose", "apt")

CRASHING = {"command": ["sh", "-c", "echo error: MISSING_KEY; exit 2"], "expose": [1], "restart": "always"}


async def reach_outside(cluster: LiveCluster, node: str) -> bool:
    """Return whether a node can connect to a server that this test starts on the gateway of the node's network."""
    routes = await asyncio.to_thread(cluster.exec, node, ["cat", "/proc/net/route"])
    gateway = socket.inet_ntoa(int(routes.splitlines()[1].split()[2], 16).to_bytes(4, sys.byteorder))
    with socket.create_server((gateway, 0)) as server:
        await get(cluster, node, f"get/{gateway}/{server.getsockname()[1]}/")
        server.setblocking(False)
        with suppress(BlockingIOError):
            server.accept()[0].close()
            return True
    return False


def test_services_have_their_names_and_networks_and_recover_from_every_fault(stack: Path) -> None:
    async def main(cluster: LiveCluster) -> None:
        assert set(cluster.nodes) == {"front", "store", "edge0", "edge1"}
        assert await get(cluster, "front", "get/vault/8000/") == "vault"
        assert await get(cluster, "edge0", "get/store/8000/") == "gaierror"
        assert await asyncio.to_thread(cluster.exec, "store", ["cat", "/data/schema"]) == "migrated /root\n"
        assert not await reach_outside(cluster, "edge1")

        handle = await cluster.cut([("front", "store")])
        await cluster.stop("store")
        await cluster.start("store")
        assert (
            await get(cluster, "front", "get/store/8000/") == "TimeoutError"
        )  # the cut outlasts the restart
        await cluster.release(handle)
        await cluster.kill("edge0")
        await cluster.start("edge0")
        await get(cluster, "front", "exit/3")  # its restart policy brings it back
        await get(cluster, "edge1", "exit/3")  # it has none
        while cluster.up("edge1"):  # noqa: ASYNC110
            await asyncio.sleep(0.05)
        await cluster.tend()

        handle = await cluster.shape([("front", "store")], LinkRule(delay_us=1000))
        assert await get(cluster, "front", "get/store/8000/") == "vault"
        assert cluster.links()["front", "store"].altered
        await cluster.release(handle)

        loss = ReplyLoss([("store", "front"), ("store", CLIENTS)], 1_000_000, Streams(1).stream("test"))
        await cluster.lose_replies(loss)
        inner = [await get(cluster, "front", "get/store/8000/counted") for _ in range(10)]
        outer = [await get(cluster, "store", "counted") for _ in range(10)]
        await cluster.deliver_replies(loss)
        assert set(inner) == set(outer) == {"vault", "ConnectionResetError"}
        assert loss.lost["store>front"] == inner.count("ConnectionResetError")
        assert (
            await asyncio.to_thread(cluster.exec, "store", ["grep", "-c", "counted", "/tmp/count"]) == "20\n"
        )

    cluster = play(stack, main)
    health = {event.node: event.data["healthy"] for event in cluster.world if event.kind == "health"}
    assert health == {"front": True, "store": True, "edge0": True, "edge1": False}
    assert ("front", "store") in cluster.figures()["connections"]
    assert cluster.figures()["blocked"] == {"edge": 1}
    run = stack.parents[1]
    assert "stopped gracefully" in (run / "nodes" / "store" / "stderr.log").read_text()
    assert "started" in (run / "assertions" / "store.jsonl").read_text()


@pytest.mark.nightly
def test_only_an_allowed_service_reaches_the_outside_and_isolate_protects_a_directory(stack: Path) -> None:
    state = stack.with_name("state")
    state.mkdir()
    (state / "file").write_text("real")
    listening = {"expose": [8000]}
    rewrite(stack, free=listening, kept={**listening, "volumes": [MOUNT, "./state:/state", "./absent:/new"]})

    async def main(cluster: LiveCluster) -> None:
        assert [await reach_outside(cluster, node) for node in ("free", "kept")] == [True, False]
        script = "cat /state/file; echo test >/state/file; touch /new/file"
        assert await asyncio.to_thread(cluster.exec, "kept", ["sh", "-c", script]) == "real"

    play(stack, main, compose={"allow": ["outbound:free"], "isolate": True})
    assert (state / "file").read_text() == "real"
    assert not stack.with_name("absent").exists()


@pytest.mark.nightly
def test_a_service_that_keeps_exiting_is_named_and_may_still_start(
    stack: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(slow_starts, "STEP_S", 0)
    script = (
        "test -e /go/now && exec python3 /server.py; echo >>/n; echo error: MISSING_KEY $$(wc -l </n); exit 2"
    )
    (stack.parent / "go").mkdir()
    mounts = [MOUNT, "./go:/go:ro"]
    rewrite(stack, app=CRASHING | {"command": ["sh", "-c", script], "expose": [8000], "volumes": mounts})
    lines = []

    def say(line: str) -> None:
        lines.append(line)
        if "app has exited" in line:
            (stack.parent / "go" / "now").touch()

    with slow_starts.reported_to(say):
        play(stack, lambda _: asyncio.sleep(0), init_timeout_s=25)
    assert sum("MISSING_KEY" in line for line in lines) == 1
    assert any("compose.log" in line for line in lines)
    assert (stack.parents[1] / "nodes/app/stderr.log").read_text().count("MISSING_KEY 1\n") == 1


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("service", "word"),
    [
        ({"command": ["sh", "-c", "echo error: MISSING_KEY; exit 2"], "expose": [1]}, "MISSING_KEY"),
        (
            {
                "command": ["python3", "-c", "import socket; socket.gethostbyname('pay.invalid')"],
                "expose": [1],
            },
            "pay.invalid.*outbound:app",
        ),
        ({"expose": [9]}, "port 9"),
        (CRASHING, r"app has exited \d+ times.*MISSING_KEY"),
        ({"healthcheck": {"test": "echo still loading; false", "interval": "1s"}}, "still loading"),
        ({"image": "splitbrain-absent", "pull_policy": "never"}, "splitbrain-absent"),
    ],
)
def test_a_stack_that_does_not_start_says_why(stack: Path, service: dict[str, Any], word: str) -> None:
    rewrite(stack, app=service)
    with pytest.raises(UsageError, match=word):
        splitbrain.run(stack, options={"init_timeout_s": 10}, store=stack.parents[1] / "store")


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("healthy", "verdict"), [("true", "valid"), ("test $(wc -l </starts) = 1", "invalid")]
)
def test_without_functions_only_health_is_checked(stack: Path, healthy: str, verdict: str) -> None:
    app = {
        "command": ["sh", "-c", "echo >>/starts; exec python3 /server.py"],
        "healthcheck": {"test": healthy.replace("$", "$$"), "interval": "1s"},
    }
    rewrite(
        stack,
        app=app,
        job={"command": ["true"], "expose": [1]},
        side={"command": ["sleep", "600"], "network_mode": "service:app"},
    )
    options = {"init_timeout_s": 15}
    outcome = splitbrain.run(
        stack, nemesis=["kill:app"], time_limit=3, options=options, store=stack.parents[1] / "store"
    )
    assert outcome.verdict == verdict
    assert "checked only" in outcome.diagnosis if outcome else outcome.signs == ["health:unhealthy"]


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("end", "awaited"), [(None, ""), *product((signal.SIGINT, signal.SIGKILL), ("--pod", "front-1"))]
)
def test_a_running_copy_is_unharmed_and_nothing_is_left(
    stack: Path, engine: Any, end: int | None, awaited: str
) -> None:
    theirs = f"theirs-{os.getpid()}"
    environment = {**os.environ, "COMPOSE_PROJECT_NAME": theirs, "DATA_VOLUME": theirs}

    def compose(*words: str) -> str:
        command = ["docker-compose", "-f", str(stack), *words]
        return subprocess.run(command, env=environment, capture_output=True, text=True, check=True).stdout

    def state() -> tuple[Any, str]:
        own = engine.containers.list(filters={"label": f"com.docker.compose.project={theirs}"})
        started = {container.name: container.attrs["State"]["StartedAt"] for container in own}
        return started, compose("exec", "-T", "store", "cat", "/data/schema")

    try:
        compose("up", "-d")
        compose("exec", "-T", "store", "sh", "-c", "echo precious >/data/schema")
        before = state()
        test = ["test", "--system", stack, "--nemesis", "kill:store", "--time-limit", "600" if end else "3"]
        with subprocess.Popen(
            [sys.executable, "-m", "splitbrain", *test], env=environment, cwd=stack.parent
        ) as run:
            while run.poll() is None and not any(awaited in name for name in left(engine, run.pid)):
                time.sleep(0.1)
            if end:
                time.sleep(0 if awaited == "--pod" else 15)
                run.send_signal(end)
        assert (run.returncode == 0) == (end is None)
        deadline = time.monotonic() + (60 if end == signal.SIGKILL else 0)
        while left(engine, run.pid) and time.monotonic() < deadline:
            time.sleep(0.2)
        assert left(engine, run.pid) == []
        assert state() == before
    finally:
        compose("down", "--volumes", "--timeout", "0")
