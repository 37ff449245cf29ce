"""Decides whether some subset of bank transfers changes the balances by given amounts.

This is at least as hard as subset sum, so the search is bounded. It counts steps rather than time, so that verdicts
are the same on every machine. For each pair of accounts in turn, it picks the net amount transferred between them,
and backtracks when the remaining pairs cannot produce an account's required change.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

STEPS_MAX = 1_000_000
Transfer = tuple[str, str, int]
"""from, to, amount"""


class Subsets:
    """A search for transfers that produce given balance changes. All queries share ``STEPS_MAX`` steps."""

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
        """Return whether some transfers sum to exactly ``changes`` (by account), or None at the step limit."""
        accounts = sorted({*changes, *(account for pair in self._flows for account in pair)})
        number = {account: at for at, account in enumerate(accounts)}
        low, high = [0] * len(accounts), [0] * len(accounts)
        levels = []  # per account pair: (a, b, net flows, ranges by which earlier pairs can change a and b)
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
            # A flow is the net amount moved from account a to b. ``rest`` holds the changes of balance that are still
            # unexplained. Prefer flows that leave those in the middle of what the remaining transfers can explain.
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
