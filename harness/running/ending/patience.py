"""Decides for how long a failing request is repeated at the end of a run, so that the record proves an outage."""

from __future__ import annotations

from collections.abc import Collection

from checkers.liveness import outages, quorums
from harness.planning.plan import Plan
from harness.planning.spec import SECOND
from harness.planning.timeouts import allowance_s
from harness.runtime import Runtime


class Patience:
    """The rounds of retries, from now until enough have begun after the allowance.

    ``unready`` is a live set of the nodes that are not ready: the caller updates it meanwhile. The allowance starts
    anew while one of ``nodes`` is in it, but ends after as many allowances as the checkers give such a node.
    """

    def __init__(
        self, planned: Plan, runtime: Runtime, nodes: Collection[str], unready: Collection[str]
    ) -> None:
        self._runtime = runtime
        self._nodes = nodes
        self._unready = unready
        self._allowance_ns = int(allowance_s(planned) * SECOND)
        self._began_ns = runtime.now()
        self._latest_begin_ns = self._began_ns + (quorums.CONTESTED - 1) * self._allowance_ns
        if (
            planned.spec.simulated
        ):  # Elections that keep failing get as long, and simulated time costs little.
            self._began_ns = self._latest_begin_ns
        self._overdue_rounds = 0

    async def next_round(self) -> bool:
        """Pause before the next round, and return True; or return False if there have been enough."""
        if self._overdue_rounds >= outages.OVERDUE_MIN:
            return False
        runtime = self._runtime
        await runtime.sleep_until(runtime.now() + self._allowance_ns // quorums.STEPS)
        if any(node in self._unready for node in self._nodes):
            self._began_ns = max(self._began_ns, min(runtime.now(), self._latest_begin_ns))
        if runtime.now() > self._began_ns + self._allowance_ns:
            self._overdue_rounds += 1
        return True
