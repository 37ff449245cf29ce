"""Feeds each step of a run to another version of the protocol, to find where that version would act differently.

The other version's effects are only compared, never performed. So it follows the run's timing, and a changed timeout
is no difference. Once a node's two versions have differed, their states may too, so the comparison ends for that node
until it restarts.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from copy import copy, deepcopy
from functools import cache
from typing import Any

import msgspec

from harness.planning.random_streams import Stream, Streams
from harness.planning.spec import RunSpec
from harness.planning.upgrades import old_settings
from harness.sim.state_differences import differing_fields
from harness.sim.step_faults import tag_of
from nodes import kernel
from nodes.description import System

_packed = msgspec.msgpack.Encoder(order="deterministic").encode
_decoder = cache(msgspec.msgpack.Decoder)


class Difference(msgspec.Struct, frozen=True):
    """A step at which two versions act differently. The actions are named like ``send vote`` or ``write entry``."""

    time_ns: int
    node: str
    event: str
    only_own: tuple[str, ...]
    only_other: tuple[str, ...]


class _Choices:
    """Gives the other version the random numbers that the node's own version drew in the same step."""

    def __init__(self, own: Stream, before: Stream) -> None:
        self.own = own
        self._stream = before

    def below(self, n: int) -> int:
        return self._stream.below(n)

    def catch_up(self) -> None:
        if self._stream.count != self.own.count:
            self._stream = copy(self.own)


class Shadow:
    """Compares the run of ``spec`` with the version ``other``. Pass ``step`` as the plan's ``on_step``.

    ``other`` gets the run's settings, except those that it does not know.
    """

    def __init__(self, spec: RunSpec, other: System) -> None:
        self.differences: list[Difference] = []
        self.steps = 0
        """how many steps were compared"""
        self._spec, self._other = spec, other
        self._streams = Streams(spec.seed, spec.overrides)
        self._choices: dict[str, _Choices] = {}
        self._cores: dict[str, Any] = {}

    def step(
        self,
        time_ns: int,
        node: str,
        core: kernel.Core | None,
        event: Any,
        effects: list[Any],
        now: kernel.Now,
    ) -> None:
        if type(event) is kernel.Start:
            self._start(node, event)
        if core is None:  # a Byzantine node does not follow the protocol
            self._cores.pop(node, None)
        if node in self._cores:
            self._compare(time_ns, node, event, effects, now)
        if node in self._choices:
            self._choices[node].catch_up()

    def differing_fields(self, node: str, core: kernel.Core | None) -> list[str]:
        """Return the fields in which a node's versions differ, if they have acted alike so far."""
        with suppress(Exception):  # the node is no longer compared, or its own code fails to give a value
            return list(differing_fields(core, self._cores[node]))
        return []

    def _start(self, node: str, start: Any) -> None:
        if node not in self._choices:
            self._choices[node] = _Choices(start.choices, self._streams.stream("choices", node))
        names, size = self._spec.node_names(), self._spec.nodes
        self._cores.pop(node, None)
        with suppress(Exception):  # it may not know this node or these settings
            bug, config = old_settings(self._spec, self._other, node)
            self._cores[node] = self._other.core(node, names[:size], names[size:], bug, config)

    def _compare(self, time_ns: int, node: str, event: Any, effects: list[Any], now: kernel.Now) -> None:
        self.steps += 1
        try:
            others = self._handled(node, event, now)
            if _encode(_visible(effects)) == _encode(_visible(others)):
                return
            own, other = Counter(self._actions(effects)), Counter(self._actions(others))
        except Exception as e:  # noqa: BLE001  the other version cannot follow, which is a difference too
            own, other = Counter(), Counter([(f"raise {type(e).__name__}", b"")])
        if own != other:
            del self._cores[node]
            self.differences.append(
                Difference(time_ns, node, event_name(event), _names(own - other), _names(other - own))
            )

    def _handled(self, node: str, event: Any, now: kernel.Now) -> Any:
        core = self._cores[node]
        if event is None:
            return core.retire(now)
        if type(event) is list:
            return core.handle_all([self._translated(node, one) for one in event], now)
        return core.handle(self._translated(node, event), now)

    def _translated(self, node: str, event: Any) -> Any:
        """Return a copy of an event, with the other version's classes."""
        if type(event) is kernel.Receive:
            return kernel.Receive(event.src, _as(self._other.messages, event.message))
        if type(event) is kernel.Start:
            recovered = tuple(_as(self._other.records, record) for record in event.recovered)
            return kernel.Start(recovered, self._choices[node], event.addresses)
        return deepcopy(event) if type(event) is kernel.Request else event

    def _actions(self, effects: Iterable[Any]) -> Iterator[tuple[str, bytes]]:
        """Yield each effect's name and content, without the fields that the other version does not have."""
        for effect in effects:
            match effect:
                case kernel.Send(to, message, after):
                    content = to, _as(self._other.messages, message), after
                    yield f"send {tag_of(type(message))}", _encode(content)
                case kernel.Reply(body=body):
                    yield f"reply {body.get('type')}", _encode(effect)
                case kernel.Persist(_, records, sync, compacts):
                    for record in records:
                        written = sync, _as(self._other.records, record), compacts
                        yield f"write {tag_of(type(record))}", _encode(written)
                case kernel.SetTimer(name):
                    yield "set a timer", name.encode()
                case kernel.CancelTimer(name):
                    yield "cancel a timer", name.encode()


def _encode(value: Any) -> bytes:
    try:
        return _packed(value)
    except OverflowError:  # a reply is JSON, whose numbers have no limit
        return repr(value).encode()


def _as(union: Any, value: Any) -> Any:
    return _decoder(union).decode(msgspec.msgpack.encode(value))  # with mappings in their own order


def _visible(effects: Iterable[Any]) -> list[Any]:
    """Return the effects without trace events and the durations of timers."""
    return [e.name if type(e) is kernel.SetTimer else e for e in effects if type(e) is not kernel.Trace]


def _names(actions: Iterable[tuple[str, bytes]]) -> tuple[str, ...]:
    return tuple(sorted({name for name, _ in actions}))


def event_name(event: Any) -> str:
    """Return the tag of the message that a step handled, or else the kind of its event."""
    if type(event) is list:
        return event_name(event[-1])
    return tag_of(type(event.message)) if type(event) is kernel.Receive else type(event).__name__
