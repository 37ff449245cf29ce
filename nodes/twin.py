"""An in-memory clone of a node's state machine with the same identity, for the Byzantine twin and amnesia faults."""

from __future__ import annotations

from copy import deepcopy
from typing import Any

from msgspec.structs import replace

from nodes.kernel import CancelTimer, Core, Effect, Event, Now, Persist, Reply, Send, SetTimer, Stored, Timer

MARK = "twin "
"""prefix for the names of the twin's timers, as the same host keeps the timers of the member itself"""


class Twin:
    """An in-memory clone of a node's state machine, used for Byzantine faults.

    Its writes complete instantly, and it emits no trace events. It shares each of the original's timers until it sets
    its own timer with the same name.
    """

    def __init__(self, core: Core, name: str) -> None:
        self._core = deepcopy(core)
        self._name = name
        self._timers: set[str] = set()
        self._in_flight: list[Any] = []
        """messages that the twin has sent to itself and not received yet"""

    def has_sent(self, message: Any) -> bool:
        """Return whether this clone, rather than the original node, sent the given loopback message."""
        mine = next((own for own in self._in_flight if _is_signed_copy(own, message)), None)
        if mine is not None:
            self._in_flight.remove(mine)
        return mine is not None

    def handle(self, event: Event, now: Now) -> list[Effect]:
        if isinstance(event, Timer):
            name = event.name.removeprefix(MARK)
            if (name != event.name) != (name in self._timers):
                return []
            event = Timer(name)
        effects: list[Effect] = []
        events: list[Event] = [event]
        while events:
            stored = 0
            for effect in self._core.handle(events.pop(), now):
                match effect:
                    case Persist():
                        stored = effect.token
                    case Send() | Reply():
                        if isinstance(effect, Send) and effect.to == self._name:
                            self._in_flight.append(effect.message)
                        effects.append(replace(effect, after=None))
                    case SetTimer() | CancelTimer():
                        self._timers.add(effect.name)
                        effects.append(replace(effect, name=MARK + effect.name))
            if stored:
                events.append(Stored(stored))
        return effects


def _is_signed_copy(sent: Any, received: Any) -> bool:
    """Return whether ``received`` is the message ``sent`` after signing: empty strings in ``sent`` match anything."""
    if sent in ("", received):
        return True
    fields = getattr(sent, "__struct_fields__", ())
    return (
        type(sent) is type(received)
        and bool(fields)
        and all(_is_signed_copy(getattr(sent, name), getattr(received, name)) for name in fields)
    )
