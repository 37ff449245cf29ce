"""The environment ``vm``. On the host it hands each run to a guest; there it is the environment ``process``."""

from __future__ import annotations

import fcntl
import gc
import random  # noqa: TID251 (it seeds the generator that client files use)
import shutil
from collections.abc import Callable, Coroutine, Sequence
from pathlib import Path
from typing import Any, BinaryIO

from harness.errors import UsageError
from harness.live import guest_kernel, interfaces, remedies
from harness.live.faults import lazyfs
from harness.live.processes import environment as own_processes
from harness.live.third_party import namespaces, processes
from harness.planning.environment import Cluster, Environment, Observer
from harness.planning.plan import Plan
from harness.planning.subject import Subject
from harness.planning.support import ALWAYS, Condition, Support
from harness.running.run import Outcome
from harness.storage.guest_file import TRACE
from harness.storage.provenance import local_objects
from harness.vm import build, inputs
lazy from harness.vm.runs import execute

RNDRESEEDCRNG = 0x5207


def _no_network_programs(subject: Subject) -> str:
    path = inputs.variables(subject.spec)["PATH"]
    missing = [program for program in namespaces.PROGRAMS if not shutil.which(program, path=path)]
    return f"the guest needs {', '.join(missing)} (Debian: iproute2, iptables, util-linux)" if missing else ""


_NETWORK_PROGRAMS = Condition(
    "iptables", _no_network_programs, remedies=lambda _: [remedies.NETWORK_PACKAGES]
)
_IN_GUEST = {
    interfaces.ROOT: _NETWORK_PROGRAMS,
    interfaces.ROOT_AND_TUN: _NETWORK_PROGRAMS,
    interfaces.SECCOMP: ALWAYS,
    interfaces.FUSE: Condition(
        "fusermount3", lambda _: lazyfs.missing_programs(), remedies=lambda _: remedies.for_fuse_programs()
    ),
}
"""a condition of local processes -> what remains of it in the guest, which has root and its own kernel"""


def _processes(subject: Subject) -> Environment:
    return own_processes.ENVIRONMENT if subject.adapter is None else processes.ENVIRONMENT


def support(subject: Subject) -> Support:
    native = _processes(subject).support(subject)
    conditions = {interface: _IN_GUEST.get(one, one) for interface, one in native.interfaces.items()}
    return Support(conditions, native.absent)


def check(subject: Subject) -> None:
    """Raise UsageError if a guest cannot execute the run."""
    spec = subject.spec
    if subject.adapter is None and spec.bin is None:
        raise UsageError(
            f"env: `vm` is for other programs; the protocol {spec.system} is deterministic in `sim`"
        )
    if local := local_objects(spec):
        raise UsageError(f"env: the guest cannot import {local[0]}; define it at the top level of a module")
    if not guest_kernel.is_running():
        build.cached_kernel()
    _processes(subject).check(subject)


def drive(
    subject: Subject,
    folder: Path,
    trace: BinaryIO,
    observers: Sequence[Observer],
    early: Observer,
    main: Callable[[Cluster], Coroutine[Any, Any, None]],
) -> dict[str, Any]:
    """In the guest, run processes between the two moments at which the kernel begins and ends its trace."""
    if not guest_kernel.is_running():
        raise UsageError("env: `vm` executes only whole runs; set `env` to `process`")
    _begin()
    try:
        world = _processes(subject).drive(subject, folder, trace, observers, early, main)
    finally:
        trace_hash = guest_kernel.ask("seal")
    return {**world, TRACE: f"{trace_hash:016x}"}


def _begin() -> None:
    """Make the guest's state independent of what it has imported and planned so far."""
    gc.collect()
    guest_kernel.tell("begin")
    with Path("/dev/urandom").open("rb") as device:
        fcntl.ioctl(device, RNDRESEEDCRNG)  # the kernel drops the random numbers that it has in stock
    random.seed()


def _execute_in_guest(planned: Plan, folder: Path) -> Outcome:
    return execute(planned, folder)


ENVIRONMENT = Environment(
    support, check, drive, execute_elsewhere=None if guest_kernel.is_running() else _execute_in_guest
)
