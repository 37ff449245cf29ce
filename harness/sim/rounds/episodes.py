"""Episodes: sequences of rounds that follow a fault through to where its harm would show.

A node's wrong state is harmless until the cluster depends on that node, and independent rounds mostly repair it
first. An episode is a generator. It plans a round, yields, and then sees what the round did.
"""

from __future__ import annotations

from collections.abc import Generator, Iterator

from harness.sim.rounds.manual_cluster import Delivery, Kind
from harness.sim.rounds.moves import Moves
from nemeses.steps import Action

Episode = Iterator[None]


class Episodes:
    """The episodes of one search."""

    def __init__(self, moves: Moves) -> None:
        self._moves = moves
        self._cluster = moves.cluster
        self._setting = moves.setting
        self.strides = 4
        """in how many jumps a recovery time passes"""
        self.delayed: set[tuple[Kind, str]] = set()
        """the types and receivers of the messages that the episode holds back"""
        self.echoes = 0
        """the chance, in percent, that old messages of rare types follow a change of roles or a restart"""
        self.is_fair = False
        """whether progress is being tested, which no further fault may disturb"""

    def opening(self) -> Episode:
        """Let the cluster form and serve, which shows the usual kinds of moments. A node may miss that, or more."""
        if len(self._moves.names) > 2 and not self._setting.essential and self._moves.percent(12):
            yield from self.go_on_without(self._moves.member(self._moves.names))
            return
        yield from self.recover()
        if self._setting.has_small_limits and self._moves.percent(30):
            yield from self.fall_behind(self._moves.follower())

    def go_on_without(self, absent: str, favoured: str = "") -> Episode:
        """Cut off a node until the others have served a write. It then meets what it has missed."""
        moves = self._moves
        moves.isolate(absent)
        yield
        if moves.leaders([absent]) or not moves.is_led:
            for _ in range(moves.draws.choice((0, 0, 1, 1, 1, 3))):
                moves.send("write", absent)
            yield
        if moves.percent(25):
            moves.crash(moves.draws.choice((absent, absent, *moves.names)))
            yield
        if absent in self._setting.essential:
            yield from self.meanwhile(absent)
            yield from self.take_back(absent)
            return
        early = [one for held in self._cluster.held.values() for one in held[-10:] if one[1] == absent]
        if not (yield from self.serve(absent, favoured)):
            yield from self.require_progress(absent)
            return
        if not moves.is_led:  # the write may have been acknowledged before it spreads
            yield from self.pass_time(moves.others(absent), self._setting.recovery_us // self.strides)
        yield from self._read_at_absent(absent, early)
        if moves.percent(self.echoes):
            moves.flood(lambda delivery: delivery[1] != absent, rarest=True)
            yield
        if moves.percent(30):
            yield from self.get_ahead(absent, moves.draws.between(1, 4))
        if moves.percent(35):
            yield from self.rely_on(absent)
        else:
            yield from self.take_back(absent)

    def rely_on(self, node: str) -> Episode:
        """Make the cluster depend on what a node remembers: cut off another one, and let this one take over."""
        moves = self._moves
        others = [other for other in moves.others(node) if other not in self._setting.essential]
        peers = [other for other in others if (node, other) not in self._cluster.cut] or others
        if peers:
            favoured = node if moves.percent(70) else moves.draws.choice(others)
            yield from self.go_on_without(moves.member(moves.leaders(peers) or peers), favoured)
        else:
            yield from self.meanwhile(node)

    def delay(self) -> Episode:
        """Hold back the next message, and perhaps its copies, until other events have overtaken it."""
        moves = self._moves
        late = self._cluster.queue[0]
        kind, receiver, sender, _ = late
        moves.hold()
        self.delayed = {(kind, receiver)} if moves.percent(60) else set()
        yield
        yield from self.meanwhile(moves.draws.choice((sender, receiver)))
        self.delayed = set()
        moves.flood(lambda delivery: delivery is late, ["release"])
        yield
        if moves.percent(40):
            yield from self.rely_on(receiver)

    def fall_behind(self, absent: str) -> Episode:
        """Let a node miss so much that it must catch up."""
        self._moves.isolate(absent)
        yield
        if (yield from self.serve(absent)):
            yield from self.get_ahead(absent, self._moves.draws.between(3, 7))
        yield from self.take_back(absent, at_least=2)

    def lose_writes(self, node: str) -> Episode:
        """Let the others act on what a node sends while its disk stalls. Then take what it has not synced."""
        moves = self._moves
        moves.add("stall", node)
        spared = {node, *moves.leaders(moves.names), *self._setting.essential}
        others = [other for other in moves.names if other not in spared]
        if others and not self._cluster.cut and moves.percent(60):
            moves.isolate(moves.member(others))  # so that quorums need the node
        yield
        for _ in range(moves.draws.choice((0, 1, 2))):
            if moves.percent(50):
                moves.flood(lambda delivery: delivery[1] == node, ["repeat"], latest=True)
                yield
            else:
                yield from self.pass_time(moves.draws.shuffle(moves.names), self._setting.recovery_us // 12)
            self.request_without("", moves.draws.choice(("write", "read")))
            yield
        if node not in self._cluster.exposed:
            moves.add("sync", node)
            return
        moves.focus = node
        moves.add("power-loss", node)
        yield from self.rely_on(node)

    def recover(self) -> Episode:
        """Let a cluster that serves nobody recover, because further faults would all meet the same state."""
        self._moves.add("heal")
        if not (yield from self.serve("")):
            yield from self.require_progress("")

    def serve(self, absent: str, favoured: str = "") -> Generator[None, None, bool]:
        """Let just enough time pass for the other nodes to serve a write. Return whether they did."""
        moves = self._moves
        ticking = moves.draws.shuffle(moves.others(absent) if moves.percent(70) else moves.names)
        ticking.sort(key=lambda node: node != favoured)
        if favoured and moves.is_led and moves.percent(50):
            yield from self.pass_time([favoured], self._setting.recovery_us // 2)
        replies = None
        for _ in range(3 * self.strides // 2 + 1):
            if not moves.is_led or moves.leaders(moves.present(absent)):
                if replies is None:
                    replies = yield from self._first_requests(absent)
                elif self._cluster.replies == replies and moves.percent(60):
                    self.request_without(absent)
                    yield
                if self._cluster.replies > replies:
                    return True
            for node in self._cluster.stalled:
                if moves.percent(40):
                    moves.add("sync", node)
            yield from self.pass_time(ticking, self._setting.recovery_us // self.strides)
        return False

    def require_progress(self, absent: str) -> Episode:
        """Run fairly. If no write is served, go on so: a fault could end the stall before it is checked."""
        moves = self._moves
        for node in self._cluster.stalled:
            moves.add("sync", node)
        if absent != self._setting.dispensable:
            moves.add("heal")
            if absent:
                return
        self.is_fair = True
        replies = self._cluster.replies
        for _ in range(6):
            yield from self.run_fairly()
            self.request_without(absent)
            yield
            if self._cluster.replies > replies:
                self.is_fair = False
                return
        yield from self._run_to_the_end()

    def settle(self) -> Episode:
        """Inject no more faults from now on, and heal after the present round."""
        self.is_fair = True
        return self._heal_for_good()

    def _heal_for_good(self) -> Episode:
        for node in self._cluster.stalled:
            self._moves.add("sync", node)
        self._moves.add("heal")
        yield from self._run_to_the_end()

    def _run_to_the_end(self) -> Episode:
        """Keep the timers firing, because a jump to the end would cause an election, which may end a stall."""
        while True:
            yield from self.run_fairly()

    def run_fairly(self, resting: str = "") -> Episode:
        """Let half a recovery time pass, even if no timer is due in it. Those of ``resting`` do not fire."""
        moves = self._moves
        length_us = self._setting.recovery_us // 2
        end_us = moves.now_us + length_us
        moves.add("run-without" if resting else "run", resting, number=length_us)
        yield
        moves.now_us = max(moves.now_us, end_us)

    def _first_requests(self, absent: str) -> Generator[None, None, int]:
        """Write, perhaps after a read, since a write may hide what is missing. Return the replies before it."""
        if self._moves.percent(30):
            self.request_without(absent, "read")
            yield
        replies = self._cluster.replies
        self.request_without(absent)
        yield
        return replies

    def meanwhile(self, node: str) -> Episode:
        """Let requests, timeouts and a restart of ``node`` happen, in any order."""
        moves = self._moves
        for event in moves.draws.shuffle(("write", "write", "read", "time", "time", "crash"))[:4]:
            if event == "time":
                length_us = self._setting.recovery_us * moves.draws.choice((1, 4, 10)) // 8
                ticking = [name for name in moves.draws.shuffle(moves.names) if moves.percent(65)]
                yield from self.pass_time(ticking, length_us)
            elif event == "crash":
                moves.crash(node)
            else:
                self.request_without("", "write" if event == "write" else "read")
            yield

    def _read_at_absent(self, absent: str, early: list[Delivery]) -> Episode:
        """Read at a node that is out of date, before and after the ``early`` messages tell it that all is well."""
        moves = self._moves
        if not (moves.leaders([absent]) or moves.percent(50)):
            return
        moves.send("read", absent)
        yield
        moves.flood(lambda delivery: any(delivery is one for one in early), ["release"])
        if moves.percent(50):
            moves.flood(lambda delivery: delivery[1] == absent, ["repeat"])
        if moves.planned:
            moves.send("read", absent)
            yield

    def get_ahead(self, absent: str, writes: int) -> Episode:
        """Write without a node. Perhaps wait until the others have given it up, and have cleaned up."""
        moves = self._moves
        is_given_up = moves.percent(25)
        if is_given_up:
            yield from self.give_up(absent)
        for _ in range(writes):
            self.request_without(absent)
            yield
        if is_given_up:
            moves.add("run-without", absent, number=self._setting.recovery_us // 2)
            yield

    def give_up(self, absent: str) -> Episode:
        """Let enough time pass for the others to take a node that is cut off for dead."""
        for _ in range(2):
            self._moves.add("run-without", absent, number=3 * self._setting.recovery_us // 4)
            yield

    def take_back(self, absent: str, at_least: int = 0) -> Episode:
        """Heal, and let the timers fire ``at_least`` this often."""
        moves = self._moves
        moves.focus = absent
        moves.add("heal")
        if moves.percent(25 if at_least else 60):
            moves.flood(lambda delivery: absent in delivery[1:3], ["release"])
        elif moves.percent(15):
            moves.drain_link(moves.some_node(moves.others(absent) or moves.names), absent)
        yield
        for _ in range(at_least + moves.draws.below(3)):
            yield from self.pass_time([*moves.others(absent), absent], self._setting.recovery_us // 8)
        if moves.percent(self.echoes // 2):
            moves.crash(absent)
            moves.flood(lambda delivery: delivery[1] == absent, rarest=True)
            yield
        if moves.percent(30):
            yield from self.rely_on(absent)

    def pass_time(self, nodes: list[str], length_us: int) -> Episode:
        """Jump, and then fire the timers that are due, one node after the other."""
        moves = self._moves
        moves.now_us += length_us
        for node in nodes:
            moves.fire(node)
            yield

    def request_without(self, absent: str, action: Action = "write") -> None:
        moves = self._moves
        present = moves.present(absent)
        served = [node for node in self._setting.served if node in present and self._cluster.nodes[node].up]
        if served:
            leaders = moves.leaders(served) if moves.percent(85) else ()
            moves.send(action, moves.member(leaders or served))
