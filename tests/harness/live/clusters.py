"""Makes live clusters for tests from a specification, and small nodes to run as ``bin``."""

from __future__ import annotations

import asyncio
import io
import stat
import textwrap
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

from harness.live.cluster import LiveCluster
from harness.planning.environment import Cluster
from harness.planning.plan import looked_up
from harness.planning.spec import SECOND, RunSpec
from nemeses.registry import get
from nodes.kernel import TIMEOUT
from workloads.port import CallTimeoutError

PATIENCE_S = 60


def run(main: Callable[[LiveCluster], Awaitable[Any]], spec: RunSpec, folder: Path) -> LiveCluster:
    """Run ``main`` on a cluster whose nodes are not started yet, and return the cluster, closed.

    Our own nodes are prepared for any fault, other systems' nodes for the faults that the specification names.
    """
    made: list[LiveCluster] = []

    async def kept(cluster: Any) -> None:
        made.append(cluster)
        await main(cluster)

    subject = looked_up(spec)
    if subject.adapter is not None:
        subject.families = {name.partition(":")[0]: get(name) for name in spec.disturbances()}
    subject.environment.drive(subject, folder, io.BytesIO(), [], lambda *_: None, kept)
    return made[0]


def live(main: Callable[[LiveCluster], Awaitable[Any]], folder: Path, **spec: Any) -> LiveCluster:
    """Run ``main`` on a started cluster."""

    async def whole(cluster: LiveCluster) -> None:
        await cluster.start_all()
        await main(cluster)

    return run(whole, RunSpec(env="process", **{"nodes": 3, **spec}), folder)


async def until(condition: Callable[[], bool]) -> None:
    end = asyncio.get_running_loop().time() + PATIENCE_S
    while not condition():
        assert asyncio.get_running_loop().time() < end, "it never happened"
        await asyncio.sleep(0.005)


class Client:
    """A client that calls nodes under one name, and can repeat a request until it succeeds."""

    def __init__(self, cluster: Cluster, name: str = "c1") -> None:
        self.cluster = cluster
        self.name = name
        self.msg_id = 0

    async def once(self, node: str, seconds: float = 1.0, **body: Any) -> dict[str, Any] | None:
        """Return the reply, or None if the outcome is unknown: no answer, or the node died."""
        self.msg_id += 1
        try:
            reply = await self.cluster.call(self.name, node, body, self.msg_id, int(seconds * SECOND))
        except CallTimeoutError:
            return None
        return reply if reply.get("code") != TIMEOUT else None

    async def patient(self, node: str, **body: Any) -> dict[str, Any]:
        for _ in range(PATIENCE_S * 10):
            reply = await self.once(node, **body)
            if reply is not None and reply.get("code") not in (1, 11, 13):
                return reply
            await self.cluster.sleep_until(self.cluster.now() + SECOND // 20)
        raise AssertionError(f"{node} never answered {body}")


def script(folder: Path, code: str, interpreter: str = "/usr/bin/env python3") -> str:
    """Write an executable file, and return its path."""
    path = folder / "node.py"
    path.write_text(f"#!{interpreter}\n{textwrap.dedent(code)}")
    path.chmod(path.stat().st_mode | stat.S_IXUSR)
    return str(path)


ECHO = """
import json, sys
for line in sys.stdin:
    m = json.loads(line)
    body = m["body"]
    kind = body["type"]
    extra = {"echo": body["echo"]} if kind == "echo" else {}
    if kind == "shout":
        print("this is no message", flush=True)
    print(json.dumps({"src": m["dest"], "dest": m["src"],
                      "body": {"type": kind + "_ok", "in_reply_to": body["msg_id"], **extra}}), flush=True)
"""
