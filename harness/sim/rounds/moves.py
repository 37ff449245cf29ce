"""The moves of the search. Each plans a few steps, in view of the cluster's timers, roles and messages."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from harness.planning.random_streams import Stream
from harness.sim.rounds.manual_cluster import US, Delivery, ManualCluster
from nemeses.steps import AT_ONCE, Action, Step

FLOOD_MAX = 8
"""how many old messages one move delivers"""


class Setting(NamedTuple):
    """What the search knows of the system."""

    served: Sequence[str]
    """the nodes that take requests"""
    leader: str | None
    """the role of a leader"""
    recovery_us: int
    has_failed: Callable[[], bool] = lambda: False
    """whether the run is already known to be invalid, so that more steps would only delay its report"""
    is_spare: Callable[[str], bool] = lambda _: False
    essential: Sequence[str] = ()
    """the nodes without which the others need not serve"""
    has_small_limits: bool = False
    """whether a few writes can leave a node too far behind for the usual way of catching up"""
    dispensable: str = ""
    """a node without which the others must serve"""
    cues: Sequence[str] = ()
    """the cue of each fault that waits for one"""
    may_fail: int = 0
    outage: int = 0
    """for how many recovery times one of the faults is to last"""


class Moves:
    """Adds steps to ``planned``, for the time ``now_us``."""

    def __init__(self, setting: Setting, draws: Stream, cluster: ManualCluster) -> None:
        self.planned: deque[Step] = deque()
        self.setting = setting
        self.draws = draws
        self.cluster = cluster
        self.names = tuple(cluster.nodes)
        self.origin_ns = cluster.world.time
        self.now_us = 0
        self.focus = self.names[0]
        """the node that the last fault hit"""
        self.cues = list(setting.cues)
        """those that are still to be given"""

    def add(
        self, action: Action, node: str = "", peer: str = "", name: str = "", number: int = 0, when: str = ""
    ) -> None:
        self.planned.append(Step(self.now_us, action, node, peer, name, number, when))

    # --- choices ------------------------------------------------------------------------------------------

    def percent(self, chance: int) -> bool:
        return self.draws.below(100) < chance

    @property
    def is_led(self) -> bool:
        """Whether the system has a leader's role, and its nodes report their roles."""
        return self.setting.leader is not None and self.cluster.has_roles

    def leaders(self, among: Iterable[str]) -> list[str]:
        """Return the nodes that take themselves for the leader."""
        roles = self.cluster.roles
        running = (node for node in among if self.cluster.nodes[node].up)
        return [node for node in running if roles.get(node, "") == self.setting.leader]

    def some_node(self, among: Sequence[str]) -> str:
        """Choose a node. Prefer the one that the last fault hit, and leaders."""
        if self.focus in among and self.percent(30):
            return self.focus
        return self.member((self.percent(60) and self.leaders(among)) or among)

    def member(self, among: Sequence[str]) -> str:
        """Choose any of these nodes, but seldom a spare."""
        node = self.draws.choice(among)
        if self.setting.is_spare(node) and self.percent(80):
            return self.member(among)
        return node

    def follower(self) -> str:
        leaders = self.leaders(self.names)
        return self.member([node for node in self.names if node not in leaders] or leaders)

    def others(self, node: str) -> list[str]:
        return [other for other in self.names if other != node]

    def present(self, absent: str) -> list[str]:
        """Return the nodes from which ``absent`` is cut off, or else all others."""
        return [node for node in self.names if (absent, node) in self.cluster.cut] or self.others(absent)

    # --- requests -----------------------------------------------------------------------------------------

    def send(self, action: Action, node: str, when: str = "") -> None:
        if node in self.setting.served:
            self.add(action, node, number=self.draws.below(1000), when=when)

    def request(self) -> None:
        self.send(self.draws.choice(("write", "read")), self.some_node(self.setting.served))

    def write(self) -> None:
        self.send("write", self.some_node(self.setting.served))

    def read(self) -> None:
        self.send("read", self.some_node(self.setting.served))

    def burst(self) -> None:
        """Send several writes, which fill batches, trigger snapshots and leave a node that is cut off behind."""
        node = self.some_node(self.setting.served)
        when = self.draws.choice(("", AT_ONCE))
        for position in range(self.draws.between(2, 4)):
            self.send("write", node, when if position else "")

    def race(self) -> None:
        """Send requests to several nodes at once, so that their messages interleave."""
        for _ in range(self.draws.between(2, 3)):
            action: Action = self.draws.choice(("write", "write", "read"))
            self.send(action, self.some_node(self.setting.served), AT_ONCE if self.planned else "")

    def read_elsewhere(self) -> None:
        """Read at a node that may be out of date: one that has not just replied, and best another leader."""
        others = [node for node in self.setting.served if node != self.focus]
        self.send("read", self.some_node(others or self.setting.served))

    # --- time ---------------------------------------------------------------------------------------------

    def timers(self) -> None:
        """Fire the overdue timers of some nodes, or else their next ones."""
        count = self.draws.choice((1, 1, 2, len(self.names)))
        for node in self.draws.shuffle(self.names)[:count]:
            self.fire(node, within_us=2 * self.setting.recovery_us)

    def fire(self, node: str, within_us: int = 0) -> None:
        """Fire a node's overdue timers. Wait for the first if it is due ``within_us``."""
        for position, (earliest, _, name) in enumerate(sorted(self.cluster.nodes[node].timers.pending())):
            due_us = -((self.origin_ns - earliest) // US)
            if due_us <= self.now_us + (0 if position else within_us):
                self.now_us = max(self.now_us, due_us)
                self.add("fire", node, name=name)

    def jump(self) -> None:
        mean_us = self.setting.recovery_us // self.draws.choice((1, 2, 2, 4))
        self.now_us += self.draws.between(mean_us // 2, 3 * mean_us // 2)
        self.timers()

    def run(self) -> None:
        self.add("run", number=self.draws.below(self.setting.recovery_us))

    def overdue_timer(self) -> None:
        pending = self.cluster.nodes[self.focus].timers.pending()
        if due := [name for earliest, _, name in pending if earliest <= self.cluster.world.time]:
            self.add("fire", self.focus, name=self.draws.choice(due))

    # --- messages -----------------------------------------------------------------------------------------

    def hold(self) -> None:
        """Hold back the next message."""
        (_, name), receiver, sender, _ = self.cluster.queue[0]
        self.add("hold", sender, receiver, name)

    def reorder(self) -> None:
        """Let the rest of the round overtake the next message."""
        self.hold()
        self.planned.append(replace(self.planned[-1], do="release"))

    def replace_message(self) -> None:
        """Give a node old messages of the type that it awaits, instead of the new one."""
        kind, self.focus, _, _ = self.cluster.queue[0]
        self.hold()
        self.flood(lambda delivery: delivery[:2] == (kind, self.focus))

    def flood_focus(self) -> None:
        self.flood(lambda delivery: delivery[1] == self.focus)

    def flood(
        self,
        fits: Callable[[Delivery], bool] = bool,
        actions: Sequence[Action] = ("release", "repeat"),
        *,
        latest: bool = False,
        rarest: bool = False,
    ) -> None:
        """Deliver old messages, at most one for each type and link, so that a rare one is as likely as a heartbeat.

        A delivery costs far less than reaching a state does, so each state gets several. With ``rarest``, they are
        of the types that were delivered least often.
        """
        ages: dict[tuple[Action, str, str, str], list[int]] = {}
        for action in actions:
            pool = self.cluster.held if action == "release" else self.cluster.delivered
            for name, messages in pool.items():
                newer: dict[tuple[str, str], int] = {}
                for delivery in messages[:-40:-1]:
                    link = delivery[2], delivery[1]
                    newer[link] = newer.get(link, -1) + 1
                    if fits(delivery):
                        ages.setdefault((action, *link, name), []).append(newer[link])
        keys = self.draws.shuffle(list(ages))
        if rarest:
            keys.sort(key=lambda key: len(self.cluster.delivered.get(key[3], ())))
        for key in keys[:FLOOD_MAX]:
            age = self.draws.choice(ages[key][: 1 if latest else self.draws.choice((1, 3, 12))])
            self.add(*key, age, AT_ONCE if self.planned else "")

    def drain_link(self, sender: str, receiver: str) -> None:
        """Deliver what one link has held back: each type's oldest messages first, or its newest."""
        link = receiver, sender
        names = [name for name, held in self.cluster.held.items() for one in held if one[1:3] == link]
        age = self.draws.choice((0, len(names)))
        for name in self.draws.shuffle(names)[: 2 * FLOOD_MAX]:
            self.add("release", sender, receiver, name, age, AT_ONCE if self.planned else "")

    # --- partitions and crashes ---------------------------------------------------------------------------

    def partition(self) -> None:
        """Heal the network, or cut off a node, two nodes or one link."""
        if self.percent(25) or len(self.names) == 1:
            self.add("heal")
            return
        side = [self.some_node(self.names)]
        others = self.draws.shuffle(self.others(side[0]))
        if len(others) > 2 and self.percent(30):
            side.append(others.pop())
        elif self.percent(20):
            del others[1:]
        sides = [" ".join(sorted(side)), " ".join(sorted(others))]
        if self.percent(20):
            senders, receivers = self.draws.shuffle(sides)
            self.add("cut-one-way", senders, receivers)
        else:
            self.add("cut", sides[0], sides[1])

    def isolate(self, node: str) -> None:
        """Cut off a node, in place of any earlier partition and before any further delivery.

        If the rest can serve without two nodes, a second one may go with it.
        """
        side = [node]
        if self.setting.may_fail > 1 and len(self.names) > 3 and self.percent(40):
            side.append(self.member(self.others(node)))
        if others := [other for other in self.names if other not in side]:
            self.add("cut", " ".join(sorted(side)), " ".join(others), when=AT_ONCE if self.planned else "")

    def cue(self, node: str) -> None:
        """Begin one of the faults that wait for a cue, if any is left."""
        if self.cues:
            self.focus = node
            self.add("cue", node, name=self.cues.pop(self.draws.below(len(self.cues))))

    def crash(self, node: str) -> None:
        self.add(self.draws.choice(("kill", "power-loss", "power-loss")), node)

    def crash_many(self) -> None:
        """Crash several nodes at once, so that the others cannot restore what one has forgotten."""
        count = self.draws.choice((2, len(self.names)))
        for position, node in enumerate(self.draws.shuffle(self.names)[:count]):
            self.add("power-loss", node, when=AT_ONCE if position else "")
