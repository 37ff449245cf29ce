"""Register transactions (Maelstrom's txn-rw-register, Elle's rw-register). Unique values show what a read saw."""

from __future__ import annotations

from typing import Any

from workloads.generators import Gen, Spec
from workloads.keys import KEY_SKEW, Keys, sweep
from workloads.list_append import TransactionClient, Transactions
from workloads.options import Option, resolve
from workloads.port import Workload

OPTIONS = (
    Option("key_count", 8, 1, 10_000, "number of keys in use at a time"),
    Option("max_txn_length", 4, 1, 100, "maximum number of micro-operations per transaction"),
    Option(
        "max_writes_per_key", 32, 0, 1_000_000, "number of writes before a key is replaced; 0 means never"
    ),
    KEY_SKEW,
)


def generator(options: dict[str, Any]) -> Gen:
    """Return the generator of the main phase, which never ends."""
    o = resolve("txn-rw-register", OPTIONS, options)
    return Transactions(
        Keys.begin(o["key_count"], o["max_writes_per_key"], o["key_skew"]), o["max_txn_length"], 1, "w"
    )


def final(options: dict[str, Any]) -> Gen:
    """Return the final phase, in which each client thread reads every register, several per transaction."""
    o = resolve("txn-rw-register", OPTIONS, options)
    n = o["key_count"]

    def read(key: int) -> Spec:
        return "txn", None, [["r", k, None] for k in range(key, key + n)]

    return sweep(
        read, lambda op: any(micro[2] is not None for micro in op.value), n, n, per_op=o["max_txn_length"]
    )


WORKLOAD = Workload(
    name="txn-rw-register",
    doc="Transactions that read and write registers. Finds violations of transaction isolation.",
    protocol='`txn` (txn) carries a list of `["r", key, null]` and `["w", key, value]`. The response repeats '
    "`txn` with the read values filled in.",
    client=TransactionClient,
    generator=generator,
    final=final,
    reads=frozenset(),
    checkers=("rw-register", "stats", "availability", "progress"),
    requests=("txn",),
    options=OPTIONS,
)
