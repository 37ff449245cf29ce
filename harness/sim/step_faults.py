"""Injects the faults at single steps (nemeses/step.py). Nodes ask here at each message, write and sync."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

from harness.sim.event_loop import World
from harness.sim.network import SimLink
from nemeses import step
from nemeses.step import ANY, MS, Strike, Trap


class Crash(BaseException):
    """Ends a node in the middle of a step. It is a BaseException so that the log's error handling cannot catch it."""

    def __init__(self, *, power_loss: bool) -> None:
        self.power_loss = power_loss


class Armed:
    """A trap with its state. It strikes when ``left`` more steps have matched."""

    __slots__ = ("crashed", "left", "strikes", "trap")

    def __init__(self, trap: Trap) -> None:
        self.trap = trap
        self.left: int = trap.parameters.get("nth", 1)
        self.strikes: list[Strike] = []
        self.crashed = ""
        """the node that this trap has crashed and not yet restarted"""


def tag_of(kind: type) -> str:
    """Return the name of a type of messages, as it is on the wire."""
    config = getattr(kind, "__struct_config__", None)
    return str(config.tag) if config is not None and config.tag is not None else kind.__name__


class Traps:
    """A cluster's armed traps, in a list per kind of step for a cheap test. ``restart(node)`` starts a down node."""

    def __init__(self, world: World, restart: Callable[[str], None]) -> None:
        self._world = world
        self._restart = restart
        self.on_message: list[Armed] = []
        self.after_send: list[Armed] = []
        self.on_write: list[Armed] = []
        self.on_sync: list[Armed] = []
        self.lists = {
            **dict.fromkeys((step.DROP, step.DELAY, step.DUPLICATE), self.on_message),
            step.CRASH_ON_SEND: self.after_send,
            step.CRASH_ON_WRITE: self.on_write,
            step.STALL: self.on_sync,
        }

    def arm(self, armed: Armed) -> None:
        self.lists[armed.trap.shape].append(armed)

    def disarm(self, armed: Armed) -> None:
        if armed.left > 0:
            self.lists[armed.trap.shape].remove(armed)
        self._revive(armed)

    def intercept(self, link: SimLink, message: Any) -> bool:
        """Drop, delay or duplicate a message if a trap waits for it. Return whether the link must not send it."""
        kind = tag_of(type(message))
        for armed in self._sprung(self.on_message, link.src, "message", kind, f"{kind} to {link.dst}"):
            shape = armed.trap.shape
            link.misdeliver(
                message, None if shape == step.DROP else self._after(armed), copy=shape == step.DUPLICATE
            )
            return shape != step.DUPLICATE
        return False

    def sent(self, node: str, kind: str, to: str) -> None:
        """Raise Crash if a trap waits for the message or reply that ``node`` has just sent."""
        for armed in self._sprung(self.after_send, node, "message", kind, f"crash after {kind} to {to}"):
            self._crash(armed, node)

    def writing(self, node: str, during: str, operation: str) -> None:
        """Raise Crash if a trap waits for the file operation that ``node`` is about to do."""
        for armed in self._sprung(self.on_write, node, "during", during, f"crash before {operation}"):
            self._crash(armed, node)

    def stalled_until(self, node: str) -> int:
        """Return the time before which the sync that ``node`` now begins must not end; 0 if no trap waits for it."""
        return next(map(self._after, self._sprung(self.on_sync, node, "", ANY, "sync")), 0)

    def _sprung(
        self, traps: list[Armed], node: str, parameter: str, value: str, what: str
    ) -> Iterator[Armed]:
        """Count a step against the traps that match it, and yield the first one that strikes."""
        for armed in traps:
            if node in armed.trap.nodes and armed.trap.parameters.get(parameter, ANY) in (ANY, value):
                armed.left -= 1
                if not armed.left:
                    traps.remove(armed)
                    armed.strikes.append(Strike(self._world.time, node, what))
                    yield armed
                    return

    def _after(self, armed: Armed, parameter: str = "delay_ms") -> int:
        now, trap = self._world.time, armed.trap
        return max(now, min(now + int(trap.parameters[parameter]) * MS, trap.until_ns))

    def _crash(self, armed: Armed, node: str) -> None:
        armed.crashed = node
        self._world.at(self._after(armed, "down_ms"), self._revive, armed)
        raise Crash(power_loss=armed.trap.parameters["how"] == step.POWER_LOSS)

    def _revive(self, armed: Armed, _: None = None) -> None:
        node, armed.crashed = armed.crashed, ""
        if node:
            self._restart(node)
