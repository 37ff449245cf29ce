"""Does the last read of a set show every element that was added? ("set")

Modelled on Jepsen's checker of that name.

``recovered`` counts elements of the last read whose add had not been acknowledged. An add that had not ended when
the last read began may be missing from it. With ``final_from``, the last final read of each node is checked.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable
from typing import Any

import msgspec

from checkers import options as shared
from checkers.collections.set_explanations import noting_unread
from checkers.declarations import Anomalies, AnomalyType, Evidence
from checkers.formatting import canonical, identity, moment, who
from checkers.history import MalformedHistoryError, Op
from checkers.result import Result
from checkers.running import Findings, Running, conclude


class _Element(msgspec.Struct, eq=False):
    value: Any
    begin: int
    invoke: Op
    tries: int = 1
    done: Op | None = None
    end: int = -1


class _Set(msgspec.Struct):
    elements: dict[Hashable, _Element] = {}
    last: tuple[Op, int, Op] | None = None
    """(invocation, position of the invocation, completion) of the ok read that was invoked last"""
    final: dict[int | str, tuple[Op, int, Op]] = {}
    """the same for each node or process, from ``final_from`` on"""


class FinalSet(Running):
    """Reports only after the run, when the last read is known. Keeps all added elements and the latest read."""

    name = "set"
    functions = frozenset({"add", "read"})
    summary = "Does the last read of a set show every element that was added?"
    guarantee = "The final read contains every acknowledged element, and no element that was never added."
    initial_state = "empty"
    accepts = (
        shared.FINAL_FROM,
        shared.PREFILLED.using("whether a set starts with the unknown elements of its first read", False),
    )
    anomalies = Anomalies(
        AnomalyType(
            "lost", "acknowledged elements are missing from the final reads", evidence=Evidence.LOST_WRITE
        ),
        AnomalyType("unexpected", "a read returned an element that was never added, or whose add failed"),
    )

    def __init__(self, options: Any = None) -> None:
        super().__init__(options)
        self._sets: defaultdict[Hashable, _Set] = defaultdict(_Set)
        self._final_from = self.option("final_from")
        self._prefilled = self.option("prefilled")
        self._reads = 0
        self._adds = 0

    def began(self, op: Op, position: int) -> None:
        if op.f == "add":
            elements = self._sets[identity(op.key)].elements
            name = identity(op.value)
            element = elements.get(name)
            if element is None:
                elements[name] = _Element(op.value, position, op)
            else:
                element.tries += 1

    def ended(self, invoke: Op, begin: int, op: Op, end: int) -> None:
        if invoke.f == "read" and op.type == "ok":
            if not isinstance(op.value, list | tuple | None):
                raise MalformedHistoryError(
                    f"op {op.index}: a read of a set must return a list, got {op.value!r}"
                )
            self._reads += 1
            found = self._sets[identity(invoke.key)]
            if self._prefilled and found.last is None:
                for value in op.value or ():
                    found.elements.setdefault(
                        identity(value), _Element(value, begin, invoke, done=op, end=end)
                    )
            if self._final_from is not None and invoke.index >= self._final_from:
                found.final[op.node or invoke.node or op.process] = invoke, begin, op
            if found.last is None or begin > found.last[1]:
                found.last = invoke, begin, op
        elif invoke.f == "add":
            element = self._sets[identity(invoke.key)].elements[identity(invoke.value)]
            if op.type == "fail":
                element.tries -= 1
            elif op.type == "ok":
                self._adds += 1
                if element.done is None:
                    element.done, element.end = op, end

    def result(self) -> Result:
        found = Findings()
        recovered = unread = late = 0
        for each in self._sets.values():
            if each.last is None:
                unread += 1
            else:
                recovered += max(
                    self._judge(each, read, found) for read in each.final.values() or [each.last]
                )
                late += self._count_unread(each, each.last)
        coverage = {
            "sets": len(self._sets),
            "adds": self._adds,
            "reads": self._reads,
            "elements_read": sum(
                len(s.last[2].value or ()) for s in self._sets.values() if s.last is not None
            ),
            "recovered": recovered,
        }
        unknown = "" if self._sets and not unread else "the set was never read"
        return noting_unread(conclude(self.name, self.anomalies, found, coverage, unknown), late)

    @staticmethod
    def _count_unread(each: _Set, last: tuple[Op, int, Op]) -> int:
        """Count the elements that the last read lacks, and that were acknowledged after it began."""
        _, begin, done = last
        late = {name for name, element in each.elements.items() if element.end > begin}
        return len(late.difference(map(identity, done.value or ()))) if late else 0

    @staticmethod
    def _judge(each: _Set, last: tuple[Op, int, Op], found: Findings) -> int:
        invoke, begin, done = last
        there = {identity(value): value for value in done.value or ()}
        read = f"the last read, by {who(done)} at {moment(done)}"
        recovered = 0
        for name, element in each.elements.items():
            if name in there:
                recovered += element.done is None and element.tries > 0
            elif element.done is not None and element.end < begin and found.room("lost"):
                verb = "read" if element.invoke.f == "read" else "added"
                text = (
                    f"element {canonical(element.value).decode()} was {verb} by {who(element.done)} at "
                    f"{moment(element.done)}, but is missing from {read}"
                )
                ops = (element.invoke.index, element.done.index, invoke.index, done.index)
                found.keep("lost", ops, text, element=element.value)
        for name, value in there.items():
            known = each.elements.get(name)
            if (known is None or not known.tries) and found.room("unexpected"):
                why = "it was never added" if known is None else "its add had failed"
                text = f"{read}, contains element {canonical(value).decode()}, but {why}"
                witnesses = [invoke.index, done.index] + ([known.invoke.index] if known is not None else [])
                found.keep("unexpected", witnesses, text, element=value)
        return recovered
