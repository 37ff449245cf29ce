"""Finds replicas that go back in time, for the "crdt" checker's option ``monotonic_replicas``.

A replica's state only grows, so each read at a node must reflect all that the node acknowledged or returned before
the read began. Final reads cannot show a violation that anti-entropy has repaired by then.

- ``vanished-update``: a set lacks an element that the node had and nobody tried to remove, or a register that had a
  value at the node has none.
- ``returned-value``: a value that was written once, and that the node had and then dropped, is back.

A node may go back across a fault of its disk.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from checkers.faults import Fault
from checkers.formatting import canonical, identity, moment
from checkers.history import Op

VANISHED, RETURNED = "vanished-update", "returned-value"


class Step(NamedTuple):
    """A completed operation at ``node``, with the positions of its invocation and completion."""

    node: str
    invoke: Op
    begin: int
    done: Op
    end: int


class Regression(NamedTuple):
    """The ``steps`` at one node that show it going back on ``value``."""

    kind: str
    value: Any
    steps: tuple[Step, ...]

    def is_excused(self, faults: Iterable[Fault]) -> bool:
        first, last = self.steps[0], self.steps[-1]
        return any(
            fault.family == "disk"
            and fault.kind != "disk:slow"
            and first.node in fault.targets
            and fault.since <= last.done.time
            and (fault.stop is None or first.invoke.time <= fault.stop.time)
            for fault in faults
        )

    def describe(self) -> str:
        first, last = self.steps[0], self.steps[-1]
        shown = canonical(self.value).decode()
        if self.kind == VANISHED:
            return (
                f"{first.node} had the value {shown} at {moment(first.done)} but no longer had it at "
                f"{moment(last.done)}, although nothing had replaced it"
            )
        between = self.steps[1]
        dropped = "acknowledged its removal" if between.invoke.f == "remove" else "did not have it"
        return (
            f"the value {shown} was written only once, but {first.node} had it at {moment(first.done)}, "
            f"{dropped} at {moment(between.done)}, and returned it at {moment(last.done)}"
        )


class Regressions:
    """Follows the values of one key at each node. ``register``: whether a write replaces other values."""

    def __init__(self, *, register: bool) -> None:
        self._register = register
        self._writes: Counter[Hashable] = Counter()
        self._removed: set[Hashable] = set()
        self._held: dict[str, dict[Hashable, tuple[Any, Step]]] = {}
        """node -> value -> the value itself, and the last step that showed it there"""
        self._dropped: dict[tuple[str, Hashable], tuple[Step, Step]] = {}
        """(node, value) -> a step that showed the value there, and a later one after which it was gone"""

    def began(self, op: Op) -> None:
        """Note the invocation of an update."""
        if op.f == "remove":
            self._removed.add(identity(op.value))
        else:
            self._writes[identity(op.value)] += 1

    def acknowledged(self, step: Step) -> None:
        held, name = self._held.setdefault(step.node, {}), identity(step.invoke.value)
        if step.invoke.f != "remove":
            held[name] = step.invoke.value, step
        elif name in held and held[name][1].end < step.begin:
            self._dropped[step.node, name] = held.pop(name)[1], step

    def read(self, step: Step, values: Sequence[Any]) -> Iterator[Regression]:
        held, shown = self._held.setdefault(step.node, {}), {identity(value): value for value in values}
        for name in [name for name in held if name not in shown and held[name][1].end < step.begin]:
            value, before = held.pop(name)
            if shown if self._register else name in self._removed:
                self._dropped[step.node, name] = before, step
            else:
                yield Regression(VANISHED, value, (before, step))
        for name, value in shown.items():
            dropped = self._dropped.get((step.node, name))
            if dropped is not None and dropped[1].end < step.begin and self._writes[name] == 1:
                yield Regression(RETURNED, value, (*self._dropped.pop((step.node, name)), step))
            held[name] = value, step
