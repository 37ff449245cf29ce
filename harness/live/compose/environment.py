"""The ``docker`` environment for a Compose file."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from functools import partial
from pathlib import Path

from harness.errors import UsageError, as_usage_error
from harness.live.cluster import Hear, LiveCluster
from harness.live.compose.cluster import compose_cluster
from harness.live.compose.stack import created
from harness.live.containers.engine import require_local
from harness.live.containers.environment import Exits
from harness.live.drive import drive
from harness.live.interfaces import COMPOSE
from harness.live.settings import latency
from harness.live.third_party.pod import needs_tun
from harness.planning.compose_upgrades import compared, upgrade_of
from harness.planning.environment import Environment
from harness.planning.subject import Subject
from harness.systems.compose import project, safety
from harness.systems.compose.adapter import ComposeAdapter


def check(subject: Subject) -> None:
    """Raise UsageError if the stack cannot run here."""
    spec, adapter = subject.spec, subject.adapter
    assert isinstance(adapter, ComposeAdapter)
    safety.check(adapter.project)
    if spec.upgrade_from is not None:
        upgrade_of(spec)
    if not spec.traits.has_containers:
        raise UsageError(f"env: a Compose file runs in `docker`, not in `{spec.env}`")
    if spec.options.get("image"):
        raise UsageError("options.image: the images of a Compose file are named in that file")
    latency(spec)
    with as_usage_error(ValueError):
        adapter.check(subject.config)
    require_local(spec.system)


@asynccontextmanager
async def opened(subject: Subject, folder: Path, hear: Hear) -> AsyncIterator[LiveCluster]:
    """Yield a cluster whose services have not started yet, and remove the stack on exit."""
    spec, adapter = subject.spec, subject.adapter
    assert isinstance(adapter, ComposeAdapter)
    # Planning may have read the project long ago, before an `env_file` or an included file was edited.
    current = await asyncio.to_thread(project.read, adapter.project.files, adapter.project.settings)
    safety.check(current)
    base, folder = spec.options.get("base_image"), await asyncio.to_thread(folder.absolute)
    upgrade = None
    if spec.upgrade_from is not None:
        upgrade = await asyncio.to_thread(compared, current, spec.upgrade_from)
    creating = created(current, spec.groups, folder, base, needs_tun=needs_tun(subject), upgrade=upgrade)
    async with creating as (stack, client):
        with closing(Exits(client, asyncio.get_running_loop())) as exits:
            yield compose_cluster(subject, folder, COMPOSE.prepared(subject), stack, exits.watch, hear)


ENVIRONMENT = Environment(lambda _: COMPOSE, check, partial(drive, opened))
