"""Checks the declarations that need only a core. The simulator checks ``durable`` (harness/sim/durability.py)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from collections.abc import Set as AbstractSet
from copy import deepcopy
from typing import Any

import msgspec

from nodes.declarations import Declaration
from nodes.kernel import Receive, Request, Start, Stored, Timer

SHOWN_MAX = 100
"""the most characters of a value in a message"""
KEYS_MAX = 50_000
"""With more keys, the older half is forgotten, so that a run of days fits in memory."""
_SCALARS = frozenset({int, str, float, bool, bytes, type(None)})
_ABSENT = object()


class Step(msgspec.Struct, frozen=True):
    """A step of a node, as a failure names it."""

    node: str
    event: Any
    time_ns: int
    is_own_clock: bool = True

    def __str__(self) -> str:
        clock = " by its clock" if self.is_own_clock else ""
        return f"{self.node} {_action(self.event)} at {self.time_ns // 1000 / 1e6:.6f} s{clock}"


def _action(event: Any) -> str:
    match event:
        case Receive(src, message):
            return f"got {type(message).__name__} from {src}"
        case Request(client, msg_id):
            return f"got request {client}:{msg_id}"
        case Timer(name):
            return f"handled the timer {name}"
        case list():
            return f"handled {len(event)} events"
    others: dict[type, str] = {Start: "started", Stored: "finished a write"}
    return others.get(type(event), "began to shut down")


def shown(value: Any) -> str:
    """Quote a value. A set is sorted, because its order differs between processes."""
    text = f"{{{', '.join(sorted(map(repr, value)))}}}" if isinstance(value, AbstractSet) else repr(value)
    return text if len(text) <= SHOWN_MAX else f"{text[: SHOWN_MAX - 3]}..."


def copied(value: Any) -> Any:
    """Return a value that later steps cannot change. Raises TypeError if the copy could never equal it."""
    kind: Any = type(value)
    if kind in _SCALARS:
        return value
    if kind is tuple or kind is list:
        return kind(map(copied, value))
    if isinstance(value, msgspec.Struct) and value.__struct_config__.frozen:
        return value
    if kind is dict or (kind is not set and isinstance(value, Mapping)):  # abstract classes are slow to test
        return {key: copied(item) for key, item in value.items()}
    if kind is set or isinstance(value, AbstractSet):
        return set(value)
    copy = deepcopy(value)
    if copy != value:
        raise TypeError(f"expected plain data or a class that defines ==, got {kind.__name__}")
    return copy


class Watch:
    """Follows one declaration through a run."""

    def __init__(self, declaration: Declaration) -> None:
        self.declaration = declaration
        self.name = declaration.name

    def check(self, core: Any, value: Any, step: Step) -> bool:
        """Check the value after a step. Raises AssertionError.

        Return whether this is a *near miss*: a fault at this node would now put the declaration to the test.
        """
        raise NotImplementedError

    def __call__(self, core: Any, step: Step) -> None:
        value = self.declaration.read(core)
        if value is not None:
            self.check(core, value, step)


class NeverDecreases(Watch):
    """Compares a value with the one before it in the same process."""

    def __init__(self, declaration: Declaration) -> None:
        super().__init__(declaration)
        self._latest: dict[str, tuple[Any, Any, Step]] = {}
        """node -> its core, the value, and the step that made it"""

    def check(self, core: Any, value: Any, step: Step) -> bool:
        owner, before, since = self._latest.get(step.node) or (None, None, step)
        if owner is core:
            if value == before:
                return False
            for name, old, new in self._pairs(before, value):
                if not new >= old:
                    raise AssertionError(
                        f"{name} went back from {shown(old)} (after {since}) to {shown(new)} (after {step})"
                    )
        self._latest[step.node] = core, copied(value), step
        return False

    def _pairs(self, before: Any, value: Any) -> list[tuple[str, Any, Any]]:
        if not isinstance(before, dict):
            return [(self.name, before, value)]
        changed = [key for key in before if key in value and value[key] != before[key]]
        return [(f"{self.name}[{shown(key)}]", before[key], value[key]) for key in changed]


class Agreed(Watch):
    """Compares each entry with the first one that any node had. Being that first node is a near miss."""

    def __init__(self, declaration: Declaration) -> None:
        super().__init__(declaration)
        self._first: dict[Any, tuple[Any, Step]] = {}
        self._checked: dict[str, Any] = {}
        """node -> its entries at the last check, as the copies in ``_first``"""

    def check(self, core: Any, value: Any, step: Step) -> bool:
        del core
        before = self._checked.get(step.node)
        if value == before:
            return False
        known = len(self._first)
        if type(value) is dict or isinstance(value, Mapping):
            before = before if type(before) is dict else {}
            self._checked[step.node] = {
                key: before[key] if before.get(key, _ABSENT) == item else self._agree(key, item, step)
                for key, item in value.items()
            }
        elif isinstance(value, Sequence) and not isinstance(value, str):
            items = list(value)
            kept = before if type(before) is list and items[: len(before)] == before else []
            kept += [self._agree(index, items[index], step) for index in range(len(kept), len(items))]
            self._checked[step.node] = kept
        else:
            raise TypeError(f"expected a mapping or a list, got {type(value).__name__}")
        return len(self._first) > known

    def _agree(self, key: Any, item: Any, step: Step) -> Any:
        """Return the first value of a key, which ``item`` must equal. None stands for no value yet."""
        if item is None:
            return None
        if key not in self._first:
            if len(self._first) == KEYS_MAX:
                self._first = dict(list(self._first.items())[KEYS_MAX // 2 :])
            self._first[key] = copied(item), step
        first, since = self._first[key]
        if first != item:
            raise AssertionError(
                f"{self.name}[{shown(key)}] was {shown(first)} (after {since}), but {shown(item)} (after {step})"
            )
        return first


class Bounded(Watch):
    """Compares a size with its limit. Reaching the limit is a near miss."""

    def __init__(self, declaration: Declaration) -> None:
        super().__init__(declaration)
        self._latest: dict[str, tuple[float, Step]] = {}
        """node -> the size, and the step since which it has had that"""

    def check(self, core: Any, value: Any, step: Step) -> bool:
        limit = self.declaration.limit
        most = limit if isinstance(limit, int) else limit(core)
        size = value if isinstance(value, (int, float)) else len(value)
        before, since = self._latest.get(step.node) or (-1, None)
        if size > most:
            earlier = f"; it was {before} (after {since})" if since else ""
            raise AssertionError(
                f"the size of {self.name} was {size} (after {step}), above its limit of {most}{earlier}"
            )
        if size != before:
            self._latest[step.node] = size, step
        return bool(0 <= before < size == most)


WATCHES = {"never_decreases": NeverDecreases, "agreed": Agreed, "bounded": Bounded}
