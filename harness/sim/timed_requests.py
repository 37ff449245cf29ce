"""Sends requests at critical moments (nemeses/types/request.py), based on leader changes and responses to clients."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from harness.sim.event_loop import World
from harness.sim.step_faults import Armed
from nemeses.types.request import (
    AFTER_RESTART,
    BURST,
    CUT_OFF,
    HAND_OVER,
    NEW_LEADER,
    OLD_LEADER,
    READ_BACK,
    RETRY,
    TIMES,
)
from nemeses.types.step import Strike
from nodes.description import System

Asked = tuple[str, int, dict[str, Any]]
"""a client's request: (client, msg_id, body)"""

AFTER_NS = 10_000
"""A read follows a reply by this much, so that it still does when shrinking rounds its time to microseconds."""
OPERATOR = "c1000000200"
"""the client that asks for leadership transfers; its requests are not in the history"""


class Prompts:
    """The armed traps of the family ``request``.

    ``deliver(node, request)`` hands a request to a node. ``prompt(node, read)`` makes a client of that node begin
    the workload's next read, or its next other operation, and returns whether one was free to do so.
    """

    def __init__(
        self,
        world: World,
        system: System,
        nodes: tuple[str, ...],
        deliver: Callable[[str, Asked], None],
        config: dict[str, Any],
    ) -> None:
        self._config = config
        self._burst_clients = 0
        self.prompt: Callable[..., bool] = lambda *_: False
        self.is_up: Callable[[str], bool] = lambda _: True
        self.armed: list[Armed] = []
        self.retry_within_ns = 0
        """if set, it bounds a retry's delay in place of the fault's end, which a branch of a run may move"""
        self._world = world
        self._system = system
        self._nodes = nodes
        self._deliver = deliver
        self._leaders: list[str] = []
        """the nodes that have led, in the order of their latest election"""
        self._timed_out: list[Asked] = []
        self._cut_off = ""
        """the node that was last cut off or paused, and so is the most likely to be out of date"""
        self._transfers: dict[int, Strike] = {}

    def arm(self, armed: Armed) -> None:
        self.armed.append(armed)
        if armed.trap.shape == BURST:
            self._burst(armed)
        if armed.trap.shape == HAND_OVER and self._system.hand_over and self._leaders:
            draws = self._world.streams.stream("hand-over")
            node = self._leaders[-1] if draws.below(3) else draws.choice(self._nodes)
            strike, msg_id = Strike(self._world.time, node, self._system.hand_over), self._world.steps
            self._world.at(
                strike.time_ns, self._deliver, strike.node, (OPERATOR, msg_id, {"type": strike.step})
            )
            self._transfers[msg_id] = strike
            armed.strikes.append(strike)

    def _burst(self, armed: Armed) -> None:
        """Send each request to one target in turn, or to all of them if clients need several answers."""
        system, world, parameters = self._system, self._world, armed.trap.parameters
        targets = [node for node in armed.trap.nodes if node in self._nodes]
        for number in range(parameters["clients"] if targets else 0):
            self._burst_clients += 1
            client = f"{BURST}-{self._burst_clients}"
            body: dict[str, Any] = {"type": "read", "key": BURST}
            if parameters["keys"]:
                body = {"type": "write", "key": f"{BURST}-{number % parameters['keys']}", "value": number}
            if system.sign is not None:
                body = system.sign(self._config, client, 1, body)
            for node in targets if system.answers(len(self._nodes)) > 1 else [targets[number % len(targets)]]:
                world.at(world.time, self._deliver_burst, armed, (node, (client, 1, body)))

    def _deliver_burst(self, armed: Armed, what: tuple[str, Asked]) -> None:
        node, asked = what
        if self.is_up(node) and all(strike.node != node for strike in armed.strikes):
            armed.strikes.append(Strike(self._world.time, node, "a burst of requests"))
        self._deliver(node, asked)

    def replied(self, msg_id: int, body: dict[str, Any]) -> None:
        """Note the reply to a request of ``OPERATOR``."""
        self._transfers[msg_id].successor = str(body.get("to", ""))

    def disarm(self, armed: Armed) -> None:
        self.armed.remove(armed)

    def elected(self, node: str) -> None:
        """Note that a node has become leader. It is still in that step, so requests follow as events of their own."""
        self._leaders = [*(other for other in self._leaders if other != node), node]
        for armed in self._waiting(NEW_LEADER):
            for read in (True, False):
                self._world.at(self._world.time, self._ask, armed, (node, read))
        for armed in self._waiting(RETRY):
            for asked in self._timed_out[-2:]:
                self._world.at(self._world.time, self._repeat, armed, (node, asked))

    def answered(self, node: str) -> None:
        """Note that a client has received a successful reply from ``node``."""
        for armed in self._waiting(OLD_LEADER):
            if len(self._leaders) > 1 and node != self._leaders[-2]:
                self._world.at(self._world.time + AFTER_NS, self._ask, armed, (self._leaders[-2], True))

    def wrote(self, node: str) -> None:
        """Note that ``node`` has acknowledged a write."""
        for armed in self._waiting(READ_BACK):
            draws = self._world.streams.stream("read-back")
            others = [other for other in self._nodes if other != node] or [node]
            other = self._cut_off if self._cut_off in others and draws.below(4) else draws.choice(others)
            self._world.at(self._world.time + AFTER_NS, self._ask, armed, (other, True))

    def cut_off(self, node: str) -> None:
        """Note that a node has been cut off or paused. If it is a leader, writes give it an uncommitted tail."""
        self._cut_off = node
        for armed in self._waiting(CUT_OFF):
            for _ in range(self._world.streams.stream("cut-off").choice((0, 1, 2, 5))):
                self._world.at(self._world.time, self._ask, armed, (node, False))

    def restarted(self, node: str) -> None:
        """Note that a node is up again. It gets one request, and any node another."""
        for armed in self._waiting(AFTER_RESTART):
            draws = self._world.streams.stream("after-restart")
            for asked in (
                node if node in self._nodes else draws.choice(self._nodes),
                draws.choice(self._nodes),
            ):
                self._world.at(self._world.time, self._ask, armed, (asked, not draws.below(2)))

    def timed_out(self, asked: Asked) -> None:
        """Note that a request got no reply. Its client must reckon with it taking effect at any later time."""
        if not self._system.sessions or asked[2].get("type") in tuple(self._system.sessionless):
            return  # without sessions, a second copy could be executed too
        self._timed_out = [*self._timed_out[-1:], asked]
        for armed in self._waiting(RETRY):
            draws, now = self._world.streams.stream("retry"), self._world.time
            last_ns = max(now, armed.trap.until_ns - 1)
            later = draws.between(now, now + self.retry_within_ns if self.retry_within_ns else last_ns)
            self._world.at(min(later, last_ns), self._repeat, armed, (draws.choice(self._nodes), asked))

    def _waiting(self, shape: str) -> list[Armed]:
        return [
            a
            for a in self.armed
            if a.trap.shape == shape and len(a.strikes) < a.trap.parameters.get("times", TIMES)
        ]

    def _ask(self, armed: Armed, what: tuple[str, bool]) -> None:
        node, read = what
        if self.prompt(node, read):
            armed.strikes.append(Strike(self._world.time, node, "read" if read else "write"))

    def _repeat(self, armed: Armed, what: tuple[str, Asked]) -> None:
        node, asked = what
        armed.strikes.append(Strike(self._world.time, node, f"request {asked[1]} of {asked[0]} again"))
        self._deliver(node, asked)
