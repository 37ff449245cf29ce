"""Registers: reads, writes and compare-and-sets of a few keys (Maelstrom's lin-kv).

Every written value is unique, so a read identifies the write that it saw. A cas (compare-and-set) expects the value
that was last seen, so a good share of them succeed. If clients never collide, one expects an outdated value. At the
end clients read every key at every node.
"""

from __future__ import annotations

from functools import partial
from typing import Any

import msgspec

from checkers.history import Op
from checkers.runs.stats import error_code
from workloads.generators import PENDING, Context, Emission, Gen, invocation
from workloads.keys import KEY_SKEW, Keys, sweep
from workloads.options import Option, resolve
from workloads.port import Call, CallError, Workload
from workloads.probes import Send, Step, of_registers
from workloads.replies import field, ok

KEY_DOES_NOT_EXIST = 20
ECHO_MAX = 1000
"""No cas expects a longer value than this. Nobody wrote it, and the history would have it again with each."""
UNOPPOSED_MAX = 50
"""If the first so many compare-and-sets all succeed, clients send outdated ones until one is rejected."""
BRIEF_USES = 2
"""If keys are replaced this soon, even a short outage would leave a series of empty ones."""
OPTIONS = (
    Option("keys", 8, 1, 10_000, "number of keys in use at a time"),
    Option("ops_per_key", 500, 0, 1_000_000, "number of operations before a key is replaced; 0 means never"),
    Option("read_percent", 50, 0, 100, "percentage of operations that are reads"),
    Option(
        "cas_percent", 20, 0, 100, "percentage of operations that are compare-and-sets; the rest are writes"
    ),
    KEY_SKEW,
)


class Mix(msgspec.Struct, frozen=True):
    """The generator of reads, writes and compare-and-sets.

    ``seen[i]`` is the last value observed for ``keys.keys[i]``, or None. ``fresh`` is the next unused value.
    """

    keys: Keys
    seen: tuple[Any, ...]
    fresh: int
    read_percent: int
    cas_percent: int
    unopposed: int | None = 0
    """how many compare-and-sets have succeeded; None once one was rejected"""
    keeps_empty_keys: bool = False
    """whether a key stays in use until it has a value; the final reads stop at a series of empty keys"""

    def op(self, ctx: Context) -> Emission:
        if not ctx.free:
            return PENDING, self
        stream, keys = ctx.stream, self.keys
        i = keys.pick(stream)
        kind = stream.below(100)
        key, seen, fresh = keys.keys[i], self.seen, self.fresh
        if kind < self.read_percent:
            op = invocation(ctx, "read", key)
        elif kind < self.read_percent + self.cas_percent and seen[i] is not None:
            op = invocation(ctx, "cas", key, [seen[i], fresh])
            fresh += 1
        else:
            op = invocation(ctx, "write", key, fresh)
            fresh += 1
        after, retired = keys.used(i)
        if retired and self.keeps_empty_keys and not seen[i]:
            after = keys
        elif retired:
            seen = (*seen[:i], None, *seen[i + 1 :])
        return op, Mix(
            after, seen, fresh, self.read_percent, self.cas_percent, self.unopposed, self.keeps_empty_keys
        )

    def update(self, _ctx: Context, op: Op) -> Gen:
        unopposed = self.unopposed
        if unopposed is not None and op.f == "cas":
            if op.type == "fail" and error_code(op.error) != KEY_DOES_NOT_EXIST:
                return msgspec.structs.replace(self, unopposed=None)
            if unopposed == UNOPPOSED_MAX:
                return self  # ``seen`` keeps the value that this one replaced
            unopposed += 1
        if op.type != "ok" or op.key not in self.keys.keys:
            return self
        i = self.keys.keys.index(op.key)
        value = op.value[1] if op.f == "cas" else op.value
        if isinstance(value, (str, list, dict)) and len(str(value)) > ECHO_MAX:
            return self
        seen = (*self.seen[:i], value, *self.seen[i + 1 :])
        return Mix(
            self.keys, seen, self.fresh, self.read_percent, self.cas_percent, unopposed, self.keeps_empty_keys
        )


class RegisterClient:
    """Sends lin-kv's requests. A key that does not exist reads as None."""

    async def invoke(self, op: Op, node: str, call: Call) -> Op:
        if op.f == "read":
            try:
                reply = await call(node, {"type": "read", "key": op.key})
            except CallError as e:
                if e.code != KEY_DOES_NOT_EXIST:
                    raise
                return ok(op, node, None)
            return ok(op, node, field(reply, "value"))
        if op.f == "write":
            await call(node, {"type": "write", "key": op.key, "value": op.value})
        else:
            old, new = op.value
            await call(node, {"type": "cas", "key": op.key, "from": old, "to": new})
        return ok(op, node, op.value)


def generator(options: dict[str, Any]) -> Gen:
    """Return the generator of the main phase, which never ends."""
    o = resolve("register", OPTIONS, options)
    n = o["keys"]
    return Mix(
        Keys.begin(n, o["ops_per_key"], o["key_skew"]),
        (None,) * n,
        1,
        o["read_percent"],
        o["cas_percent"],
        keeps_empty_keys=0 < o["ops_per_key"] <= BRIEF_USES,
    )


def final(options: dict[str, Any]) -> Gen:
    """Return the final phase, in which each client thread reads every key from its node."""
    o = resolve("register", OPTIONS, options)
    return sweep(lambda key: ("read", key, None), lambda op: op.value is not None, o["keys"])


def write_and_cas(write: str, key: Any) -> Step:
    """Return the probe's compare-and-set, which expects a value that it has just written."""

    async def attempt(send: Send, number: int) -> None:
        await send(write, key, number)
        await send("cas", key, [number, number + 1])

    return Step("cas", attempt)


WORKLOAD = Workload(
    name="register",
    doc="Reads, writes and compare-and-sets of a few keys. Finds stale reads, lost updates and split brain.",
    protocol="`read` (key) returns `value`, or null if the key is absent. `write` (key, value) and `cas` (key, "
    "from, to) change it.",
    client=RegisterClient,
    generator=generator,
    final=final,
    probe=of_registers("read", "write", cas=partial(write_and_cas, "write")),
    reads=frozenset({"read"}),
    checkers=("linearizability", "stats", "availability", "progress"),
    requests=("read", "write", "cas"),
    options=OPTIONS,
    spare={"cas": {"cas_percent": 0}},
)
