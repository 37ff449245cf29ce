"""A store of keys whose values can be deleted: gets, puts, compare-and-sets and deletes of a few keys.

A deleted key reads like one that never existed, and a later put creates it again. Every put value is unique. In the
final phase, clients read every key at every node.
"""

from __future__ import annotations

from functools import partial
from typing import Any

import msgspec

from checkers.history import Op
from workloads import register
from workloads.generators import PENDING, Context, Emission, Gen
from workloads.keys import Keys, sweep
from workloads.options import Option, resolve
from workloads.port import Call, Workload
from workloads.probes import Send, Step, of_registers
from workloads.replies import ok

OPTIONS = (
    *register.OPTIONS,
    Option("delete_percent", 10, 0, 100, "percentage of operations that are replaced by deletes"),
)
NAMES = {"read": "get", "write": "put", "cas": "cas"}
"""operation of the register workload -> its name in this workload"""
REQUESTS = {name: request for request, name in NAMES.items()}


class Mix(msgspec.Struct, frozen=True):
    """A generator that wraps the register workload and turns ``delete_percent`` of its operations into deletes."""

    register: register.Mix
    delete_percent: int

    def op(self, ctx: Context) -> Emission:
        if not ctx.free:
            return PENDING, self
        emitted = self.register.op(ctx)
        assert emitted is not None
        op, after = emitted
        assert isinstance(op, Op)
        assert isinstance(after, register.Mix)
        if ctx.stream.below(100) < self.delete_percent:
            op = msgspec.structs.replace(op, f="delete", value=None)
        else:
            op = msgspec.structs.replace(op, f=NAMES[op.f])
        return op, Mix(after, self.delete_percent)

    def update(self, ctx: Context, op: Op) -> Gen:
        after = self.register.update(ctx, op)
        assert isinstance(after, register.Mix)
        return Mix(after, self.delete_percent)


class StoreClient(register.RegisterClient):
    """Sends lin-kv's requests, and ``delete``, which fails with code 20 if the key does not exist."""

    async def invoke(self, op: Op, node: str, call: Call) -> Op:
        if op.f == "delete":
            await call(node, {"type": "delete", "key": op.key})
            return ok(op, node, None)
        done = await super().invoke(msgspec.structs.replace(op, f=REQUESTS[op.f]), node, call)
        return msgspec.structs.replace(done, f=op.f)


def generator(options: dict[str, Any]) -> Gen:
    """Return the generator of the main phase, which never ends."""
    o = resolve("store", OPTIONS, options)
    n = o["keys"]
    mix = register.Mix(
        Keys.begin(n, o["ops_per_key"], o["key_skew"]), (None,) * n, 1, o["read_percent"], o["cas_percent"]
    )
    return Mix(mix, o["delete_percent"])


def final(options: dict[str, Any]) -> Gen:
    """Return the final phase: each thread reads keys 0, 1, ... until many are missing, as deletions leave gaps."""
    o = resolve("store", OPTIONS, options)
    return sweep(lambda key: ("get", key, None), lambda op: op.value is not None, 4 * o["keys"])


def _put_and_delete(key: Any) -> Step:
    async def attempt(send: Send, number: int) -> None:
        await send("put", key, number)
        await send("delete", key)

    return Step("delete", attempt)


WORKLOAD = Workload(
    name="store",
    doc="Like `register`, but keys are also deleted. Finds stale reads, lost updates and split brain.",
    protocol="`read` (key) returns `value`, or null if the key is absent. `write` (key, value) and `cas` (key, "
    "from, to) change it. `delete` (key) fails with error 20 if the key is absent.",
    client=StoreClient,
    generator=generator,
    final=final,
    probe=of_registers("get", "put", cas=partial(register.write_and_cas, "put"), delete=_put_and_delete),
    reads=frozenset({"get"}),
    checkers=("linearizability", "stats", "availability", "progress"),
    requests=("read", "write", "cas", "delete"),
    checker_options={"model": "kv"},
    options=OPTIONS,
    spare={"cas": {"cas_percent": 0}},
)
