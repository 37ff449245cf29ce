"""Episodes of several faults, each of which meets the state that the one before has left.

Independent faults seldom line up like this. The parts are the episodes of single faults (episodes.py).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import product

from harness.sim.rounds.episodes import Episode, Episodes
from harness.sim.rounds.moves import Moves
from nemeses.steps import AT_ONCE

Part = Callable[[str], Episode]
"""an episode about one node"""


class CompoundEpisodes:
    """The compound episodes of one search."""

    def __init__(self, moves: Moves, episodes: Episodes) -> None:
        self._moves = moves
        self._episodes = episodes
        self._cluster = moves.cluster
        self._recovery_us = moves.setting.recovery_us

    def lead_again(self, node: str) -> Episode:
        """Let a node lose its role and win it back. Old messages then seem to fit again."""
        moves = self._moves
        episodes = self._episodes
        if moves.percent(35):
            moves.isolate(node)
            yield
            yield from episodes.serve(node)
            moves.add("heal")
            yield from self._tick()
        moves.add("heal")
        for leader in moves.leaders(moves.names) or [node]:
            moves.crash(leader)
        yield
        for _ in range(4):
            if moves.is_led and not moves.leaders(moves.names):
                yield from episodes.pass_time([node], self._recovery_us // 3)
        yield from self._tick()
        moves.flood(rarest=True)
        yield

    def restart_twice(self, node: str) -> Episode:
        self._moves.crash(node)
        yield
        yield from self._restart_soon(node)

    def interrupt_transfer(self, node: str) -> Episode:
        """Stop one end of a transfer. Without new writes, the next attempt offers the same data again."""
        moves = self._moves
        moves.isolate(node)
        yield
        if moves.percent(50):
            moves.crash(node)
            moves.add("heal")
        for _ in range(moves.draws.between(2, 4)):
            yield from self._episodes.run_fairly()
        yield from self._episodes.take_back(node)

    def outage(self, node: str, recoveries: int) -> Episode:
        """Keep one fault for so many recovery times, with fair timers and a few writes. Another may follow."""
        moves = self._moves
        episodes = self._episodes
        resting = self._disable(node)
        yield
        for passed in range(2 * recoveries):
            if moves.percent(70 if passed < 4 else 20):
                episodes.request_without(node if moves.percent(80) else "")
                yield
            yield from episodes.run_fairly(resting)
        if moves.cues:
            moves.cue(moves.member(moves.names))
            yield
        elif moves.percent(40):
            yield from self.restart_twice(node)
        episodes.delayed = set()
        moves.add("sync", node)
        yield from episodes.take_back(node, at_least=2)

    def prepare_cue(self, node: str) -> Episode:
        """Bring a node into a delicate state, and then begin a fault that awaits its cue, such as a wipe."""
        parts: list[Part] = [self._hold_alone, self._give_up, self._catch_up, self._be_needed, self._be_busy]
        if self._moves.percent(85):
            yield from self._moves.draws.choice(parts)(node)
        yield from self.cue(node)

    def cue(self, node: str) -> Episode:
        """Begin a fault that awaits its cue, and follow it through."""
        moves = self._moves
        episodes = self._episodes
        leaders = moves.leaders(moves.names)
        moves.cue(node)
        if moves.percent(25):
            yield from self._lose_helper()
            return
        if moves.percent(30):
            moves.send(moves.draws.choice(("write", "read")), moves.some_node(moves.names), AT_ONCE)
        yield
        if moves.percent(20):
            yield from self._tick()
            moves.cue(moves.member(moves.names))
            yield
        moves.add("sync", node)
        if leaders and moves.percent(30):
            yield from self.lead_again(leaders[0])
            return
        parts: list[Part] = [self._rest, self._rest, self._restart_soon, episodes.take_back, episodes.rely_on]
        yield from moves.draws.choice(parts)(node)

    # --- what leads up to a fault -------------------------------------------------------------------------

    def _hold_alone(self, node: str) -> Episode:
        """Give a node writes that the others lack, or of which they have only heard in part."""
        moves = self._moves
        moves.isolate(node)
        for _ in range(moves.draws.between(1, 3)):
            moves.send("write", node)
        yield
        if moves.percent(50):
            yield from self._episodes.pass_time([node], self._recovery_us // moves.draws.choice((1, 4)))
            moves.flood(lambda delivery: delivery[2] == node and moves.percent(40), ["release"])
            yield

    def _give_up(self, node: str) -> Episode:
        """Let the others give up a node. Restarts before and after make their knowledge of it differ from its own."""
        moves = self._moves
        if moves.percent(50):
            moves.add("heal")
            moves.crash(node)
            yield from self._episodes.run_fairly()
        moves.isolate(node)
        yield
        yield from self._episodes.give_up(node)
        if moves.percent(60):
            moves.crash(node)
            yield

    def _catch_up(self, node: str) -> Episode:
        """Let a node catch up, and perhaps take part in a write whose outcome it does not learn."""
        moves = self._moves
        yield from self._episodes.fall_behind(node)
        if moves.percent(60):
            self._block_one_type(moves.names)
            self._episodes.request_without("")
            yield

    def _be_needed(self, node: str) -> Episode:
        """Let another node miss some writes."""
        moves = self._moves
        absent = moves.member(moves.others(node) or moves.names)
        moves.isolate(absent)
        yield
        yield from self._episodes.get_ahead(absent, moves.draws.between(1, 3))

    def _be_busy(self, node: str) -> Episode:
        """Let requests wait for a node's disk, or for a type of message."""
        moves = self._moves
        if moves.percent(50):
            moves.add("stall", node)
        else:
            self._block_one_type(moves.names)
        moves.send("write", node)
        moves.send("read", node)
        yield

    def _disable(self, node: str) -> str:
        """Take a node's network, its disk, one link or a type of message. Return the node if its timers rest."""
        moves = self._moves
        others = moves.others(node)
        part = moves.draws.choice(("node", "node", "network", "disk", "link", "type", "type"))
        if part in ("node", "network"):
            moves.isolate(node)
        elif part == "link" and others:
            moves.add("cut", node, moves.member(others))
        else:
            if part == "disk":
                moves.add("stall", node)
            else:
                self._block_one_type(moves.draws.choice(([node], others, moves.names)))
            moves.add("heal")
        return node if part == "node" else ""

    def _block_one_type(self, receivers: Sequence[str]) -> None:
        """Hold back one type of message. In the middle of a round, it is that of the next one."""
        queue = self._cluster.queue
        kinds = [messages[0][0] for messages in self._cluster.delivered.values()]
        if queue and queue[0][2]:
            kinds = [queue[0][0]]
        self._episodes.delayed = set(product(self._moves.draws.shuffle(kinds)[:1], receivers))

    # --- what follows it ----------------------------------------------------------------------------------

    def _restart_soon(self, node: str) -> Episode:
        """Restart a node that has just recovered, so that it depends on what it wrote during that recovery."""
        moves = self._moves
        if moves.percent(60):
            moves.add("heal")
        for _ in range(moves.draws.between(1, 4)):
            if moves.percent(25):
                moves.send("write", node)
            yield from self._tick()
        moves.crash(node)
        moves.send(moves.draws.choice(("write", "read")), node)
        yield
        moves.flood(lambda delivery: delivery[1] == node, rarest=True)
        yield from self._tick()

    def _lose_helper(self) -> Episode:
        """Cut off a follower at once, as work that has just begun may wait for it. The others run fairly."""
        moves = self._moves
        absent = moves.follower()
        moves.isolate(absent)
        self._episodes.delayed = set()
        for node in self._cluster.stalled:
            moves.add("sync", node)
        yield
        for _ in range(4):
            yield from self._episodes.run_fairly(absent)
        yield from self._episodes.require_progress(absent)

    def _rest(self, node: str) -> Episode:
        """Let time pass without a write, which could finish what the fault has left undone."""
        moves = self._moves
        self._episodes.delayed = set()
        if moves.percent(70):
            moves.add("heal")
            moves.flood(lambda delivery: delivery[1] == node, ["release"])
        for _ in range(moves.draws.between(1, 3)):
            yield from self._episodes.run_fairly()
        moves.send("read", node)
        yield

    def _tick(self) -> Episode:
        """Let about one heartbeat pass. Leaders go first, so that nobody times out on them."""
        moves = self._moves
        yield
        leaders = moves.leaders(moves.names)
        nodes = sorted(moves.draws.shuffle(moves.names), key=lambda node: node not in leaders)
        yield from self._episodes.pass_time(nodes, self._recovery_us // 6)
