"""Detection of lost bank transfers and of stuck replicas, by comparing the last reads with the transfers."""

from __future__ import annotations

from collections.abc import Hashable, Mapping
from itertools import combinations
from typing import Any, NamedTuple

from checkers.consistency.subsets import Subsets, Transfer
from checkers.formatting import moment, who
from checkers.history import MalformedHistoryError, Op
from checkers.options import ASSUMED_CONVERGENCE
from checkers.running import Findings
from splitbrain_io.english import count, listing

ROUNDING = 1e-9
"""the fraction by which a fractional balance may differ from the sum of its transfers"""


class _Read(NamedTuple):
    """A read of all accounts that began after the last transfer ended.

    ``begin`` is the history index of its invocation. ``since`` is the index from which all reads at the same node
    have returned these balances.
    """

    invoke: Op
    op: Op
    balances: dict[str, Any]
    begin: int
    since: int


class ExpectedBalances:
    """A tracker that computes the expected bank balances from the transfers and compares the last reads with them.

    A read that follows the last transfer is correct if it reflects all acknowledged transfers plus any subset of
    those with an unknown outcome. ``opening`` is the initial balance of every account.
    """

    def __init__(self, opening: float, *, unacknowledged_converge: bool = True) -> None:
        self._opening = opening
        self._converge_all = unacknowledged_converge
        self._acknowledged: dict[str, Any] = {}
        """account -> the sum of all acknowledged transfers to it, less those from it"""
        self._unsure: list[Transfer] = []
        self._open: dict[int | str, Transfer] = {}
        """process -> its transfer that is not completed yet"""
        self._last = 0
        """the position of the last op of a transfer"""
        self._final: int | None = None
        self._reads: dict[Hashable, _Read] = {}
        """balances -> the last read that showed them"""
        self._by_node: dict[str, _Read] = {}
        self.allowed_divergences = 0
        """1 if ``judge`` found a lasting disagreement that ``unacknowledged_converge`` allows"""

    def begin(self, op: Op, position: int) -> None:
        """Record the invocation of a transfer."""
        self._open[op.process] = _transfer(op)
        self._forget_reads(position)

    def end(self, op: Op, position: int) -> None:
        """Record the completion of a transfer and update the expected balances."""
        giver, taker, amount = self._open.pop(op.process)
        self._forget_reads(position)
        if op.type == "ok":
            self._acknowledged[giver] = self._acknowledged.get(giver, 0) - amount
            self._acknowledged[taker] = self._acknowledged.get(taker, 0) + amount
        elif op.type == "info":
            self._unsure.append((giver, taker, amount))

    def finish(self, position: int) -> None:
        """Record that the run's final read phase starts at ``position``. Replicas must have caught up by then."""
        self._final = position

    def read(self, invoke: Op, begin: int, op: Op, end: int, balances: dict[str, Any]) -> None:
        """Record a read of all accounts, unless it began before the last transfer ended."""
        if begin < self._last or self._open:
            return
        node = op.node or invoke.node or ""
        before = self._by_node.get(node)
        since = before.since if before is not None and before.balances == balances else end
        self._by_node[node] = self._reads[_key(balances)] = _Read(invoke, op, balances, begin, since)

    def judge(self, found: Findings) -> dict[str, Any]:
        """Add lost transfers and stuck replicas to ``found``. Return statistics on what was checked."""
        reads = [read for read in self._reads.values() if self._is_final(read)] or list(self._reads.values())
        self.allowed_divergences = 0
        subsets = Subsets(self._unsure)
        agrees = {_key(read.balances): self._agrees(read.balances, subsets) for read in reads}
        if set(agrees.values()) != {False}:
            self._compare_nodes(agrees, found)
        elif found.room("lost-transfer"):
            self._report_loss(max(reads, key=lambda read: read.begin), found)
        how = "unchecked" if not reads else "ranges" if None in agrees.values() else "exact"
        return {"unknown_transfers": len(self._unsure), "final_balances": how}

    def _is_final(self, read: _Read) -> bool:
        return self._final is not None and read.begin > self._final

    def _expected(self, account: str) -> Any:
        return self._opening + self._acknowledged.get(account, 0)

    def _out_of_range(self, balances: dict[str, Any]) -> str | None:
        """Return an account whose balance is out of range whichever indeterminate transfers applied, or None."""
        low = {account: self._expected(account) for account in balances}
        high = dict(low)
        for giver, taker, amount in self._unsure:
            for account, change in ((giver, -amount), (taker, amount)):
                if account in balances:
                    (low if change < 0 else high)[account] += change
        for account, balance in balances.items():
            off = max(low[account] - balance, balance - high[account])
            if off > (ROUNDING * max(1, abs(balance)) if isinstance(off, float) else 0):
                return account
        return None

    def _agrees(self, balances: dict[str, Any], subsets: Subsets) -> bool | None:
        """Return whether the transfers can produce ``balances``; None if in range but too costly to check."""
        if self._out_of_range(balances) is not None:
            return False
        if not self._unsure:
            return True
        changes = {account: balance - self._expected(account) for account, balance in balances.items()}
        whole = all(isinstance(n, int) and a in changes and b in changes for a, b, n in self._unsure)
        if not whole or any(change % 1 for change in changes.values()):
            return None
        return subsets.reach({account: int(change) for account, change in changes.items()})

    def _report_loss(self, read: _Read, found: Findings) -> None:
        expected = {account: self._expected(account) for account in read.balances}
        differing = [account for account in expected if expected[account] != read.balances[account]]
        unsure = (
            f", and no subset of the {count(len(self._unsure), 'transfer')} with an unknown outcome "
            "explains the difference"
        )
        text = (
            f"after the last transfer, {who(read.op)} read {_shown(read.balances, differing)} at "
            f"{moment(read.op)}, but the acknowledged transfers imply {_shown(expected, differing)}. No "
            f"later read agrees with the transfers{unsure if self._unsure else ''}"
        )
        account = self._out_of_range(read.balances) or differing[0]
        cited = (read.invoke.index, read.op.index)
        found.keep("lost-transfer", cited, text, account=account, expected=expected, wrong_keys=differing)

    def _compare_nodes(self, agrees: Mapping[Hashable, bool | None], found: Findings) -> None:
        """Report two nodes whose final reads differ, unless a timed-out transfer may have come between them."""
        final = [read for _, read in sorted(self._by_node.items()) if self._is_final(read)]
        for one, other in combinations(final, 2):
            differing = [a for a, n in one.balances.items() if other.balances.get(a, n) != n]
            behind = [read for read in (one, other) if agrees.get(_key(read.balances)) is False]
            persistent = max(one.since, other.since) < min(one.begin, other.begin)
            if not differing or not (behind or persistent):
                continue
            if not behind and not self._converge_all:
                self.allowed_divergences = 1
            elif found.room("divergence"):
                shown = (
                    f"{who(r.op)} read {_shown(r.balances, differing)} at {moment(r.op)}"
                    for r in (one, other)
                )
                blame = (
                    f"; the transfers do not explain the balances that {who(behind[0].op)} read"
                    if behind
                    else ""
                )
                hint = (
                    ""
                    if behind
                    else f". Unacknowledged transfers can explain the difference. {ASSUMED_CONVERGENCE}"
                )
                text = (
                    f"the final reads disagree: {', but '.join(shown)}{blame}. If replicas need longer to catch up, "
                    f"run the test again with a greater `agree_s`{hint}"
                )
                cited = (op.index for r in (one, other) for op in (r.invoke, r.op))
                found.keep("divergence", cited, text, wrong_keys=differing)
                return

    def _forget_reads(self, position: int) -> None:
        self._last = position
        self._reads.clear()
        self._by_node.clear()


def _key(balances: Mapping[str, Any]) -> Hashable:
    return frozenset(balances.items())


def _shown(balances: Mapping[str, Any], accounts: list[str]) -> str:
    return "{" + listing([f"{account}: {balances[account]}" for account in accounts], 12, last=", ") + "}"


def _transfer(op: Op) -> Transfer:
    match op.value:
        case {"from": giver, "to": taker, "amount": amount} if type(amount) in (int, float):
            return str(giver), str(taker), amount
    raise MalformedHistoryError(
        f"op {op.index}: expected a transfer as a map of `from`, `to` and a numeric `amount`, got {op.value!r}"
    )
