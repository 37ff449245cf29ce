"""Does a monotonic value, such as a counter, timestamp or revision, ever decrease? ("monotonic")

A successful operation returns a number for its key, or a map of keys to numbers. The numbers that one process sees
for a key must never decrease. With the option ``realtime``, this also holds across processes for operations that do
not overlap. It must also be possible to order all multi-key reads so that no key's value decreases.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable, Mapping, Sequence
from typing import Any, NamedTuple

from checkers.declarations import BOOLEAN, TEXTS, Anomalies, AnomalyType, Option
from checkers.formatting import canonical, identity, moment, who
from checkers.history import MalformedHistoryError, Op
from checkers.result import Result, Tolerated
from checkers.running import Running, conclude
from checkers.scope import tolerating

CHANGES = ("add", "append", "cas", "dec", "decrement", "inc", "increment", "put", "txn", "write")
"""functions that change a value and do not return it, unless the option ``fs`` lists them"""

Seen = tuple[Any, Op, Op]
"""(number, invocation, completion)"""


class Observation(NamedTuple):
    """The values of several keys that an operation saw together."""

    values: dict[Hashable, Any]
    invoke: Op
    done: Op


class Monotonic(Running):
    """Keeps a number per key and per live process and key, and all multi-key operations for a final cycle check."""

    name = "monotonic"
    functions = frozenset({"read", *CHANGES})
    summary = "Does a monotonic value, such as a counter, timestamp or revision, ever decrease?"
    guarantee = "A monotonic value never decreases."
    accepts = (
        Option("fs", TEXTS, "the operations that return the monotonic values", ("read",)),
        Option("realtime", BOOLEAN, "whether values are also compared across processes", False),
    )
    anomalies = Anomalies(
        AnomalyType("nonmonotonic-process", "a process saw less than it had seen before"),
        AnomalyType(
            "nonmonotonic-realtime", "an operation saw less than another that had ended before it began"
        ),
        AnomalyType(
            "nonmonotonic-keys",
            "operations form a cycle in which each saw a smaller value of some key than the next",
        ),
    )

    def __init__(self, options: Any = None) -> None:
        super().__init__(options)
        self._realtime = self.option("realtime")
        self._fs = frozenset(self.option("fs"))
        self._by_process: dict[int | str, dict[Hashable, Seen]] = {}
        self._greatest: dict[Hashable, Seen] = {}
        self._at_start: dict[int | str, dict[Hashable, Seen]] = {}
        self._several: list[Observation] = []
        self._seen = 0
        self._compared = 0
        self._behind = 0

    def began(self, op: Op, position: int) -> None:  # noqa: ARG002
        if self._realtime and op.f in self._fs:
            greatest = self._greatest
            key = identity(op.key)
            # an op without a key may return the values of any keys
            self._at_start[op.process] = (
                {key: greatest[key]} if key in greatest else dict(greatest) if op.key is None else {}
            )

    def ended(self, invoke: Op, begin: int, op: Op, end: int) -> None:  # noqa: ARG002
        before = self._at_start.pop(op.process, {})
        if op.type == "info":
            self._by_process.pop(op.process, None)
        if op.type != "ok" or invoke.f not in self._fs or op.value is None:
            return
        self._seen += 1
        values = _values(invoke, op)
        if len(values) > 1:
            self._several.append(Observation(values, invoke, op))
        own = self._by_process.setdefault(op.process, {})
        for key, value in values.items():
            last, greatest = own.get(key), self._greatest.get(key)
            earlier = before.get(key)
            self._compared += last is not None or earlier is not None
            if last is not None and value < last[0]:
                self._report("nonmonotonic-process", last, (value, invoke, op), key)
            elif earlier is not None and value < earlier[0]:
                self._report("nonmonotonic-realtime", earlier, (value, invoke, op), key)
            elif greatest is not None and value < greatest[0] and greatest[2].index < invoke.index:
                self._behind += 1
            if last is None or value >= last[0]:
                own[key] = value, invoke, op
            if greatest is None or value > greatest[0]:
                self._greatest[key] = value, invoke, op

    def _report(self, kind: str, before: Seen, now: Seen, key: Hashable) -> None:
        if self.found.room(kind):
            value, invoke, op = now
            first = before[2]
            text = (
                f"{who(op)} saw {value}{_of(key)} at {moment(op)} ({invoke.f} invoked at "
                f"{moment(invoke)}), but {who(first)} had already seen {before[0]} at {moment(first)}"
            )
            self.found.keep(kind, (before[1].index, first.index, invoke.index, op.index), text)

    def result(self) -> Result:
        found = self.found.copy()
        cycle = contrary([sight.values for sight in self._several])
        if cycle and found.room("nonmonotonic-keys"):
            ops = [op.index for at, _ in cycle for op in (self._several[at].invoke, self._several[at].done)]
            steps = "; ".join(
                self._before(at, then, key)
                for (at, key), (then, _) in zip(cycle, [*cycle[1:], cycle[0]], strict=True)
            )
            found.keep(
                "nonmonotonic-keys", ops, f"{steps}. No order of these operations explains what they saw"
            )
        coverage = {"seen": self._seen, "compared": self._compared, "keys": len(self._greatest)}
        compared = self._compared or len(self._several) > 1
        unknown = "" if compared else "no process observed the same key twice"
        what = "a client saw less than another had seen before"
        behind = Tolerated("nonmonotonic-realtime", self._behind, what, {"realtime": True})
        return tolerating(conclude(self.name, self.anomalies, found, coverage, unknown), behind)

    def guarantee_for(self, options: Mapping[str, Any]) -> str:
        """Return the guarantee for all clients together, or else that for each client."""
        if options.get("realtime"):
            return self.guarantee
        return "No client sees a monotonic value decrease. One client may see less than another saw before."

    def _before(self, at: int, then: int, key: Hashable) -> str:
        one, two = self._several[at], self._several[then]
        return (
            f"{who(one.done)} ({moment(one.done)}) saw {one.values[key]}{_of(key)}, so it must precede "
            f"{who(two.done)} ({moment(two.done)}), which saw {two.values[key]}"
        )


def _of(key: Hashable) -> str:
    return (
        ""
        if key is None
        else f" for key {key.decode() if isinstance(key, bytes) else canonical(key).decode()}"
    )


def _values(invoke: Op, op: Op) -> dict[Hashable, Any]:
    """Return the number that an operation read for each key. Raises MalformedHistoryError for a non-number."""
    seen = list(op.value.items()) if isinstance(op.value, dict) else [(invoke.key, op.value)]
    for _, value in seen:
        if value is not None and (not isinstance(value, int | float) or isinstance(value, bool)):
            raise MalformedHistoryError(f"op {op.index}: expected a number, got {value!r}")
    return {identity(key): value for key, value in seen if value is not None}


def contrary(seen: Sequence[Mapping[Any, Any]]) -> list[tuple[int, Any]]:
    """Find multi-key reads that cannot be ordered without some key's value decreasing.

    ``seen`` has a map of key to value for each read. Returns a cycle of (read index, key), in which each read saw a
    smaller value of that key than the next read did, or [] if there is none. O(n log n) in the number of values.
    """
    after: list[list[int]] = [[] for _ in seen]
    keys: list[Hashable] = [None] * len(seen)
    by_key: dict[Hashable, dict[Any, list[int]]] = {}
    for at, values in enumerate(seen):
        for key, value in values.items():
            by_key.setdefault(key, {}).setdefault(value, []).append(at)
    for key, by_value in by_key.items():
        # To avoid a quadratic number of edges, put a helper node (``fence``) between consecutive values: readers of
        # the smaller value -> fence -> readers of the larger value.
        fence = -1
        for value in sorted(by_value):
            if fence >= 0:
                after[fence] += by_value[value]
            after.append([])
            keys.append(key)
            if fence >= 0:
                after[fence].append(len(after) - 1)
            fence = len(after) - 1
            for at in by_value[value]:
                after[at].append(fence)
    left = _without_order(after)
    return _shortest_cycle(after, left, len(seen), keys) if left else []


def _without_order(after: Sequence[Sequence[int]]) -> set[int]:
    """Return the nodes on or after a cycle, by topological sort. ``after`` holds each node's successors."""
    before = [0] * len(after)
    for others in after:
        for other in others:
            before[other] += 1
    free = [at for at, count in enumerate(before) if not count]
    left = set(range(len(after)))
    while free:
        at = free.pop()
        left.discard(at)
        for other in after[at]:
            before[other] -= 1
            if not before[other]:
                free.append(other)
    return left


def _shortest_cycle(
    after: Sequence[Sequence[int]], left: set[int], sights: int, keys: Sequence[Hashable]
) -> list[tuple[int, Hashable]]:
    """Find an operation that lies on a cycle, and return the shortest cycle through it."""
    back: dict[int, int] = {}
    for at in sorted(left, reverse=True):
        back.update((other, at) for other in after[at] if other in left)
    at, passed = min(left), set()
    while at not in passed or at >= sights:
        passed.add(at)
        at = back[at]
    start, came, line = at, {}, deque([at])
    while start not in came:
        at = line.popleft()
        for other in after[at]:
            if other in left and other not in came:
                came[other] = at
                line.append(other)
    way = [came[start]]
    while way[-1] != start:
        way.append(came[way[-1]])
    way.reverse()
    return [(at, keys[way[place + 1]]) for place, at in enumerate(way) if at < sights]
