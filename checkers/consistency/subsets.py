"""Decides whether some subset of bank transfers changes the balances by given amounts.

The problem includes subset sum, so the search has a limit. It counts steps, not time: a verdict is the same on every
machine. The search chooses the net flow between one pair of accounts after the other, and turns back as soon as the
remaining pairs cannot settle an account.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

STEPS_MAX = 1_000_000
Transfer = tuple[str, str, int]
"""from, to, amount"""


class Subsets:
    """A search among the subsets of ``transfers``. All its questions share ``STEPS_MAX`` steps."""

    def __init__(self, transfers: Iterable[Transfer]) -> None:
        self._steps = STEPS_MAX
        self._flows: dict[tuple[str, str], set[int]] = {}
        """pair of accounts -> the net amounts that may have gone from the first to the second"""
        for giver, taker, amount in transfers:
            if giver != taker and self._steps > 0:
                flows = self._flows.setdefault((min(giver, taker), max(giver, taker)), {0})
                flows |= {flow + (amount if giver < taker else -amount) for flow in flows}
                self._steps -= len(flows)

    def reach(self, changes: Mapping[str, int]) -> bool | None:
        """Return whether a subset changes each account by just this amount; None if the steps ran out."""
        accounts = sorted({*changes, *(account for pair in self._flows for account in pair)})
        number = {account: at for at, account in enumerate(accounts)}
        low, high = [0] * len(accounts), [0] * len(accounts)
        levels = []  # each pair, with the changes to its two accounts that the pairs before it can make
        for (first, second), flows in sorted(self._flows.items()):
            a, b = number[first], number[second]
            levels.append((a, b, flows, range(low[a], high[a] + 1), range(low[b], high[b] + 1)))
            low[a], high[a] = low[a] - max(flows), high[a] - min(flows)
            low[b], high[b] = low[b] + min(flows), high[b] + max(flows)
        stack = [(len(levels), tuple(changes.get(account, 0) for account in accounts))]
        seen = set()
        while stack and self._steps > 0:
            state = left, rest = stack.pop()
            if not any(rest):
                return True
            if not left or state in seen:
                continue
            seen.add(state)
            a, b, flows, of_a, of_b = levels[left - 1]
            # the flow that leaves both accounts nearest to the middle of their ranges is tried first
            choices = [
                (_off_centre(rest[a] + flow, of_a) + _off_centre(rest[b] - flow, of_b), flow)
                for flow in flows
                if rest[a] + flow in of_a and rest[b] - flow in of_b
            ]
            self._steps -= len(flows) + len(choices) * len(rest)
            for _, flow in sorted(choices, reverse=True):
                after = list(rest)
                after[a] += flow
                after[b] -= flow
                stack.append((left - 1, tuple(after)))
        return None if stack else False


def _off_centre(value: int, among: range) -> float:
    return (2 * value - among[0] - among[-1]) ** 2 / (among.stop - among.start)
