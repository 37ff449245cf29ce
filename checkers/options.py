"""The options that several checkers share, and the validation of options against the checkers' declarations.

An option that is misspelt, or that no chosen checker reads, is rejected, so that a default never applies silently.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from difflib import get_close_matches
from typing import Any

from checkers.declarations import ANYTHING, BOOLEAN, LIST, NUMBER, TEXT, TEXTS, Option, OptionType
from checkers.registry import BUILT_IN, UnknownCheckerError, describe
from checkers.result import Tolerated

COUNTS = OptionType(
    "a number of nodes, or a list with one number for each cluster size",
    lambda value: all(type(n) is int and n >= 0 for n in (value if LIST.fits(value) and value else [value])),
)
GROUP_TABLE = OptionType(
    "a map from names to groups, each with `nodes` and `may_fail`",
    lambda value: (
        isinstance(value, Mapping)
        and all(
            isinstance(g, Mapping) and TEXTS.fits(g.get("nodes")) and type(g.get("may_fail")) is int
            for g in value.values()
        )
    ),
)

MODEL = Option("model", TEXT, "what the history must satisfy")
INITIAL = Option("initial", ANYTHING, "the value of a key before its first write; by default, null")
PREFILLED = Option("prefilled", BOOLEAN, "whether keys start with unknown values", False)
INDEX = OptionType("the index of an op", lambda value: type(value) is int and value >= 0)
FINAL_FROM = Option("final_from", INDEX, "where the final phase starts, in a history that does not mark it")
LINEARIZABLE = Option("linearizable", BOOLEAN, "whether every read must be up to date", False)
NODES = Option("nodes", TEXTS, "the cluster's initial nodes")
FOUNDERS = Option(
    "founders",
    NUMBER,
    "how many of `nodes` create the cluster; by default, all. The others join by discovery, so "
    "their peers may never hear of them",
)
BYZANTINE = Option(
    "byzantine", TEXTS, "nodes whose events are ignored, besides the targets of Byzantine faults"
)
LEADER = Option("leader", TEXT, "the trace's name for the leader's role; empty if no node leads", "leader")
EPOCH = Option("epoch", TEXT, "the trace's name for a term", "term")
LOCAL_OPERATIONS = Option("local_operations", TEXTS, "the operations that any node serves by itself")
SETTLE_S = Option("settle_s", NUMBER, "how long the system may take to settle after a fault")
PATIENCE_S = Option("patience_s", NUMBER, "how long the system may take to recover")
ALLOWANCE_S = Option("allowance_s", NUMBER, "how long a healthy quorum may take to serve", 5.0)
MAX_CONVERGENCE_S = Option("max_convergence_s", NUMBER, "the longest replication lag; by default, no limit")
REPLICATION_S = Option(
    "replication_s",
    NUMBER,
    "after how long without faults an update must outlive the node that accepted it, unless `max_convergence_s` "
    "is set. The harness allows as long as for the final convergence",
    10.0,
)
STRICT_CAS = Option(
    "strict_cas",
    BOOLEAN,
    "whether a `cas` that failed with error 22 or 20 must have found another value; a run turns this on",
    False,
)
UNACKNOWLEDGED_CONVERGE = Option(
    "unacknowledged_converge",
    BOOLEAN,
    "whether a write of unknown outcome must end on all nodes or on none",
    True,
)
ASSUMED_CONVERGENCE = (
    "If the system promises nothing about unacknowledged writes, declare `Promises(unacknowledged_converge=False)` "
    "or set the checker option `unacknowledged_converge` to false"
)
"""the hint for an anomaly that rests only on that option"""
SIMULATED = Option("simulated", BOOLEAN, "whether the run took place in virtual time", False, hidden=True)
ONE_CLOCK = Option(
    "one_clock", BOOLEAN, "whether the history and all traces share a clock", True, hidden=True
)
ANSWERS = Option(
    "answers", BOOLEAN, "whether a response shows that the addressed node works", True, hidden=True
)
GROUPS = Option("groups", GROUP_TABLE, "name -> a group's `nodes`, `may_fail` and `serves`", hidden=True)
ASSUMED = Option("assumed", TEXTS, "the declarations that the system left at their defaults", hidden=True)

QUORUM = (
    Option("may_fail", COUNTS, "how many voters a healthy quorum may lack; a list starts at size 0", 0),
    Option("may_lie", NUMBER, "how many nodes may be Byzantine", 0),
    Option("may_replace", NUMBER, "how many nodes that fail for good the system replaces", 0),
    Option("replacement_s", NUMBER, "how long the replacement of a node may take", 0),
    Option(
        "half_connected", BOOLEAN, "whether a quorum must work beside half-connected or degraded nodes", False
    ),
    *(NODES, BYZANTINE, LEADER, EPOCH, SIMULATED, GROUPS),
)
"""the options that say what a healthy quorum is (checkers/liveness/quorums.py)"""
EVENTUAL = Option("eventual", BOOLEAN, "whether the system is only eventually consistent", False, hidden=True)
RULE = (
    Option("retries", BOOLEAN, "whether clients resend requests that got no response", True),
    Option("asks_all", BOOLEAN, "whether clients send each request to all nodes", False, hidden=True),
    *(ANSWERS, ASSUMED, *QUORUM),
)
"""the options of the liveness rule (checkers/liveness/outages.py)"""

BUDGET_S = Option("budget_s", NUMBER, "the search's time limit, after which the verdict is unknown", 60.0)
BUDGET_MB = Option("budget_mb", NUMBER, "the search's limit on estimated memory", 1000.0)
EFFORT = Option("effort", NUMBER, "a deterministic limit on search states, which replaces `budget_s`")
SEARCH_LIMITS = (BUDGET_S, BUDGET_MB, EFFORT)
"""every checker accepts these; those that do not search ignore them"""
BUDGETS = tuple(option.name for option in SEARCH_LIMITS)


def stale_reads(count: int, what: str) -> Tolerated:
    """Describe the reads that are tolerated because ``LINEARIZABLE`` is off."""
    return Tolerated("stale", count, what, {LINEARIZABLE.name: True}, "consistency=linearizable")


def diverged(count: int) -> Tolerated:
    """Describe the writes that are tolerated because ``UNACKNOWLEDGED_CONVERGE`` is off."""
    name = UNACKNOWLEDGED_CONVERGE.name
    what = "the reads disagree on a write that was never acknowledged"
    return Tolerated("unacknowledged-divergence", count, what, {name: True}, f"{name}=true")


def declared(checkers: Iterable[str] = BUILT_IN) -> dict[str, Option]:
    """Return the options that these checkers declare, by name. The default imports every built-in checker."""
    return {o.name: o for name in checkers for o in (*SEARCH_LIMITS, *(_accepted(name) or ()))}


def accepts(checker: str, option: str) -> bool:
    """Return whether the checker may be given this option. One that does not declare its options takes any."""
    return _accepted(checker) is None or option in declared([checker])


def _accepted(checker: str) -> tuple[Option, ...] | None:
    try:
        return describe(checker).options
    except UnknownCheckerError:
        return None  # whoever creates the checker reports this


def check(options: Mapping[str, Any], checkers: Iterable[str]) -> None:
    """Raise ValueError for a wrong type, or for an unknown option if all ``checkers`` declare their options."""
    chosen = list(checkers)
    for name, value in options.items():
        wanted = declared(chosen).get(name) or declared().get(name)
        if wanted is None and not any(accepts(checker, name) for checker in chosen):
            own = sorted(option.name for option in declared(chosen).values() if not option.hidden)
            others = [option.name for option in declared().values() if not option.hidden]
            near = get_close_matches(str(name), {*own, *others}, 1, 0.6)
            hint = (
                f"did you mean {near[0]!r}?" if near else f"known options: {', '.join(own or sorted(others))}"
            )
            raise ValueError(f"{name}: no checker has this option; {hint}")
        if wanted is not None and not wanted.type.fits(value):
            raise ValueError(f"{name}: expected {wanted.type.what}, got {value!r}")


def check_read(options: Iterable[str], checkers: Iterable[str]) -> None:
    """Raise ValueError for an option that none of ``checkers`` accepts."""
    chosen = list(checkers)
    for option in options:
        if option not in BUDGETS and not any(accepts(checker, option) for checker in chosen):
            others = ", ".join(name for name in sorted(BUILT_IN) if accepts(name, option))
            raise ValueError(f"{option}: not an option of {', '.join(chosen)}; it applies to {others}")
