"""Last-write-wins registers (lww-register): clients write and read a few keys.

Every written value is unique, so a read identifies the write that it saw. Each client always uses the same node. At
the end clients read every key at every node.
"""

from __future__ import annotations

from typing import Any

from checkers.history import Op
from workloads import register
from workloads.generators import Gen
from workloads.keys import Keys
from workloads.options import resolve
from workloads.port import Call, Workload
from workloads.probes import of_registers
from workloads.replies import ok

OPTIONS = tuple(option for option in register.OPTIONS if option.name != "cas_percent")


class LwwClient(register.RegisterClient):
    """A register client that also records each write's last-write-wins timestamp, if the node returns one."""

    async def invoke(self, op: Op, node: str, call: Call) -> Op:
        if op.f == "read":
            return await super().invoke(op, node, call)
        reply = await call(node, {"type": "write", "key": op.key, "value": op.value})
        return ok(op, node, {"timestamp": reply["timestamp"]} if "timestamp" in reply else op.value)


def generator(options: dict[str, Any]) -> register.Mix:
    """Return the generator of the main phase, which never ends."""
    o = resolve("lww-register", OPTIONS, options)
    n = o["keys"]
    return register.Mix(Keys.begin(n, o["ops_per_key"], o["key_skew"]), (None,) * n, 1, o["read_percent"], 0)


def final(options: dict[str, Any]) -> Gen:
    """Return the final phase, in which each client thread reads every key from its node."""
    return register.final(resolve("lww-register", OPTIONS, options))


WORKLOAD = Workload(
    name="lww-register",
    doc="Last-write-wins registers. Finds updates that are lost, undone or applied twice.",
    protocol="`write` (key, value) sets a register, and `read` (key) returns `value`.",
    client=LwwClient,
    generator=generator,
    final=final,
    probe=of_registers("read", "write"),
    reads=frozenset({"read"}),
    checkers=("sessions", "crdt", "convergence", "stats", "availability", "progress"),
    requests=("read", "write"),
    checker_options={"crdt": "lww-register"},
    options=OPTIONS,
)
