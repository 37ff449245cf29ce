"""The guarantee that each checker tests, in one sentence."""

from __future__ import annotations

from checkers.result import Result
from checkers.txn.isolation import FORBIDDEN

_PROMISES = {
    "accountability": "Honest nodes follow the voting rules. Any node that breaks the rules is proven "
    "guilty, and no honest node is accused.",
    "adya-g2": "At most one insert-if-absent transaction succeeds for each key.",
    "agreement": "Correct nodes agree on the values in the log and on their order. Every value comes "
    "from a client request.",
    "availability": "The system serves requests, and recovers after a fault is healed.",
    "bank": "Each acknowledged transfer takes effect exactly once, and the total of all accounts never changes.",
    "bft-agreement": "No matter what Byzantine nodes send, honest nodes agree on one chain and decide "
    "only with a quorum of votes.",
    "bft-progress": "Honest nodes decide within a few rounds once the network is stable.",
    "bite": "The planned faults had an observable effect on their targets.",
    "catch-up": "Every healthy node catches up with the others.",
    "causal": "A client that sees a write also sees everything that the write depends on.",
    "causal-register": "A client that sees a write also sees everything that the write depends on.",
    "causal-reverse": "If one write completes before another begins, any read that sees the second "
    "write also sees the first.",
    "convergence": "Once every fault is healed, all nodes converge to the same state.",
    "counter": "The counter's value is the sum of all increments.",
    "crdt": "Every node eventually merges all acknowledged updates.",
    "echo": "Each response echoes the payload of its request.",
    "elections": "In the absence of faults, the nodes elect a leader and keep it.",
    "kafka": "A log delivers every acknowledged message in order, and each message has exactly one offset.",
    "leadership": "There is one leader at a time, and other nodes do not disrupt it.",
    "leases": "A lease has one holder at a time, and is not used after it expires.",
    "linearizability": "Linearizability: every operation appears to take effect atomically between its invocation "
    "and its response.",
    "list-append": "Transactions satisfy their isolation level.",
    "lock": "A lock is held by one client at a time, and each new holder gets a higher fencing token.",
    "long-fork": "All readers see independent writes in the same order.",
    "membership": "Once every fault is healed, every node knows which members are up and which are down.",
    "monotonic": "A monotonic value never decreases.",
    "pn-counter": "Every node eventually reports the sum of all increments, each counted once.",
    "progress": "Operations succeed while a quorum is healthy. Once faults are healed, operations "
    "succeed on every node and for every key.",
    "queue": "A queue delivers only what was enqueued, and does not exceed the allowed number of redeliveries.",
    "raft-invariants": "Raft's safety properties: there is one leader per term, logs agree, committed entries are "
    "durable, and each request is executed once.",
    "growth": "Snapshots keep each node's log size and memory use bounded.",
    "rest": "Nodes become idle when clients send no requests.",
    "rw-register": "Transactions satisfy their isolation level.",
    "sessions": "A client sees its own writes, and never sees a value older than one it has already seen.",
    "set": "The final read contains every acknowledged element, and no element that was never added.",
    "set-full": "Every acknowledged element is visible to every later read.",
    "spreading": "Once a node accepts an update, the update reaches all other nodes within the time limit.",
    "startup": "Every node starts successfully and does not crash with an exception.",
    "state-divergence": "Nodes that applied the same log have the same state.",
    "stats": "Enough operations succeed for the run to be meaningful.",
    "invariants": "The protocol's own invariants hold after every step.",
    "storm": "Nodes become idle between requests.",
    "takeover": "When the leader fails, another node takes over and serves clients within the time limit.",
    "tasks": "Each task is completed once, after its dependencies are done. Only the current holder can complete it. "
    "A dead worker's tasks are released.",
    "tombstones": "Nodes eventually drop the tombstones of removed elements.",
    "total-queue": "A queue delivers everything that was enqueued and nothing else. It does not exceed the "
    "allowed number of redeliveries.",
    "unique-ids": "No ID is issued twice.",
    "voter-replacement": "A dead voter is replaced by a healthy node, and a healthy voter is never replaced.",
    "watch": "A watch delivers every change once, in order, and resumes where it left off.",
    "well-formed": "The history is well-formed, so the other checkers can analyze it.",
}
"""The guarantee that each built-in checker tests."""


_MODELS = {
    "read-uncommitted": "there are no write cycles (dirty writes) between transactions",
    "read-committed": "a transaction reads only committed data",
    "cursor-stability": "a transaction reads only committed data, and updates are not lost",
    "read-atomic": "a transaction sees either all of another transaction's writes or none of them",
    "causal-consistency": "a transaction that sees an effect also sees everything that causally precedes it",
    "repeatable-read": "data that a transaction has read does not change before the transaction ends",
    "snapshot-isolation": "a transaction reads from a single snapshot, and never overwrites an update that it did "
    "not see",
    "serializable": "transactions appear to run one at a time",
    "strict-serializable": "transactions appear to run one at a time, in an order that respects real time",
}
"""What each consistency model guarantees."""


_ANOMALY_PROMISES = dict.fromkeys(
    ("hasty-leader", "isolated-leader", "stale-leader"),
    "A leader's responses are up to date: they reflect everything that was committed before the request.",
)
"""The guarantees, by anomaly type, that are narrower than the guarantee of the anomaly's checker."""


def promise(result: Result, anomaly_type: str = "") -> str:
    """Describe the guarantee that the result's checker tests, such as the requested transaction isolation level."""
    if anomaly_type in _ANOMALY_PROMISES:
        return _ANOMALY_PROMISES[anomaly_type]
    model = result.coverage.get("model")
    if isinstance(model, str) and model in FORBIDDEN:
        name = model.replace("-", " ").capitalize()
        return f"{name}: {_MODELS[model]}." if model in _MODELS else f"{name} of transactions."
    # The checker's name may be followed by a space and a file name; ignore that suffix.
    return _PROMISES.get(result.checker.partition(" ")[0], "")
