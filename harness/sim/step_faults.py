"""Injects the faults at single steps (nemeses/types/step.py). Nodes ask at each message, write and sync."""

from __future__ import annotations

from typing import Any, Protocol

from harness.sim.event_loop import World
from harness.sim.network import SimLink
from nemeses.types import step
from nemeses.types.step import ANY, MS, Strike, Trap


class Crash(BaseException):
    """Ends a node in the middle of a step. It is a BaseException so that the log's error handling cannot catch it."""

    def __init__(self, *, power_loss: bool) -> None:
        self.power_loss = power_loss


class Armed:
    """A trap with its state. It strikes when ``left`` more steps have matched, and has ``times`` strikes to go."""

    __slots__ = ("held", "left", "strikes", "times", "trap", "writes")

    def __init__(self, trap: Trap) -> None:
        self.trap = trap
        self.left: int = trap.parameters.get("nth", 1)
        self.times: int = trap.parameters.get("times", 1)
        self.strikes: list[Strike] = []
        self.held = ""
        """the node that this trap keeps down, paused or cut off"""
        self.writes = 0
        """how many writes had been acknowledged at its last strike"""


class Nodes(Protocol):
    """What traps do to nodes."""

    def restart(self, node: str) -> None: ...
    def freeze(self, node: str) -> None: ...
    def thaw(self, node: str) -> None: ...
    def has_unsynced(self, node: str) -> bool: ...
    def lost(self, node: str) -> None:
        """Note that the others can no longer reach a node."""


_TAGS: dict[type, str] = {}


def tag_of(kind: type) -> str:
    """Return the name of a type of messages, as it is on the wire."""
    if kind not in _TAGS:
        tag = getattr(getattr(kind, "__struct_config__", None), "tag", None)
        _TAGS[kind] = kind.__name__ if tag is None else str(tag)
    return _TAGS[kind]


class Traps:
    """A cluster's armed traps, in a list per kind of step for a cheap test."""

    def __init__(self, world: World, nodes: Nodes, stand_ins: frozenset[str] = frozenset()) -> None:
        self._world = world
        self._stand_ins = stand_ins
        self._nodes = nodes
        self._isolated: list[str] = []
        self._passed: dict[tuple[bool, str, str], tuple[int, int]] = {}
        """(whether after the send, node, type) -> a millisecond, and how many such messages passed in it"""
        self.writes = 0
        """how many writes have been acknowledged to clients"""
        self.on_message: list[Armed] = []
        self.after_send: list[Armed] = []
        self.on_write: list[Armed] = []
        self.on_sync: list[Armed] = []
        self.lists = {
            **dict.fromkeys((step.DROP, step.DELAY, step.DUPLICATE, step.ISOLATE), self.on_message),
            **dict.fromkeys((step.CRASH_ON_SEND, step.PAUSE), self.after_send),
            step.CRASH_ON_WRITE: self.on_write,
            step.STALL: self.on_sync,
        }

    def arm(self, armed: Armed) -> None:
        self.lists[armed.trap.shape].append(armed)

    def disarm(self, armed: Armed) -> None:
        self.lists[armed.trap.shape].remove(armed)
        if armed.held:
            self._release(armed, armed.held)
            armed.held = ""

    def intercept(self, link: SimLink, message: Any) -> bool:
        """Drop, delay or duplicate a message if a trap waits for it. Return whether the link must not send it."""
        if link.src in self._stand_ins or link.dst in self._stand_ins:
            return False
        if (
            self._isolated
            and link.src != link.dst
            and (link.src in self._isolated or link.dst in self._isolated)
        ):
            link.misdeliver(message, None, copy=False)
            return True
        kind = tag_of(type(message))
        armed, nth = self._at_message(self.on_message, link.src, kind)
        if armed is None:
            return False
        shape = armed.trap.shape
        self._strike(armed, link.src, f"{kind} to {link.dst}", kind, nth)
        if shape == step.ISOLATE:
            self._hold(armed, link.src)
            self._isolated.append(link.src)
            self._nodes.lost(link.src)
        arrival = None if shape in (step.DROP, step.ISOLATE) else self._after(armed)
        link.misdeliver(message, arrival, copy=shape == step.DUPLICATE)
        return shape != step.DUPLICATE

    def sent(self, node: str, kind: str, to: str) -> None:
        """Pause ``node``, or raise Crash, if a trap waits for the message or reply that it has just sent."""
        armed, nth = self._at_message(self.after_send, node, kind)
        if armed is not None and armed.trap.shape == step.PAUSE:
            self._strike(armed, node, f"pause after {kind} to {to}", kind, nth)
            self._hold(armed, node)
            self._nodes.freeze(node)
            self._nodes.lost(node)
        elif armed is not None:
            self._crash(armed, node, f"crash after {kind} to {to}", kind, nth)

    def writing(self, node: str, during: str, operation: str) -> None:
        """Raise Crash if a trap waits for the file operation that ``node`` is about to do."""
        if armed := self._sprung(self.on_write, node, "during", during):
            self._crash(armed, node, f"crash before {operation}")

    def stalled_until(self, node: str) -> int:
        """Return the time before which the sync that ``node`` now begins must not end; 0 if no trap waits for it."""
        if armed := self._sprung(self.on_sync, node, "", ANY):
            self._strike(armed, node, "sync")
        return self._after(armed) if armed else 0

    def _at_message(self, traps: list[Armed], node: str, kind: str) -> tuple[Armed | None, int]:
        """Return the trap that strikes at a message, if any, and ``Strike.nth``."""
        armed = self._sprung(traps, node, "message", kind)
        key, ms = (
            (traps is self.after_send, node, kind),
            (self._world.time - traps[0].trap.until_ns % MS) // MS,
        )
        latest, passed = self._passed.get(key, (ms, 0))
        passed *= latest == ms
        if armed is None:
            self._passed[key] = ms, passed + 1
        return armed, passed + 1

    def _sprung(self, traps: list[Armed], node: str, parameter: str, value: str) -> Armed | None:
        """Count a step against the traps that match it, and return the first one that is due.

        A trap that holds a node counts steps only once the other nodes have acknowledged a write without it.
        """
        for armed in traps:
            trap = armed.trap
            if (
                armed.times
                and trap.parameters.get(parameter, ANY) in (ANY, value)
                and node in trap.nodes
                and (trap.parameters.get("when") != step.UNSYNCED or self._nodes.has_unsynced(node))
                and (not armed.held or (node != armed.held and self.writes > armed.writes))
            ):
                armed.left -= 1
                if not armed.left:
                    return armed
        return None

    def _strike(self, armed: Armed, node: str, what: str, message: str = "", nth: int = 0) -> None:
        armed.times, armed.left, armed.writes = (
            armed.times - 1,
            armed.trap.parameters.get("nth", 1),
            self.writes,
        )
        armed.strikes.append(Strike(self._world.time, node, what, message=message, nth=nth))

    def _after(self, armed: Armed, parameter: str = "delay_ms") -> int:
        now, trap = self._world.time, armed.trap
        return max(now, min(now + int(trap.parameters[parameter]) * MS, trap.until_ns))

    def _crash(self, armed: Armed, node: str, what: str, message: str = "", nth: int = 0) -> None:
        self._strike(armed, node, what, message, nth)
        self._hold(armed, node)
        raise Crash(power_loss=armed.trap.parameters["how"] == step.POWER_LOSS)

    def _hold(self, armed: Armed, node: str) -> None:
        """Plan the release of ``node``. A trap holds one node at a time, so it releases any other."""
        if armed.held:
            self._world.at(self._world.time, self._release, armed, armed.held)
        armed.held = node
        self._world.at(self._after(armed, "down_ms"), self._expire, armed, len(armed.strikes))

    def _expire(self, armed: Armed, strikes: int) -> None:
        if armed.held and strikes == len(armed.strikes):
            node, armed.held = armed.held, ""
            self._release(armed, node)

    def _release(self, armed: Armed, node: str) -> None:
        if armed.trap.shape == step.ISOLATE:
            self._isolated.remove(node)
        elif armed.trap.shape == step.PAUSE:
            self._nodes.thaw(node)
        else:
            self._nodes.restart(node)
