"""Detection of lost bank transfers, by comparing final reads with the balances that the transfers imply."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from checkers.history import Op


class Missed(NamedTuple):
    """A final read in which one account's balance lies outside the range that the transfers allow."""

    invoke: Op
    op: Op
    account: str
    balance: Any
    low: Any
    high: Any
    """the lowest and the highest balance that the account may have had"""


class ExpectedBalances:
    """The balances that acknowledged transfers lead to, and whether reads after the last transfer agree.

    A transfer with an unknown outcome may have been done or not, so each account has a lowest and a highest balance.
    ``opening``: the balance that every account had at first.
    """

    def __init__(self, opening: float) -> None:
        self._opening = opening
        self._acknowledged: dict[str, Any] = {}
        """account -> the sum of all acknowledged transfers to it, less those from it"""
        self._unsure: dict[str, tuple[Any, Any]] = {}
        """account -> two sums of transfers with an unknown outcome: of those from it, below 0, and of those to it"""
        self._open: dict[int | str, Mapping[str, Any]] = {}
        """process -> its transfer that is not completed yet"""
        self._last = 0
        """the position of the last op of a transfer"""
        self._agrees = False
        self._missed: Missed | None = None

    @property
    def missed(self) -> Missed | None:
        """A final read that contradicts the transfers, or None.

        It is None as soon as one final read agrees with them, because the others may have hit lagging replicas.
        """
        return None if self._agrees else self._missed

    def begin(self, op: Op, position: int) -> None:
        """Record the invocation of a transfer."""
        self._open[op.process] = op.value
        self._forget_reads(position)

    def end(self, op: Op, position: int) -> None:
        """Record the completion of a transfer and update the expected balances."""
        transfer = self._open.pop(op.process)
        self._forget_reads(position)
        for account, amount in (
            (transfer["from"], -transfer["amount"]),
            (transfer["to"], transfer["amount"]),
        ):
            if op.type == "ok":
                self._acknowledged[str(account)] = self._acknowledged.get(str(account), 0) + amount
            elif op.type == "info":
                low, high = self._unsure.get(str(account), (0, 0))
                self._unsure[str(account)] = low + min(amount, 0), high + max(amount, 0)

    def read(self, invoke: Op, begin: int, op: Op, balances: dict[str, Any]) -> None:
        """Compare a read of all accounts with the expected balances, unless it began before the last transfer
        ended.
        """
        if begin < self._last or self._open or self._agrees:
            return
        for account, balance in balances.items():
            certain = self._opening + self._acknowledged.get(account, 0)
            low, high = (certain + unsure for unsure in self._unsure.get(account, (0, 0)))
            if not low <= balance <= high:
                self._missed = Missed(invoke, op, account, balance, low, high)
                return
        self._agrees = True

    def _forget_reads(self, position: int) -> None:
        self._last, self._agrees, self._missed = position, False, None
