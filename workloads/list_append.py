"""Transactions of reads and appends to lists (Maelstrom's txn-list-append, Elle's list-append).

Every appended value is new, so a list that was read shows the order of the appends, and which transaction depends on
which.
"""

from __future__ import annotations

from typing import Any

import msgspec

from checkers.history import Op
from workloads.generators import PENDING, Context, Emission, Gen, Spec, invocation
from workloads.keys import KEY_SKEW, Keys, sweep
from workloads.options import Option, resolve
from workloads.port import Call, Workload
from workloads.probes import of_transactions
from workloads.replies import Micros, field, ok

OPTIONS = (
    Option("key_count", 8, 1, 10_000, "number of keys in use at a time"),
    Option("max_txn_length", 4, 1, 100, "maximum number of micro-operations per transaction"),
    Option(
        "max_writes_per_key", 32, 0, 1_000_000, "number of writes before a key is replaced; 0 means never"
    ),
    KEY_SKEW,
)


class Transactions(msgspec.Struct, frozen=True):
    """Generates random transactions, half reads and half writes. ``write`` is ``append`` or ``w``."""

    keys: Keys
    length_max: int
    next_value: int
    write: str = "append"

    def op(self, ctx: Context) -> Emission:
        if not ctx.free:
            return PENDING, self
        stream, keys, next_value = ctx.stream, self.keys, self.next_value
        txn: list[list[Any]] = []
        for _ in range(stream.between(1, self.length_max)):
            i = keys.pick(stream)
            key = keys.keys[i]
            if stream.below(2):
                txn.append(["r", key, None])
            else:
                txn.append([self.write, key, next_value])
                next_value += 1
                keys, _retired = keys.used(i)
        return invocation(ctx, "txn", None, txn), Transactions(keys, self.length_max, next_value, self.write)

    def update(self, _ctx: Context, _op: Op) -> Gen:
        return self


class TransactionClient:
    """Sends a whole transaction in one request, for txn-list-append and txn-rw-register."""

    async def invoke(self, op: Op, node: str, call: Call) -> Op:
        reply = await call(node, {"type": "txn", "txn": op.value})
        completion = ok(op, node, field(reply, "txn", Micros))
        completion.statements = reply.get("statements")
        return completion


def generator(options: dict[str, Any]) -> Gen:
    """Return the generator of the main phase, which never ends."""
    o = resolve("txn-list-append", OPTIONS, options)
    return Transactions(
        Keys.begin(o["key_count"], o["max_writes_per_key"], o["key_skew"]), o["max_txn_length"], 1
    )


def final(options: dict[str, Any]) -> Gen:
    """Return the final phase, in which each client thread reads every list, several per transaction."""
    return read_all(resolve("txn-list-append", OPTIONS, options))


def read_all(o: dict[str, Any]) -> Gen:
    """Read every key, with the resolved options ``o``. A key that was never written reads as null or []."""
    n = o["key_count"]

    def read(key: int) -> Spec:
        return "txn", None, [["r", k, None] for k in range(key, key + n)]

    return sweep(
        read,
        lambda op: any(micro[2] not in (None, []) for micro in op.value),
        n,
        n,
        per_op=o["max_txn_length"],
    )


WORKLOAD = Workload(
    name="txn-list-append",
    doc="Transactions that read and append to lists. Finds violations of transaction isolation.",
    protocol='`txn` (txn) carries a list of `["r", key, null]` and `["append", key, value]`. The response '
    "repeats `txn` with the read values filled in.",
    client=TransactionClient,
    generator=generator,
    final=final,
    probe=of_transactions("txn", "txn", "append"),
    reads=frozenset(),
    checkers=("list-append", "stats", "availability", "progress"),
    requests=("txn",),
    options=OPTIONS,
)
