"""Explanations of why register transactions have no execution (checkers/txn/executions.py).

Usually each choice is forced, and checkers/txn/weighing.py can show one cycle. Otherwise the choices are listed.
"""

from __future__ import annotations

import numpy as np

from checkers.columns import Int64
from checkers.txn.descriptions import named, text
from checkers.txn.executions import ANY, NONADJACENT, SINGLE, Choice, ExecutionSearch, Refutation, rules_of
from checkers.txn.graph import Graph
from checkers.txn.isolation import NO_WRITE_ORDER
from checkers.txn.micro import Micro, W, scratch
from checkers.txn.registers import Accesses
from checkers.txn.verdict import AnomalyCollector
from checkers.txn.weighing import TRANSACTIONS_MAX, InferredCycle, weigh

CHOICES_SHOWN = 12
TRANSACTIONS_SHOWN = 3 * CHOICES_SHOWN

_TOO_LATE = {ANY: "after {}", NONADJACENT: "after the snapshot of {}", SINGLE: "{} does not depend on it"}
"""kind of cycle -> how a reader can have missed a later write"""


def forced_cycle(
    graph: Graph, accesses: Accesses, refutation: Refutation | None, forbidden: frozenset[str]
) -> InferredCycle | None:
    """Look for a cycle of forced choices in the whole history, or if that is long, in the part that was refuted."""
    if graph.txns <= TRANSACTIONS_MAX:
        return weigh(graph, accesses, forbidden)
    if refutation is None or len(refutation.nodes) > TRANSACTIONS_MAX:
        return None
    part, txns = _part(graph, refutation)
    found = weigh(part, accesses.among(txns), forbidden)
    return found.renumbered(txns.tolist()) if found else None


def _part(graph: Graph, refutation: Refutation) -> tuple[Graph, Int64]:
    """Return the subgraph that a refutation needs, and the original numbers of its transactions."""
    label = scratch(graph.nodes)
    label[refutation.nodes] = 0
    part, nodes = graph.inside(label)
    return part, nodes[: part.txns]


def report_choices(
    micro: Micro, graph: Graph, accesses: Accesses, refutation: Refutation, out: AnomalyCollector
) -> None:
    """Report a refutation, under the name of the weakest rule that its transactions cannot satisfy."""
    part, members = _part(graph, refutation)
    theirs = accesses.among(members)
    *weaker, strongest = rules_of(out.forbidden)
    broken = next((rule for rule in weaker if ExecutionSearch(part, theirs, rule).run()), strongest)
    choices = refutation.choices[:CHOICES_SHOWN]
    txns = members.tolist()
    if len(txns) > TRANSACTIONS_SHOWN:
        txns = np.unique([txn for choice in choices for txn in choice.txns]).tolist()
    names = {txn: f"T{number}" for number, txn in enumerate(txns, 1)}
    lines = list(dict.fromkeys(_sentence(micro, choice, names, strongest.kind) for choice in choices))
    if len(choices) < len(refutation.choices) or len(txns) < len(members):
        lines.append(f"The whole proof has {len(members):,} transactions, and not all of it is shown.")
    lines.append("In every case, the dependencies between the transactions form a forbidden cycle.")
    out.add(broken.anomaly, [refutation])
    key = micro.key_of(_write(micro, choices[0].other, choices[0].key))
    out.report(broken.anomaly, txns, "\n".join(lines), key)
    if not broken.level.suffix:
        out.kept[-1].data["kind"] = NO_WRITE_ORDER
    if len({choice.key for choice in refutation.choices}) > 1:
        del out.kept[-1].data["key"]


def _write(micro: Micro, txn: int, key: int) -> int:
    """Return a transaction's last write of a key."""
    return next(m for m in reversed(micro.of(txn)) if micro.key[m] == key and micro.f[m] == W)


def _sentence(micro: Micro, choice: Choice, names: dict[int, str], kind: str) -> str:
    key = named(micro.key_of(_write(micro, choice.other, choice.key)))
    other = names[choice.other]
    if choice.reader < 0:
        both = " and ".join(names[txn] for txn in sorted(choice.txns))
        return f"{both} both wrote {key}, so one of them committed before the snapshot of the other."
    reader = names[choice.reader]
    if choice.writer < 0:
        return f"{reader} read the initial value of {key}, so it does not depend on {other}, which wrote that key."
    writer = names[choice.writer]
    value = text(micro.value_of(_write(micro, choice.writer, choice.key)))
    return (
        f"{reader} read {key} as {value}, from {writer}. {other} also wrote that key, so it committed before "
        f"{writer}, or {_TOO_LATE[kind].format(reader)}."
    )
