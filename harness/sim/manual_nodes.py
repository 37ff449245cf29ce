"""Takes over the messages, syncs and timers of simulated nodes, for ``Stepper`` and the search by steps."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from harness.sim.network import ActiveFaults, SimLink
from harness.sim.node import SimNode


class ManualNodes[N: SimNode]:
    """Nodes on which nothing happens by itself.

    ``on_send`` gets each message in place of its link. ``on_sync`` gets a node's name and the function that
    completes its sync.
    """

    def __init__(
        self,
        nodes: Mapping[str, N],
        network: ActiveFaults,
        on_send: Callable[[SimLink, Any], None],
        on_sync: Callable[[str, Callable[[], None]], None],
    ) -> None:
        self.nodes = nodes
        self._network = network
        network.detain = on_send
        for node in nodes.values():
            node.timers.set_manual(True)
            node.storage.detain = on_sync

    def close(self) -> None:
        """Give the nodes back to the simulator."""
        self._network.detain = None
        for node in self.nodes.values():
            node.timers.set_manual(False)
            node.storage.detain = None

    def fire(self, name: str, timer: str) -> bool:
        """Fire a node's timer. Return False unless it is armed and its shortest delay has passed."""
        return self.nodes[name].timers.fire(timer)

    def crash(self, name: str, *, power_loss: bool) -> bool:
        """Stop a node. Return False if it is down already."""
        node = self.nodes[name]
        if not node.up:
            return False
        if power_loss:
            node.lose_power()
        else:
            node.kill()
        return True
