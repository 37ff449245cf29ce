"""The guarantee that each checker tests, in one sentence."""

from __future__ import annotations

from checkers.result import Result
from checkers.txn.isolation import FORBIDDEN

_PROMISES = {
    "accountability": "Honest members follow the voting rules; whoever breaks them is proved guilty, and "
    "nobody else is.",
    "adya-g2": "Of two inserts that each require the other to be absent, at most one succeeds.",
    "agreement": "Correct members decide one log: the same values in the same order, each asked for by somebody.",
    "availability": "Operations succeed, and do so again once a fault is healed.",
    "bank": "Each acknowledged transfer takes effect exactly once, and the total of all accounts never changes.",
    "bft-agreement": "Honest members decide one chain, each decision by a quorum, whatever liars say.",
    "bft-progress": "Honest members decide within a few rounds once nothing disturbs the network.",
    "bite": "The planned faults had an effect that was observed on the affected side.",
    "catch-up": "Every healthy node catches up with the others.",
    "causal": "A client that sees a write also sees everything that the write depends on.",
    "causal-register": "A client that sees a write also sees everything that the write depends on.",
    "causal-reverse": "A read that sees a write also sees every write that ended before that one began.",
    "convergence": "Once every fault is healed, all members come to the same state.",
    "counter": "The counter's value is the sum of what was added.",
    "crdt": "In the end every member has all updates that were acknowledged, merged.",
    "echo": "A reply repeats what was sent.",
    "elections": "While nothing disturbs them, nodes elect a leader and keep it.",
    "kafka": "A log delivers every acknowledged message, in order and at one offset.",
    "leadership": "One member leads at a time, and nobody disturbs it.",
    "leases": "A lease is held by one at a time, and nothing is done with it after its time.",
    "linearizability": "Linearizability: every operation seems to happen at one instant between its call and "
    "its answer.",
    "list-append": "Transactions keep their isolation level.",
    "lock": "A lock is held by one client at a time, and its fencing tokens grow.",
    "long-fork": "All readers see independent writes in the same order.",
    "membership": "Everybody knows which members run and which do not, once every fault is healed.",
    "monotonic": "A value that can only grow never goes back.",
    "pn-counter": "In the end every member shows the sum of all additions, each counted once.",
    "progress": "Operations succeed while a quorum is healthy, and on every node and key once faults are healed.",
    "queue": "A queue delivers only what was enqueued, and no more often than allowed.",
    "raft-invariants": "Raft's safety: one leader per term, logs agree, committed entries are durable, "
    "and each request is executed once.",
    "growth": "Snapshots keep the log and the memory of a node bounded.",
    "rest": "Members come to rest when nobody asks for anything.",
    "rw-register": "Transactions keep their isolation level.",
    "sessions": "A client sees its own writes, and never an older value than it has already seen.",
    "set": "The final read shows every acknowledged element, and none that nobody added.",
    "set-full": "An element that was acknowledged is seen by every later read.",
    "spreading": "What one member took comes to all others, in the time that is allowed.",
    "startup": "A node that is started comes to work, and does not crash on an exception.",
    "state-divergence": "Members that applied the same log have the same state.",
    "stats": "Enough operations succeed for the run to say something.",
    "invariants": "The invariants that the protocol states about its nodes hold after every step.",
    "storm": "Nodes come to rest between requests.",
    "takeover": "Once the leader is gone, another member takes the lead and serves clients in time.",
    "tasks": "A task is done once, by who holds it, after those that it depends on; nobody's death keeps it.",
    "tombstones": "Members eventually drop the tombstones of removed elements.",
    "total-queue": "A queue delivers everything that was enqueued, nothing else, and no more often than allowed.",
    "unique-ids": "No id is handed out twice.",
    "watch": "A watch delivers every change once, in order, and goes on where it was left.",
    "well-formed": "The history follows the rules that all checkers rely on.",
}
"""The guarantee that each built-in checker tests."""


_MODELS = {
    "read-uncommitted": "transactions do not overwrite one another's writes in a circle",
    "read-committed": "a transaction reads only what was committed",
    "cursor-stability": "a transaction reads only what was committed, and no update that it builds on is lost",
    "read-atomic": "a transaction sees all that another one wrote, or nothing of it",
    "causal-consistency": "a transaction that sees an effect also sees all that came before it",
    "repeatable-read": "what a transaction has read does not change before it ends",
    "snapshot-isolation": "a transaction reads from one state of the data, and never overwrites an update that it "
    "did not see",
    "serializable": "transactions seem to run one after another",
    "strict-serializable": "transactions seem to run one after another, in an order that respects real time",
}
"""model of consistency -> what it promises"""


_ANOMALY_PROMISES = dict.fromkeys(
    ("hasty-leader", "isolated-leader", "stale-leader"),
    "A leader's answers are up to date: they reflect all that was committed before the request.",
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
