"""Register transactions (Maelstrom's txn-rw-register, Elle's rw-register). Unique values show what a read saw."""

from __future__ import annotations

from typing import Any

from workloads.generators import Gen
from workloads.keys import Keys
from workloads.list_append import OPTIONS, TransactionClient, Transactions, read_all
from workloads.options import resolve
from workloads.port import Workload
from workloads.probes import of_transactions


def generator(options: dict[str, Any]) -> Gen:
    """Return the generator of the main phase, which never ends."""
    o = resolve("txn-rw-register", OPTIONS, options)
    return Transactions(
        Keys.begin(o["key_count"], o["max_writes_per_key"], o["key_skew"]), o["max_txn_length"], 1, "w"
    )


def final(options: dict[str, Any]) -> Gen:
    """Return the final phase, in which each client thread reads every register, several per transaction."""
    return read_all(resolve("txn-rw-register", OPTIONS, options))


WORKLOAD = Workload(
    name="txn-rw-register",
    doc="Transactions that read and write registers. Finds violations of transaction isolation.",
    protocol='`txn` (txn) carries a list of `["r", key, null]` and `["w", key, value]`. The response repeats '
    "`txn` with the read values filled in.",
    client=TransactionClient,
    generator=generator,
    final=final,
    probe=of_transactions("txn", "txn", "w"),
    reads=frozenset(),
    checkers=("rw-register", "stats", "availability", "progress"),
    requests=("txn",),
    options=OPTIONS,
)
