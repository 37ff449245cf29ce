"""Multi-value registers (mv-register). Concurrent writes all stay, until a write that has seen them replaces them."""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from checkers.history import Op
from workloads import lww_register
from workloads.generators import Gen
from workloads.keys import sweep
from workloads.options import resolve
from workloads.port import Call, Workload
from workloads.probes import of_registers
from workloads.replies import field, ok

CRDT = "mv-register"
OPS_PER_KEY = 20
"""Keys are short-lived, because a later write hides a lost one from the final reads."""
OPTIONS = tuple(
    replace(option, default=OPS_PER_KEY) if option.name == "ops_per_key" else option
    for option in lww_register.OPTIONS
)


class MvClient:
    """A client for multi-value registers. A read returns the list of concurrent values at the node."""

    async def invoke(self, op: Op, node: str, call: Call) -> Op:
        body = {"type": op.f, "key": op.key, "crdt": CRDT}
        if op.f == "read":
            return ok(op, node, field(await call(node, body), "value", list[Any]))
        await call(node, {**body, "value": op.value})
        return ok(op, node, op.value)


def generator(options: dict[str, Any]) -> Gen:
    """Return the generator of the main phase, which never ends."""
    return replace(lww_register.generator(resolve(CRDT, OPTIONS, options)), keeps_empty_keys=True)


def final(options: dict[str, Any]) -> Gen:
    """Return the final phase, in which each client thread reads every key from its node."""
    o = resolve(CRDT, OPTIONS, options)
    return sweep(lambda key: ("read", key, None), lambda op: bool(op.value), o["keys"])


WORKLOAD = Workload(
    name=CRDT,
    doc="Registers that keep all concurrent writes. Finds updates that are lost, undone or applied twice.",
    protocol='`write` (key, value) and `read` (key) also carry `"crdt": "mv-register"`. A read lists all '
    "concurrent writes in `value`. `mv-register` is not a request, but a protocol must list it to declare its "
    "support.",
    client=MvClient,
    generator=generator,
    final=final,
    probe=of_registers("read", "write"),
    reads=frozenset({"read"}),
    checkers=("crdt", "convergence", "stats", "availability", "progress"),
    requests=("read", "write", CRDT),
    checker_options={"crdt": CRDT},
    options=OPTIONS,
)
