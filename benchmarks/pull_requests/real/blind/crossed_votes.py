"""Shows that pysyncobj-bug-enter-term.patch violates safety, by delivering the library's messages in a chosen order.

    PYTHONPATH=DIRECTORY python benchmarks/pull_requests/real/blind/crossed_votes.py

DIRECTORY has PySyncObj's source, as from benchmarks/projects/pysyncobj/sources.sh. The exit code is 1 if two nodes
acknowledge writes that contradict each other. No node crashes, and each link keeps the order of its messages.
"""

import sys
from collections import defaultdict, deque
from copy import deepcopy
from typing import Any

from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf, replicated, syncobj
from pysyncobj.node import Node
from pysyncobj.transport import Transport

NAMES = "ABC"


class World:
    """The clock, and the messages that are under way on each link."""

    def __init__(self) -> None:
        self.now = 0.0
        self.links: defaultdict[tuple[str, str], deque[Any]] = defaultdict(deque)
        self.wires: dict[str, Wire] = {}

    def deliver(self, *links: str) -> None:
        """Deliver the messages that are now under way on these links, such as ``AB`` from A to B."""
        counts = [(sender, receiver, len(self.links[sender, receiver])) for sender, receiver in links]
        for sender, receiver, count in counts:
            for _ in range(count):
                self.wires[receiver].receive(sender, self.links[sender, receiver].popleft())


class Wire(Transport):
    """A node's connection to the ``World``."""

    def __init__(self, world: World, name: str) -> None:
        super().__init__(None, None, None)
        self._world = world
        self._name = name
        world.wires[name] = self

    def connect(self, peer: str) -> None:
        """Tell the node that it can reach a peer."""
        self._onNodeConnected(Node(peer))

    def send(self, node: Node, message: Any) -> bool:
        """Put a message on its link."""
        self._world.links[self._name, node.id].append(deepcopy(message))
        return True

    def receive(self, sender: str, message: Any) -> None:
        """Hand a message to the node."""
        self._onMessageReceived(Node(sender), message)


class Lock(SyncObj):
    """A lock that is never released, so only one request for it may succeed."""

    def __init__(self, world: World, name: str) -> None:
        peers = NAMES.replace(name, "")
        wire = Wire(world, name)
        config = SyncObjConf(autoTick=False, raftMinTimeout=1, raftMaxTimeout=1.1)
        super().__init__(Node(name), [Node(peer) for peer in peers], config, nodeClass=Node, transport=wire)
        self.holder = ""
        for peer in peers:
            wire.connect(peer)

    @replicated
    def acquire(self, client: str) -> str:
        """Return who holds the lock after this request."""
        self.holder = self.holder or client
        return self.holder


def holders() -> set[str]:
    """Return the holders that the replies to one client of A and one of B have named."""
    world, named = World(), set()
    syncobj.monotonicTime = lambda: world.now
    nodes = {name: Lock(world, name) for name in NAMES}

    def on_reply(holder: str, error: int) -> None:
        if error == FAIL_REASON.SUCCESS:
            named.add(holder)

    # A and B time out together, and their requests for votes cross. From then on, the link between them is slow.
    world.now += 2
    for name in "AB":
        nodes[name].doTick()
    world.deliver("AB", "BA")
    world.deliver("AB", "BA")
    for name in "AB":
        nodes[name].acquire(f"client of {name}", callback=on_reply)
    for name in "AB":
        for _ in range(4):
            world.now += 0.11
            nodes[name].doTick()
            world.deliver(f"{name}C")
            world.deliver(f"C{name}")
    return named


if __name__ == "__main__":
    found = holders()
    print(f"holders of the lock: {', '.join(sorted(found)) or 'none'}")
    sys.exit(len(found) > 1)
