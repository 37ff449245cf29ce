"""Consistency models, the anomalies that each forbids, and the models that an anomaly rules out.

| anomaly | meaning |
|---|---|
| G0 | a cycle of ww edges only: dirty write |
| G1a, G1b | a read of an aborted value; a read of a value that its own writer overwrote |
| G1c | a cycle of ww and wr edges, with at least one wr |
| G-single | a cycle with exactly one rw: read skew |
| G-nonadjacent | a cycle with several rw, no two of them adjacent |
| G2-item | a cycle with several rw: write skew |
| OTV | observed transaction vanishes: a fractured read whose stale read comes after the fresh one |
| fractured-read | a read missed a part of a transaction whose other writes were seen: a cycle of one rw and one wr |
| causality-violation | a read missed a write in its causal past: a cycle of one rw plus wr and process edges |
| lost-update | several transactions read one version, and each overwrote it |
| G-cursor | a transaction read a version and overwrote a later one; reported if G-single is allowed |
| dirty-update | a committed append on top of an aborted one |
| internal | a transaction contradicts its own reads and writes |
| future-read | a transaction reads a value that it writes only later |
| incompatible-order | two reads of a list, neither a prefix of the other; or a transaction's appends reversed |
| duplicate-elements | an element is in a list twice |
| garbage-read | a value that was never written |
| cyclic-versions | the inferred version order of a register has a cycle |

``-process`` and ``-realtime`` variants need the order of one process, or real time, to close the cycle.
fractured-read and causality-violation are reported only if the model allows G-single, and OTV only if it allows
fractured reads too.

Sources: Adya 1999 (PL-1 to PL-3, PL-2L, PL-2+, PL-CS, PL-MSR, PL-FCV, PL-SI, PL-3U, PL-SS); Bailis et al., VLDB 2013;
Cerone, Bernardi and Gotsman, CONCUR 2015 (read atomic to snapshot isolation by axioms); Cerone, Gotsman and Yang,
DISC 2015 (parallel snapshot isolation has no cycle with fewer than two rw); Bouajjani et al., POPL 2017 (causality
includes process order, so snapshot isolation alone does not imply causal consistency); Daudjee and Salem 2004 and
2006 (strong session models). Where these papers do not say which anomaly or model implies another, this module
follows Elle. Models that differ only in predicate reads are left out.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from difflib import get_close_matches
from itertools import pairwise

from checkers.declarations import Anomalies, AnomalyType, Evidence

CYCLES = ("G0", "G1c", "G-single", "G-nonadjacent", "G2-item")
VARIANTS = ("", "-process", "-realtime")

DEFAULT = "strict-serializable"

IF_WEAKER = (
    "If the system allows this, pass `--model read-committed` to `check`, or `--promise "
    "consistency=read-committed` to a run."
)
"""the last sentence about an anomaly that a system may well allow"""

NON_REPEATABLE = "non-repeatable-read"
NO_SKEW = "no-serial-order"
"""the kind of a G2-item whose cycle is not one of transactions that each read what the next one overwrites"""
NO_WRITE_ORDER = "no-write-order"
"""the kind of an anomaly whose cycle depends on the order of writes, each order having one"""
_UNORDERED = {NO_WRITE_ORDER: "no order of the writes explains what the transactions read"}
_KIND_TITLES = {
    NON_REPEATABLE: "non-repeatable read (G-single)",
    NO_SKEW: "anti-dependency cycle (G2-item)",
    NO_WRITE_ORDER: "dependency cycle in every write order",
}

STRONGER: dict[str, tuple[str, ...]] = {
    "read-uncommitted": (),
    "read-committed": ("read-uncommitted",),
    "cursor-stability": ("read-committed",),
    "monotonic-view": ("read-committed",),
    "monotonic-snapshot-read": ("read-committed",),
    "consistent-view": ("cursor-stability", "monotonic-view"),
    "forward-consistent-view": ("consistent-view",),
    "update-serializable": ("forward-consistent-view",),
    "monotonic-atomic-view": ("read-committed",),
    "read-atomic": ("monotonic-atomic-view",),
    "update-atomic": ("read-atomic",),
    "prefix-consistency": ("read-atomic",),
    "parallel-snapshot-isolation": ("update-atomic",),
    "repeatable-read": ("cursor-stability", "monotonic-atomic-view"),
    "snapshot-isolation": (
        "forward-consistent-view",
        "monotonic-atomic-view",
        "monotonic-snapshot-read",
        "parallel-snapshot-isolation",
        "prefix-consistency",
    ),
    "serializable": ("repeatable-read", "snapshot-isolation", "update-serializable"),
    "strong-session-read-uncommitted": ("read-uncommitted",),
    "strong-session-read-committed": ("read-committed", "strong-session-read-uncommitted"),
    "causal-consistency": ("read-atomic", "strong-session-read-committed"),
    "strong-session-snapshot-isolation": ("snapshot-isolation", "causal-consistency"),
    "strong-session-serializable": ("serializable", "strong-session-snapshot-isolation"),
    "strong-read-uncommitted": ("strong-session-read-uncommitted",),
    "strong-read-committed": ("strong-session-read-committed", "strong-read-uncommitted"),
    "strong-snapshot-isolation": ("strong-session-snapshot-isolation", "strong-read-committed"),
    "strict-serializable": ("strong-session-serializable", "strong-snapshot-isolation"),
}
"""model -> the next weaker models, which it implies. In this table weaker models stand before stronger ones."""

ALIASES = {
    "PL-1": "read-uncommitted",
    "PL-2": "read-committed",
    "PL-CS": "cursor-stability",
    "PL-2L": "monotonic-view",
    "PL-MSR": "monotonic-snapshot-read",
    "PL-2+": "consistent-view",
    "PL-FCV": "forward-consistent-view",
    "PL-3U": "update-serializable",
    "PL-2.99": "repeatable-read",
    "PL-SI": "snapshot-isolation",
    "PL-3": "serializable",
    "conflict-serializable": "serializable",
    "PL-SS": "strict-serializable",
    "strong-serializable": "strict-serializable",
    "causal-cerone": "causal-consistency",
    "prefix": "prefix-consistency",
}
"""other names of models, including Adya's"""

_PROSCRIBED: dict[str, tuple[str, ...]] = {
    "read-uncommitted": ("G0", "duplicate-elements", "garbage-read", "cyclic-versions"),
    "read-committed": ("G1a", "G1b", "G1c"),
    "cursor-stability": ("lost-update", "G-cursor"),
    "monotonic-view": ("OTV",),
    "monotonic-atomic-view": ("OTV",),
    "consistent-view": ("G-single",),
    "read-atomic": ("internal", "fractured-read"),
    "update-atomic": ("lost-update",),
    "parallel-snapshot-isolation": ("G-single",),
    "snapshot-isolation": ("G-nonadjacent",),
    "repeatable-read": ("G2-item",),
    "serializable": ("internal", "G2-item"),
    "strong-session-read-uncommitted": ("G0-process",),
    "strong-session-read-committed": ("G1c-process",),
    "causal-consistency": ("causality-violation",),
    "strong-session-snapshot-isolation": ("G-nonadjacent-process",),
    "strong-session-serializable": ("G2-item-process",),
    "strong-read-uncommitted": ("G0-realtime",),
    "strong-read-committed": ("G1c-realtime",),
    "strong-snapshot-isolation": ("G-nonadjacent-realtime",),
    "strict-serializable": ("G2-item-realtime",),
}
"""model -> the anomalies that it forbids and weaker models allow"""

IMPLIES: dict[str, tuple[str, ...]] = {
    **{
        cycle + variant: tuple(
            implied
            for implied in (
                *(stronger + variant for stronger in more),
                *(cycle + after for before, after in pairwise(VARIANTS) if before == variant),
            )
        )
        for cycle, more in zip(CYCLES, (("G1c",), (), ("G-nonadjacent",), ("G2-item",), ()), strict=True)
        for variant in VARIANTS
    },
    "future-read": ("G1c",),
    "incompatible-order": ("G1a",),
    "dirty-update": ("G1a",),
    "lost-update": ("G2-item",),
    "G-cursor": ("G-single",),
    "OTV": ("fractured-read",),
    "fractured-read": ("causality-violation", "G-single"),
    "causality-violation": ("G-single-process",),
}
"""Anomaly -> more general anomalies, of which it is a special case. For example, each lost update is a G2-item. So a
model that forbids G2-item forbids lost updates, too.
"""


def _implying(anomalies: Iterable[str]) -> frozenset[str]:
    """Return these anomalies, and all that imply one of them."""
    found = set(anomalies)
    while more := {a for a, implied in IMPLIES.items() if a not in found and not found.isdisjoint(implied)}:
        found |= more
    return frozenset(found)


def _forbidden() -> dict[str, frozenset[str]]:
    direct: dict[str, frozenset[str]] = {}
    for model, weaker in STRONGER.items():
        direct[model] = frozenset(_PROSCRIBED.get(model, ())).union(*(direct[w] for w in weaker))
    return {model: _implying(anomalies) for model, anomalies in direct.items()}


FORBIDDEN: Mapping[str, frozenset[str]] = _forbidden()
"""model -> every type of anomaly that its histories cannot have"""


def _ordered_cycle(name: str, meaning: str, title: str = "dependency cycle") -> AnomalyType:
    """Declare a cycle that only process order or real time closes."""
    return AnomalyType(name, meaning, kinds=_UNORDERED, title=f"{title} ({name})", kind_titles=_KIND_TITLES)


ANOMALIES = Anomalies(
    AnomalyType(
        "duplicate-elements",
        "an element appears more than once in a list",
        title="duplicate write",
        evidence=Evidence.MISREAD,
    ),
    AnomalyType("garbage-read", "a read returned a value that was never written"),
    AnomalyType(
        "incompatible-order",
        "the reads of a list fit no single sequence of appends",
        title="incompatible reads",
    ),
    AnomalyType("internal", "a transaction contradicted its own earlier reads or writes"),
    AnomalyType("future-read", "a transaction read its own write before making that write"),
    AnomalyType(
        "G1a",
        "a transaction read a value written by a failed transaction (aborted read)",
        title="aborted read (G1a)",
        evidence=Evidence.MISREAD,
    ),
    AnomalyType(
        "G1b",
        "a transaction read another transaction's intermediate value (intermediate read)",
        title="intermediate read (G1b)",
        evidence=Evidence.MISREAD,
    ),
    AnomalyType("dirty-update", "a read showed a committed write after a write from a failed transaction"),
    AnomalyType(
        "lost-update",
        "several transactions read the same version of a key, and each updated it",
        title="lost update",
    ),
    AnomalyType(
        "G-cursor",
        "the results imply a write over a version newer than the one read (lost update)",
        title="lost update",
    ),
    AnomalyType("OTV", "a transaction saw one write of another, and afterwards missed one (it vanished)"),
    AnomalyType(
        "fractured-read",
        "the results imply that a transaction saw only part of another (fractured read)",
        title="fractured read",
    ),
    AnomalyType(
        "causality-violation", "the results imply that a transaction saw an effect but not its cause"
    ),
    AnomalyType("cyclic-versions", "no order of a register's versions fits the results"),
    AnomalyType(
        "G0", "no order of the transactions' writes fits the results (dirty write)", title="dirty write (G0)"
    ),
    AnomalyType(
        "G1c",
        "the results imply a cycle of write and read dependencies between transactions",
        title="circular information flow (G1c)",
    ),
    AnomalyType(
        "G-single",
        "the results imply that a transaction missed an earlier write (read skew)",
        kinds={
            NON_REPEATABLE: "a transaction read a key twice and got different results (non-repeatable read)",
            **_UNORDERED,
        },
        title="read skew (G-single)",
        kind_titles=_KIND_TITLES,
    ),
    AnomalyType(
        "G-nonadjacent",
        "the results imply a cycle with several missed writes (long fork)",
        kinds=_UNORDERED,
        title="long fork",
        kind_titles=_KIND_TITLES,
    ),
    AnomalyType(
        "G2-item",
        "the results imply that transactions missed each other's writes (write skew)",
        kinds={NO_SKEW: "no serial order of the transactions fits the results", **_UNORDERED},
        title="write skew (G2-item)",
        kind_titles=_KIND_TITLES,
    ),
    _ordered_cycle("G0-process", "no order of the writes fits both the results and process order"),
    _ordered_cycle("G1c-process", "the results imply dependencies that contradict process order"),
    _ordered_cycle(
        "G-single-process", "the results and process order imply a missed write (stale read)", "stale read"
    ),
    _ordered_cycle(
        "G-nonadjacent-process",
        "the results and process order imply a cycle of non-adjacent anti-dependencies",
    ),
    _ordered_cycle(
        "G2-item-process", "the results and process order imply a cycle with several missed writes"
    ),
    _ordered_cycle("G0-realtime", "no order of the writes fits both the results and real time"),
    _ordered_cycle("G1c-realtime", "the results imply dependencies that contradict real time"),
    _ordered_cycle(
        "G-single-realtime", "the results and real time imply a missed write (stale read)", "stale read"
    ),
    _ordered_cycle(
        "G-nonadjacent-realtime", "the results and real time imply a cycle of non-adjacent anti-dependencies"
    ),
    _ordered_cycle("G2-item-realtime", "the results and real time imply a cycle with several missed writes"),
)
"""all anomalies, in the order of reports. Dependencies are inferred, so no cycle is worded as an event."""

GUARANTEES = {
    "read-uncommitted": "there are no write cycles (dirty writes) between transactions",
    "read-committed": "a transaction reads only committed data",
    "cursor-stability": "a transaction reads only committed data, and updates are not lost",
    "monotonic-atomic-view": "once a transaction has seen one write of another, it sees all of them",
    "consistent-view": "a transaction that sees another also sees all that the other depends on",
    "read-atomic": "a transaction sees either all of another transaction's writes or none of them",
    "causal-consistency": "a transaction that sees an effect also sees everything that causally precedes it",
    "repeatable-read": "data that a transaction has read does not change before the transaction ends",
    "snapshot-isolation": "a transaction reads from a single snapshot, and never overwrites an update that it did "
    "not see",
    "serializable": "transactions appear to run one at a time",
    "strict-serializable": "transactions appear to run one at a time, in an order that respects real time",
}
"""what the best-known models guarantee"""


def guarantee_of(model: str) -> str:
    """Return a model's guarantee in one sentence."""
    name = model.replace("-", " ").capitalize()
    return f"{name}: {GUARANTEES[model]}." if model in GUARANTEES else f"{name} of transactions."


APPROXIMATED = {
    "monotonic-view": "monotonic-atomic-view",
    "monotonic-snapshot-read": "read-committed",
    "forward-consistent-view": "consistent-view",
    "update-serializable": "consistent-view",
    "update-atomic": "read-atomic",
    "prefix-consistency": "read-atomic",
}
"""model whose own anomalies are not all searched for -> the strongest model that a pass establishes"""


def established(model: str) -> str:
    """Return the guarantee that a history without anomalies satisfies, which may be weaker than ``model``."""
    if model not in APPROXIMATED:
        return guarantee_of(model)
    return f"{guarantee_of(APPROXIMATED[model])} Only this level was checked, not all of {model}."


def weakest_forbidding(model: str, anomaly: str) -> str:
    """Return the weakest fully checked model that implies ``model`` and also forbids ``anomaly``."""
    fitting = (m for m in _above(model) if anomaly in FORBIDDEN[m] and m not in APPROXIMATED)
    return min(fitting, key=lambda m: (len(FORBIDDEN[m]), m))


def without_real_time(model: str) -> str:
    """Return the strongest model that ``model`` implies and that does not need to know when transactions began."""
    return STRONGER[model][0] if "G0-realtime" in FORBIDDEN[model] else model


def known(model: str) -> str:
    """Resolve an alias such as ``PL-3`` to the model's canonical name. Raises ValueError if it is unknown."""
    name = ALIASES.get(model, model)
    if name in FORBIDDEN:
        return name
    near = get_close_matches(model, [*FORBIDDEN, *ALIASES], 1, 0.4)
    hint = f"did you mean {near[0]}?" if near else f"available models: {', '.join(FORBIDDEN)}"
    raise ValueError(f"unknown consistency model {model!r}; {hint}")


def _above(model: str) -> frozenset[str]:
    """Return all consistency models that are stronger than ``model``."""
    found = {model}
    for stronger, weaker in STRONGER.items():
        if not found.isdisjoint(weaker):
            found.add(stronger)
    return frozenset(found - {model})


def ruled_out(anomalies: Iterable[str]) -> tuple[list[str], list[str]]:
    """Return the weakest models that these anomalies violate, and the stronger ones that they violate too."""
    present = frozenset(anomalies)
    impossible = [model for model, forbidden in FORBIDDEN.items() if not present.isdisjoint(forbidden)]
    above = frozenset[str]().union(*(_above(model) for model in impossible))
    return [m for m in impossible if m not in above], [m for m in impossible if m in above]


def of_transactions(reported: Callable[[str], bool]) -> Anomalies:
    """Return the declarations of those ``ANOMALIES`` that a checker reports."""
    return Anomalies(*(declared for declared in ANOMALIES.types if reported(declared.name)))
