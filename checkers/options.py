"""The options of all checkers (``record.options``), and the values that each takes.

The docstring of a checker explains its options. An option that is misspelt, or that the checker does not read, is
rejected, so that a default never applies silently.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from difflib import get_close_matches
from typing import Any, NamedTuple

from checkers.models.returning import MEANINGS
from checkers.registry import BUILT_IN


class OptionType(NamedTuple):
    what: str
    fits: Callable[[Any], bool]


def _number(value: Any) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool)


def _texts(value: Any) -> bool:
    return isinstance(value, list | tuple) and all(isinstance(item, str) for item in value)


NUMBER = OptionType("a number of at least 0", lambda value: _number(value) and value >= 0)
FRACTION = OptionType("a number from 0 to 1", lambda value: _number(value) and 0 <= value <= 1)
AMOUNT = OptionType("a number", _number)
INDEX = OptionType("the index of an op", lambda value: type(value) is int and value >= 0)
TRUTH = OptionType("true or false", lambda value: isinstance(value, bool))
TEXT = OptionType("a name", lambda value: isinstance(value, str))
TEXTS = OptionType("a list of names", _texts)
LIST = OptionType("a list", lambda value: isinstance(value, list | tuple))
DRAINED = OptionType("true, false or auto", lambda value: isinstance(value, bool) or value == "auto")
COUNTS = OptionType(
    "a number of nodes, or a list with one number for each cluster size",
    lambda value: all(
        type(n) is int and n >= 0 for n in (value if value and isinstance(value, list | tuple) else [value])
    ),
)
RETURNS = OptionType(
    f"a map from function names to one of {', '.join(MEANINGS)}",
    lambda value: isinstance(value, Mapping) and all(meaning in MEANINGS for meaning in value.values()),
)
ANYTHING = OptionType("a value", lambda _: True)

OPTIONS: dict[str, OptionType] = {
    **dict.fromkeys(("budget_mb", "budget_s", "effort"), NUMBER),
    **dict.fromkeys(("catch_up_s", "drift_ppm", "grace_ms", "lease_s", "skew_ms"), NUMBER),
    **dict.fromkeys(("max_convergence_s", "max_recovery_s", "patience_s", "settle_s", "startup_s"), NUMBER),
    **dict.fromkeys(("allowance_s", "failover_s", "may_lie", "standstill_nodes", "standstill_s"), NUMBER),
    **dict.fromkeys(
        ("eventual", "half_connected", "holds_requests", "monotonic_replicas", "simulated"), TRUTH
    ),
    **dict.fromkeys(("contact_s", "founders", "healthy_after_s", "replace_after_s", "voters"), NUMBER),
    "may_fail": COUNTS,
    **dict.fromkeys(("local_operations", "read_operations"), TEXTS),
    **dict.fromkeys(("false_positives_max", "leader_changes_max", "panics_max"), NUMBER),
    **dict.fromkeys(("rounds_max", "cache_bytes", "snapshot_entries", "terms_max"), NUMBER),
    **dict.fromkeys(("balance", "total", "total_amount"), AMOUNT),
    **dict.fromkeys(
        ("answers", "asks_all", "exceptions_only", "one_clock", "quiet", "realtime", "retries", "whole"),
        TRUTH,
    ),
    **dict.fromkeys(("at_least_once", "crashed_take", "gaps", "leases", "repeats", "ww_deps"), TRUTH),
    **dict.fromkeys(
        ("linearizable", "negative_balances", "null_is_empty", "ordered_reads", "prefilled"), TRUTH
    ),
    **dict.fromkeys(("linearizable_keys", "sequential_keys", "wfr_keys"), TRUTH),
    **dict.fromkeys(("crdt", "engine", "epoch", "leader", "level", "model", "version_order"), TEXT),
    "overload_error": TEXT,
    **dict.fromkeys(("allow", "byzantine", "fs", "guarantees", "nemesis", "nodes", "relays"), TEXTS),
    "accounts": LIST,
    "drained": DRAINED,
    "final_from": INDEX,
    "initial": ANYTHING,
    "returns": RETURNS,
    "min_ok_fraction": FRACTION,
}

BUDGETS = ("budget_mb", "budget_s", "effort")
"""limits of a search; checkers that do not search ignore them"""

QUORUM = (
    "allowance_s",
    "byzantine",
    "epoch",
    "half_connected",
    "leader",
    "may_fail",
    "may_lie",
    "nodes",
    "simulated",
)
"""the options that say what a healthy quorum is, and how long it may take to work"""

READ: dict[str, tuple[str, ...]] = {
    "accountability": ("byzantine",),
    "agreement": ("byzantine", "gaps", "nodes", "repeats"),
    "bank": ("accounts", "balance", "negative_balances", "total", "total_amount"),
    "bft-agreement": ("byzantine",),
    "bft-progress": ("byzantine", "rounds_max"),
    "bite": ("nemesis",),
    "catch-up": (*QUORUM, "catch_up_s", "settle_s"),
    "causal": ("initial", "level"),
    "causal-register": ("initial",),
    "convergence": ("holds_requests", "max_convergence_s", "nodes", "null_is_empty", "ordered_reads"),
    "crdt": ("crdt", "initial", "monotonic_replicas", "skew_ms"),
    "elections": (
        "allowance_s",
        "byzantine",
        "epoch",
        "leader",
        "leader_changes_max",
        "settle_s",
        "simulated",
        "terms_max",
    ),
    "kafka": ("allow", "ww_deps"),
    "leadership": ("epoch", "leader", "lease_s", "local_operations", "one_clock", "patience_s"),
    "leases": ("drift_ppm", "grace_ms"),
    "linearizability": ("engine", "initial", "model", "prefilled", "returns"),
    "list-append": ("model",),
    "lock": ("leases",),
    "long-fork": ("initial",),
    "membership": (
        "byzantine",
        "false_positives_max",
        "founders",
        "nodes",
        "relays",
        "settle_s",
        "standstill_nodes",
        "standstill_s",
    ),
    "monotonic": ("fs", "realtime"),
    "pn-counter": ("final_from", "linearizable", "quiet"),
    "progress": (
        *QUORUM,
        "answers",
        "asks_all",
        "eventual",
        "local_operations",
        "max_recovery_s",
        "overload_error",
        "patience_s",
        "read_operations",
        "retries",
    ),
    "queue": ("at_least_once",),
    "raft-invariants": ("nodes", "one_clock"),
    "growth": ("byzantine", "cache_bytes", "patience_s", "snapshot_entries"),
    "rest": ("byzantine", "nodes", "patience_s", "settle_s"),
    "rw-register": ("initial", "linearizable_keys", "model", "sequential_keys", "wfr_keys"),
    "sessions": ("guarantees", "initial", "version_order"),
    "set-full": ("linearizable",),
    "spreading": ("byzantine", "max_convergence_s", "nodes"),
    "startup": ("answers", "byzantine", "exceptions_only", "nodes", "panics_max", "startup_s"),
    "state-divergence": ("byzantine", "nodes"),
    "stats": ("min_ok_fraction",),
    "takeover": ("leader", "epoch", "failover_s", "patience_s"),
    "tasks": ("patience_s", "settle_s"),
    "tombstones": ("byzantine", "nodes", "settle_s"),
    "total-queue": ("at_least_once", "crashed_take", "drained"),
    "voter-replacement": (
        "allowance_s",
        "contact_s",
        "healthy_after_s",
        "replace_after_s",
        "simulated",
        "voters",
    ),
    "well-formed": ("whole",),
}
"""checker -> the options that it reads, besides ``BUDGETS``; checkers not listed here read none"""


def check(options: Mapping[str, Any], checkers: Iterable[str]) -> None:
    """Raise ValueError for an unknown option or an invalid option value.

    Unknown options are accepted if ``checkers`` includes a third-party checker, which might use them.
    """
    ours = all(name in BUILT_IN for name in checkers)
    for name, value in options.items():
        wanted = OPTIONS.get(name)
        if wanted is None and ours:
            near = get_close_matches(str(name), OPTIONS, 1, 0.6)
            hint = f"did you mean {near[0]!r}?" if near else f"known options: {', '.join(sorted(OPTIONS))}"
            raise ValueError(f"{name}: no checker has this option; {hint}")
        if wanted is not None and not wanted.fits(value):
            raise ValueError(f"{name}: expected {wanted.what}, got {value!r}")


def check_read(options: Iterable[str], checkers: Iterable[str]) -> None:
    """Raise ValueError for an option that none of ``checkers`` uses.

    The check is skipped if one of them is a third-party checker, whose options are not known.
    """
    chosen = list(checkers)
    if not all(name in BUILT_IN for name in chosen):
        return
    known = {option for name in chosen for option in READ.get(name, ())}
    for option in options:
        if option not in known and option not in BUDGETS:
            others = ", ".join(name for name, read in READ.items() if option in read)
            raise ValueError(f"{option}: not an option of {', '.join(chosen)}; it applies to {others}")
