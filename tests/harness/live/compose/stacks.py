"""A real Compose stack."""

from __future__ import annotations

import asyncio
import os
import shutil
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import pytest

from harness.live import drive
from harness.live.cluster import LiveCluster
from harness.live.compose.environment import opened
from harness.live.containers.engine import LABEL
from harness.planning.plan import checked
from harness.planning.spec import RunSpec
from tests.harness.live.engines import held_engine

STACK = Path(__file__).parent / "stack"
SERVER = {"image": "splitbrain-base", "command": ["python3", "/server.py"]}
MOUNT = "./server.py:/server.py:ro"


@pytest.fixture(scope="module")
def engine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    with held_engine(tmp_path_factory) as client:
        yield client


@pytest.fixture
def stack(tmp_path: Path, engine: Any) -> Iterator[Path]:
    """A copy of the stand-in's Compose file. Afterwards, nothing of this process may be left on the engine."""
    yield shutil.copytree(STACK, tmp_path / "stack") / "compose.yaml"
    assert left(engine, os.getpid()) == []


def left(engine: Any, pid: int) -> list[str]:
    ours = {"label": LABEL}
    names = [name.lstrip("/") for c in engine.api.containers(all=True, filters=ours) for name in c["Names"]]
    names += [thing.name for kind in (engine.networks, engine.volumes) for thing in kind.list(filters=ours)]
    return [name for name in names if name.startswith(f"splitbrain-{pid}-")]


def rewrite(stack: Path, **services: dict[str, Any]) -> None:
    stack.write_text(
        repr({"services": {n: {**SERVER, "volumes": [MOUNT], **s} for n, s in services.items()}})
    )


def play(stack: Path, main: Callable[[LiveCluster], Awaitable[None]], **options: Any) -> Any:
    async def started(cluster: Any) -> None:
        await cluster.start_all()
        await main(cluster)

    subject = checked(RunSpec(system=str(stack), env="docker", workload="drivers", options=options))
    return drive.run(opened, subject, stack.parents[1], started)


async def get(cluster: LiveCluster, node: str, path: str) -> str:
    def ask() -> str:
        try:
            with urlopen(f"http://{cluster.address(node, 8000)}/{path}", timeout=10) as response:
                return response.read().decode()
        except OSError as e:
            return type(getattr(e, "reason", e)).__name__

    return await asyncio.to_thread(ask)
