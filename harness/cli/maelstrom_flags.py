"""Says what to use in place of a flag of Maelstrom's, because the most similar name is usually a wrong guess."""

from __future__ import annotations

from collections.abc import Container

EQUIVALENTS = {
    "-w": "--workload NAME",
    "--node-count": "--nodes N",
    "--nemesis-interval": "--interval S",
    "--latency": "--option 'latency={mean_us: N, min_us: 0}', in microseconds",
    "--latency-dist": "--option 'latency={mean_us: N, min_us: 0, dist: exponential}'",
    "--consistency-models": "--promise consistency=MODEL",
    "--availability": "--option 'checker={min_ok_fraction: F}'",
    "--key-count": "--option 'workload={key_count: N}' for transactions, or else `keys`",
    "--max-txn-length": "--option 'workload={max_txn_length: N}'",
    "--max-writes-per-key": "--option 'workload={max_writes_per_key: N}'",
}
"""Maelstrom's flag -> ours, in a command that runs a system"""
OF_HISTORIES = {"-w": "--workload NAME", "--consistency-models": "--model MODEL"}
"""the same in a command that checks a history"""
LOGGED = "the run's directory always has the nodes' logs and messages"
NEEDLESS = {
    "--log-stderr": LOGGED,
    "--log-net-send": LOGGED,
    "--log-net-recv": LOGGED,
    "--test-count": "for several runs, use `splitbrain hunt` or the `seeds` of a campaign",
    "--topology": "the topology that nodes are offered is fixed",
}
"""Maelstrom's flag without an equivalent -> a remark"""


def advice(flag: str, available: Container[str]) -> str:
    """Return what replaces ``flag`` in a command with the ``available`` flags, or "" if nothing is known."""
    is_check = "--model" in available
    ours = (OF_HISTORIES if is_check else EQUIVALENTS).get(flag, "")
    if ours.partition(" ")[0] in available:
        return f"use {ours}"
    return NEEDLESS.get(flag, "") if "--bin" in available else ""
