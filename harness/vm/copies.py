"""Starts a run in a copy of a booted guest. A process keeps its guests, so that each boots only once."""

from __future__ import annotations

import atexit
import compileall
import sys
import sysconfig
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from importlib import import_module
from pathlib import Path

import msgspec

from harness.planning.plan import Plan
from harness.planning.run_options import GUEST_MEMORY_MB, GUEST_SEED
from harness.storage.provenance import PACKAGES, own_files
from harness.vm import build, inputs, messages
from harness.vm.machine import Machine
from harness.vm.messages import Kind, Order, Request
from splitbrain_loader.names import ROOT

LIBRARIES = ("stdlib", "purelib", "platlib")

_idle: list[Machine] = []


def order_of(planned: Plan) -> Order:
    seed = GUEST_SEED.of(planned.spec)
    return Order(planned.spec.seed if seed is None else seed)


@contextmanager
def started(planned: Plan, order: Order) -> Iterator[Machine]:
    """Yield the machine whose copy executes a run. The block reads its last message, or closes it."""
    spec = planned.spec
    named = [*own_files(spec), *filter(None, [spec.bin])]
    files = [str(path) for name in named for path in (Path(name).absolute(), Path(name).resolve())]
    request = Request(
        spec, planned.schedule, str(Path.cwd()), inputs.variables(spec), inputs.search_path, files
    )
    machine = _booted(GUEST_MEMORY_MB.of(spec))
    try:
        with machine.on_own_cpu():
            machine.watchdog.reset()
            machine.send(order.packed() + messages.encode(Kind.REQUEST, msgspec.json.encode(request)))
            yield machine
    except BaseException:
        machine.close()
        raise
    if machine.is_open:
        _idle.append(machine)


@atexit.register
def shut_down() -> None:
    """End this process's idle guests."""
    while _idle:
        _idle.pop().close()


def _booted(memory_mb: int) -> Machine:
    with suppress(IndexError):
        machine = _idle.pop()
        if machine.memory_mb == memory_mb and machine.is_open:
            return machine
        machine.close()
    _write_bytecode()
    return Machine(build.cached_kernel(), memory_mb)


def _write_bytecode() -> None:
    """Compile the modules that the guest imports. It would do so at each boot, until the host happened to.

    The user's own modules are left alone, because a gate must not change the working tree.
    """
    installed = tuple(f"{directory}/" for directory in {sysconfig.get_path(name) for name in LIBRARIES})
    for module in ("warm", "guest.init", "guest.inspector", "guest.runner"):
        import_module(f"{__package__}.{module}")
    for package in PACKAGES:
        compileall.compile_dir(ROOT / package, quiet=2)
    for loaded in list(sys.modules.values()):
        file = getattr(loaded, "__dict__", {}).get("__file__")
        if isinstance(file, str) and file.endswith(".py") and file.startswith(installed):
            compileall.compile_file(file, quiet=2)
