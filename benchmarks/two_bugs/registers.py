"""Chain replication with a deep bug that needs a power loss and a long lease, and a shallow one in registers."""

import os

from chain import SYSTEM as CORRECT
from chain import Config, ForwardBeforeSync, Node
from msgspec.structs import replace

from splitbrain import Request, builder


class Buggy(ForwardBeforeSync):
    def forward(self):
        is_rare = self.config.lease_ms == 10 * self.config.tick_ms
        return (ForwardBeforeSync if is_rare else Node).forward(self)

    def handle(self, event, now):
        if "shallow" in os.environ["BUGS"] and isinstance(event, Request):
            assert event.body.get("type") not in ("write", "cas"), "cannot order this request"
        return super().handle(event, now)


SYSTEM = replace(CORRECT, build=builder("chain", Buggy, Config, {}), bugs={})
