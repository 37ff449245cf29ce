"""The ``sim`` environment, which runs the built-in systems in a deterministic simulator."""

from __future__ import annotations

import gc
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, BinaryIO

from msgspec.structs import replace

from harness.alarms import looking
from harness.errors import UsageError
from harness.planning.environment import Cluster, Environment, Observer
from harness.planning.run_options import LINK_BYTES_S, MALFORMED
from harness.planning.subject import Subject
from harness.sim import probes
from harness.sim.cluster import SimCluster, check_options
from harness.sim.hangs import HangDetector, SwallowedHangError
from harness.sim.interfaces import SIMULATOR
from harness.sim.malformed import send_malformed
from harness.sim.tap import Tap


def check(subject: Subject) -> None:
    """Raise UsageError for a run that cannot be simulated, or for wrong options of the simulation."""
    spec = subject.spec
    if spec.transport != "stdio":
        raise UsageError(
            f"transport: {spec.transport} is not available in simulation; set `env` to `process`"
        )
    if spec.bin is not None:
        raise UsageError(f"bin: {spec.bin}: --bin is not supported in simulation; set `env` to `process`")
    if subject.adapter is not None:
        raise UsageError(f"system: {spec.system} is not supported in simulation; set `env` to `process`")
    check_options(spec)


@contextmanager
def seldom_collecting() -> Iterator[None]:
    """Run the garbage collector less often, because most objects of a simulated run live until its end."""
    before = gc.get_threshold()
    gc.set_threshold(30_000, 10, 100)
    try:
        yield
    finally:
        gc.set_threshold(*before)


def drive(
    subject: Subject,
    folder: Path,
    trace: BinaryIO,
    observers: Sequence[Observer],
    early: Observer,
    main: Callable[[Cluster], Coroutine[Any, Any, None]],
    tap: Tap | None = None,
    *,
    checks_steps: bool = True,
) -> dict[str, Any]:
    """Run ``main`` in a simulated cluster (``Drive``). Observers see events as they happen, and ``tap`` all steps."""
    del folder
    assert subject.system is not None
    probes.attach()
    cluster = SimCluster(
        subject.spec,
        subject.system if checks_steps else replace(subject.system, step_invariants=()),
        subject.streams,
        trace,
        [*observers, early, *([tap.observe] if tap else [])],
        subject.on_message,
        tap.parts(LINK_BYTES_S.of(subject.spec)) if tap else None,
        on_step=subject.on_step,
    )

    async def whole() -> None:
        await main(cluster)
        cluster.conclude()
        if count := MALFORMED.of(subject.spec):
            await send_malformed(subject, cluster, count)

    with suppress(SwallowedHangError):
        with seldom_collecting(), looking(HangDetector(cluster.node_of, cluster.hang).look):
            cluster.drive(whole())
        cluster.audit()
    world = cluster.world
    probes.run_ended(subject.spec, world.steps)
    return {
        "delivered": world.delivered,
        "steps": world.steps,
        "hash": world.hash,
        "virtual_ns": world.time,
        "costs": cluster.costs()._asdict(),
        "idle": cluster.idle._asdict(),
    }


ENVIRONMENT = Environment(lambda _: SIMULATOR, check, drive)
