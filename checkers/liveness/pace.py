"""Compares throughput before the first fault and after the recovery from the last, for ``slow-after-heal``.

The *demand* is how many requests should have been served afterwards. It is the greater of two estimates:

- by time: the earlier rate, times the seconds in which clients waited, so that a slower workload demands less;
- by requests: their number, times the share that was served earlier. This one is greater if rejections are quick.
"""

from __future__ import annotations

import msgspec

from checkers.history import Op

SHARE = 10
"""a system is slow if it serves less than 1 / SHARE of the demand"""
DEMAND_MIN, KNOWN_MIN = 50, 20
"""nothing is said of a smaller demand, or if fewer requests were served before the first fault"""


class Window(msgspec.Struct):
    """The requests that were sent from ``since`` on, and had ended by ``until``."""

    since: int
    until: int = 0
    sent: int = 0
    served: int = 0
    waited: int = 0

    def add(self, invoke: Op, op: Op, *, served: bool) -> None:
        if invoke.time >= self.since:
            self.until = op.time
            self.sent += 1
            self.served += served
            self.waited += op.time - invoke.time

    def unmet_demand(self, before: Window, clients: int) -> int:
        """Return the demand if far fewer requests were served, otherwise 0."""
        if before.served < KNOWN_MIN:
            return 0
        by_time = before.served * self.waited // (max(1, before.until - before.since) * clients)
        demand = max(by_time, before.served * self.sent // before.sent)
        return demand if demand >= DEMAND_MIN and self.served * SHARE < demand else 0
