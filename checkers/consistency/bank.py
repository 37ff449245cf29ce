"""Do the account balances add up to the same total in every read? ("bank") After Jepsen's test.

Under snapshot isolation and stronger models a read shows a state between two transactions, so its balances add up.

Lost transfers and divergence leave the total intact, so they are detected only if the option ``balance`` gives the
accounts' initial balance (accounts.py). Before the final reads, a read may be stale by any amount.

A read is reported under the first declared anomaly that applies. A read's value is a map of account to balance, a
list of [account, balance], a transaction's list of ["r", account, balance], or the balances alone, in the order of
the option ``accounts`` (without that option accounts are numbered from 0). Fractional totals may differ by one part
in 10^12.

``final_balances`` in the coverage says how thoroughly the final reads were checked. ``exact`` means that the search
for a matching subset of the transfers with unknown outcomes finished. ``ranges`` means that only the bounds of each
account were checked. ``unchecked`` means that no valid read followed the last transfer.
"""

from __future__ import annotations

import math
from typing import Any

from checkers.consistency.accounts import ExpectedBalances
from checkers.declarations import (
    AMOUNT,
    BOOLEAN,
    LIST,
    Anomalies,
    AnomalyType,
    Detects,
    Evidence,
    Option,
    Requires,
    Severity,
)
from checkers.faults import FINAL, phase_of
from checkers.formatting import canonical, moment, who
from checkers.history import MalformedHistoryError, Op
from checkers.options import FINAL_FROM, UNACKNOWLEDGED_CONVERGE, diverged
from checkers.result import Result, Tolerated, partly_checked
from checkers.running import Findings, Running, conclude
from checkers.scope import tolerating
from splitbrain_io.english import listing

BOUNDS_ONLY = (
    "the final balances were compared only with bounds, because the transfers of unknown outcome could not be "
    "tried in all combinations"
)
READS = frozenset({"read", "txn"})
EARLY_READS = 20
"""so many reads can outvote the total of the first one"""
ROUNDING = 1e-12
"""the fraction of the total by which two amounts may differ: some thousand times the precision of a double"""


class Bank(Running):
    """Compares account names as strings, like JSON keys. Memory grows with the transfers of unknown outcome."""

    name = "bank"
    # Databases replicate over one TCP connection, which may stay silent after a partition for as long as that lasted.
    requires = Requires("snapshot-isolation", transactional=True, agree_s=30.0)
    detects = Detects(isolation=2)
    functions = READS | {"transfer"}
    summary = "Do the account balances add up to the same total in every read?"
    guarantee = (
        "Each acknowledged transfer takes effect exactly once, and the total of all accounts never changes."
    )
    initial_state = "the result of the first read"
    accepts = (
        Option("accounts", LIST, "the accounts that exist; by default, any"),
        Option("balance", AMOUNT, "every account's initial balance, which is needed to find lost transfers"),
        Option("total", AMOUNT, "the sum of all balances; by default, that of the first complete read"),
        Option("total_amount", AMOUNT, "Jepsen's name for `total`"),
        Option("negative_balances", BOOLEAN, "whether an account may be overdrawn", False),
        UNACKNOWLEDGED_CONVERGE,
        FINAL_FROM,
    )
    anomalies = Anomalies(
        AnomalyType("unknown-account", "a read shows an account that does not exist"),
        AnomalyType("nil-balance", "an account has no balance, or one that is not a number"),
        AnomalyType("wrong-total", "the balances do not add up to the total"),
        AnomalyType("negative-balance", "an account is overdrawn although that is not allowed"),
        AnomalyType(
            "lost-transfer", "the final balances do not match the acknowledged transfers", title="lost write"
        ),
        AnomalyType(
            "divergence",
            "replicas did not agree at the end of the run",
            Severity.MINOR,
            evidence=Evidence.DIVERGENCE,
        ),
    )

    def __init__(self, options: Any = None) -> None:
        super().__init__(options)
        accounts = self.options.get("accounts")
        self._order = [] if accounts is None else [str(a) for a in accounts]
        self._accounts = None if accounts is None else frozenset(str(a) for a in accounts)
        self._total: Any = self.options.get("total", self.options.get("total_amount"))
        self._source = " as in the first read" if self._total is None else ""
        self._is_doubtful = False
        """whether the total comes from a read that may have met a transfer"""
        self._early: list[tuple[Op, Op, dict[str, Any]]] = []
        self._overdrawn = 0
        self._final_from = self.option("final_from")
        self._negative = self.option("negative_balances")
        opening = self.options.get("balance")
        converge_all = self.option("unacknowledged_converge")
        self._expected = (
            None if opening is None else ExpectedBalances(opening, unacknowledged_converge=converge_all)
        )
        self._reads = 0
        self._transfers = 0
        self._lowest: Any = None
        self._highest: Any = None

    def disturbed(self, op: Op, position: int) -> None:
        if self._expected is not None and phase_of(op) == FINAL:
            self._expected.finish(position)

    def began(self, op: Op, position: int) -> None:
        if self._expected is not None and self._final_from is not None and op.index >= self._final_from:
            self._expected.finish(position - 1)
            self._final_from = None
        if self._total is None and op.f != "read":
            self._is_doubtful = True
        if self._expected is not None and op.f == "transfer":
            self._expected.begin(op, position)

    def ended(self, invoke: Op, begin: int, op: Op, end: int) -> None:
        if self._expected is not None and invoke.f == "transfer":
            self._expected.end(op, end)
        if op.type != "ok":
            return
        if invoke.f not in READS or (balances := _balances(op, self._order)) is None:
            self._transfers += 1
            return
        self._reads += 1
        if self._is_doubtful and self._reads <= EARLY_READS:
            self._early.append((invoke, op, balances))
            self._reconsider_total()
        if self._check_read(invoke, op, balances) and self._expected is not None:
            self._expected.read(invoke, begin, op, end, balances)

    def _reconsider_total(self) -> None:
        """If only the first read has its total, take the commonest one, and check the earlier reads again."""
        amounts = [balances.values() for _, _, balances in self._early]
        totals = [sum(some) for some in amounts if all(type(amount) in (int, float) for amount in some)]
        votes = [sum(_same(total, other) for other in totals) for total in totals]
        if self._total is None or not votes:
            return
        best = votes.index(max(votes)) if votes[0] == 1 else 0
        if not _same(totals[best], self._total):
            self._total, self._source = totals[best], " as in other reads"
            self.found, self._overdrawn = Findings(), 0
            for read in self._early[:-1]:
                self._check_read(*read)

    def _check_read(self, invoke: Op, op: Op, balances: dict[str, Any]) -> bool:
        """Return whether a read is right in itself, and report it if not."""
        wrong = self._wrong(balances)
        if wrong is not None and self.found.room(wrong[0]):
            kind, text, data = wrong
            at = f"at {moment(op)}, {who(op)} read"
            self.found.keep(kind, (invoke.index, op.index), f"{at} {text}", **data)
        return wrong is None

    def _wrong(self, balances: dict[str, Any]) -> tuple[str, str, dict[str, Any]] | None:
        if self._accounts is not None and not balances.keys() <= self._accounts:
            unrecognized = [a for a in balances if a not in self._accounts]
            return (
                "unknown-account",
                f"accounts that do not exist: {listing(unrecognized)}",
                {"accounts": unrecognized, "wrong_keys": unrecognized},
            )
        for account, balance in balances.items():
            if not isinstance(balance, int | float) or isinstance(balance, bool):
                text = f"a non-numeric balance for account {account}: {canonical(balance).decode()}"
                return "nil-balance", text, {"account": account, "wrong_keys": [account]}
        total = sum(balances.values())
        self._lowest = total if self._lowest is None else min(self._lowest, total)
        self._highest = total if self._highest is None else max(self._highest, total)
        if self._total is None:
            self._total = total
        if not _same(total, self._total):
            shown = listing([f"{a}: {b}" for a, b in balances.items()], 12, last=", ")
            gone = len(self._accounts - balances.keys()) if self._accounts is not None else 0
            lacking = f"; {gone} accounts are missing" if gone else ""
            text = f"a total balance of {total} instead of {self._total}{self._source} ({shown}{lacking})"
            return "wrong-total", text, {"total": total}
        if self._negative:
            self._overdrawn += any(balance < 0 and not _same(balance, 0) for balance in balances.values())
        else:
            for account, balance in balances.items():
                if balance < 0 and not _same(balance, 0):
                    return (
                        "negative-balance",
                        f"a negative balance for account {account}: {balance}",
                        {"account": account, "wrong_keys": [account]},
                    )
        return None

    def result(self) -> Result:
        coverage = {"reads": self._reads, "transfers": self._transfers, "total": self._total}
        if self._reads:
            coverage |= {"lowest_total": self._lowest, "highest_total": self._highest}
        unknown = "" if self._reads else "no read of the accounts succeeded"
        found = self.found.copy()  # a copy, because the anomalies added below are provisional
        if self._expected is not None:
            coverage |= self._expected.judge(found)
        result = conclude(self.name, self.anomalies, found, coverage, unknown)
        if coverage.get("final_balances", "unchecked") == "unchecked":
            result.guarantee = "The total of all accounts never changes. Lost transfers were not checked."
        what = "a read showed an overdrawn account"
        overdrawn = Tolerated("negative-balance", self._overdrawn, what, {"negative_balances": False})
        is_bounded = coverage.get("final_balances") == "ranges"
        if is_bounded:
            skipped = "lost transfers that are smaller than those of unknown outcome together"
            result = partly_checked(result, skipped, holds="The total of all accounts never changes.")
        bounded = Tolerated("bounds-only", int(is_bounded), BOUNDS_ONLY)
        disagreements = 0 if self._expected is None else self._expected.allowed_divergences
        return tolerating(result, overdrawn, bounded, diverged(disagreements))


def _same(total: Any, other: Any) -> bool:
    """Return whether two amounts are equal, allowing for floating-point rounding errors."""
    if isinstance(total, float) or isinstance(other, float):
        return math.isclose(total, other, rel_tol=ROUNDING, abs_tol=ROUNDING)
    return bool(total == other)


def _balances(op: Op, order: list[str]) -> dict[str, Any] | None:
    """Return a read's balances by account (named by ``order`` for a bare list); None for a writing transaction."""
    value = op.value
    if isinstance(value, dict):
        return {str(account): balance for account, balance in value.items()}
    if isinstance(value, list | tuple) and all(row is None or isinstance(row, int | float) for row in value):
        named = order if len(order) == len(value) else range(len(value))
        return {str(account): balance for account, balance in zip(named, value, strict=True)}
    pairs: dict[str, Any] = {}
    for row in value if isinstance(value, list | tuple) else (value,):
        if isinstance(row, list | tuple) and len(row) == 3 and row[0] in ("r", "w", "append"):
            if row[0] != "r":
                return None
            pairs[str(row[1])] = row[2]
        elif isinstance(row, list | tuple) and len(row) == 2:
            pairs[str(row[0])] = row[1]
        else:
            raise MalformedHistoryError(
                f"op {op.index}: a bank read must return a map from accounts to balances, got {value!r}"
            )
    return pairs
