"""Tells which environments and faults this machine offers, whatever the system."""

from __future__ import annotations

import shutil
from collections.abc import Iterator, Sequence
from contextlib import closing

from harness.doctor.rows import Row, Status
from harness.errors import UsageError
from harness.live import remedies
from harness.live.containers.engine import Engine
from harness.live.third_party import points
from harness.running.recording.resource_use import cores, free_memory_mb
from splitbrain_io.english import listing
from splitbrain_io.platforms import is_linux


def rows() -> Iterator[Row]:
    yield Row("simulation", Status.OK, "protocols, with all their faults")
    if is_linux():
        yield Row(
            "processes", Status.OK, f"kill, pause and restart; {cores():g} CPUs, {free_memory_mb()} MB free"
        )
        yield from _faults()
    else:
        yield Row("processes", Status.MISSING, "client files and --bin need Linux; use a virtual machine")
    yield _docker()
    has_git = shutil.which("git") is not None
    yield Row("git", Status.OK, "gates") if has_git else Row("git", Status.NOTE, "no gates; install git")


def _faults() -> Iterator[Row]:
    namespaces = remedies.for_namespaces()
    yield _row("partitions", "partition", namespaces)
    yield _row("packets", "link and lose-reply", [*namespaces, *remedies.for_tun()])
    yield _row("disks", "power-loss and disk", remedies.for_fuse())
    yield _row("clocks", "clock", remedies.for_clocks())
    why = points.missing()
    yield Row("crash points", Status.NOTE, why) if why else Row("crash points", Status.OK, "step")


def _row(part: str, faults: str, steps: Sequence[str]) -> Row:
    if not steps:
        return Row(part, Status.OK, faults)
    return Row(part, Status.MISSING, f"{faults} for third-party systems; {listing(steps, len(steps))}")


def _docker() -> Row:
    needing = "Compose files and --env docker"
    try:
        with closing(Engine()):
            return Row("docker", Status.OK, needing)
    except UsageError as e:
        return Row("docker", Status.NOTE, f"{needing} need an engine that `docker info` reaches ({e})")
