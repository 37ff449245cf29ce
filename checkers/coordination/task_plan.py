"""What a history shows about a changing plan of tasks: dependencies, limits, cancellations and purges.

Requests overlap and can have unknown outcomes, so each question is answered either "for certain" or "possibly".
checkers/coordination/tasks.py lists the operations, and has the rules.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Container, Hashable, Iterable, Iterator
from functools import cache, partial
from graphlib import CycleError, TopologicalSorter
from typing import Any

import msgspec

from checkers.formatting import identity
from checkers.history import MalformedHistoryError, Op
from checkers.stepwise import MS

PLANNING = frozenset({"add", "create", "edit", "cancel", "postpone", "purge"})
NEVER = 1 << 62
"""a position after all others"""


class Switch:
    """A fact that some requests turn on and others turn off. Lists are indexed by that direction."""

    __slots__ = ("_last_end", "_open", "_proofs")

    def __init__(self) -> None:
        self._open = [0, 0]
        """the requests that are in progress or have an unknown outcome"""
        self._last_end = [-1, -1]
        self._proofs: list[tuple[int, int, Op] | None] = [None, None]
        """an acknowledged request: the positions of its invocation and completion, and the completion"""

    def began(self, *, on: bool) -> None:
        self._open[on] += 1

    def ended(self, begin: int, op: Op, end: int, *, on: bool) -> None:
        self._open[on] -= op.type != "info"
        if op.type == "ok":
            self._last_end[on] = end
            if self.proof(on=on) is None:
                self._proofs[on] = begin, end, op

    def tried(self, *, on: bool) -> bool:
        """Return whether a request in this direction may have taken effect, or still may."""
        return self._open[on] > 0 or self._last_end[on] >= 0

    def proof(self, before: int = NEVER, *, on: bool) -> Op | None:
        """Return a request that was acknowledged before a position, and that nothing can have undone since."""
        found = self._proofs[on]
        if found is None or found[1] > before or self._open[not on] or self._last_end[not on] > found[0]:
            return None
        return found[2]


class Planned(msgspec.Struct, eq=False):
    """What requests have asked for one task."""

    added_after: list[frozenset[Hashable]] = []
    """the dependencies given by each request that adds it and has not failed"""
    edited: dict[Hashable, Switch] = {}
    """the dependencies that were added or removed later"""
    postponed: dict[Hashable, int] = {}
    """dependency -> the token of the holder that added it"""
    cancelled: Switch = msgspec.field(default_factory=Switch)
    """turned off by a retry"""
    may_fail: bool = False
    """whether it has a limit by which it can fail on its own"""
    timeout: int = NEVER
    """the shortest one that it was given, in ns"""
    backoffs: set[int] = set()
    purged: bool = False


class Plan:
    """The plan, as far as the operations in ``PLANNING`` show it. Tasks are keyed by ``identity``."""

    def __init__(self) -> None:
        self._tasks: dict[Hashable, Planned] = {}
        self._dependents: dict[Hashable, list[Hashable]] = {}
        """task -> the tasks for which a request has named it as a dependency, whatever the outcome"""
        self._open_purges = 0
        """the purges that are in progress or have an unknown outcome"""

    def __getitem__(self, name: Hashable) -> Planned:
        found = self._tasks.get(name)
        if found is None:
            found = self._tasks[name] = Planned()
        return found

    def began(self, op: Op) -> None:
        for name, spec in new_tasks(op):
            self[identity(name)].added_after.append(after := _names(op, spec, "after"))
            self._note_dependent(name, after)
            self._note_limits(op, name, {"backoff_ms": 0, **spec})
        if op.f == "edit":
            self._note_limits(op, op.key, _fields(op))
        self._open_purges += op.f == "purge"
        for switch, on in self._switches(op):
            switch.began(on=on)
        if op.f in ("edit", "postpone"):
            self._note_dependent(op.key, _added(op))

    def _note_dependent(self, name: Any, after: Iterable[Hashable]) -> None:
        for other in after:
            self._dependents.setdefault(other, []).append(identity(name))

    def ended(self, invoke: Op, begin: int, op: Op, end: int) -> None:
        for switch, on in self._switches(invoke):
            switch.ended(begin, op, end, on=on)
        self._open_purges -= invoke.f == "purge" and op.type != "info"
        for name, spec in new_tasks(invoke) if op.type == "fail" else ():
            self[identity(name)].added_after.remove(_names(invoke, spec, "after"))
        if op.type != "ok":
            return
        if invoke.f == "postpone":
            self[identity(invoke.key)].postponed.update(dict.fromkeys(_added(invoke), invoke.value["token"]))
        elif invoke.f == "cancel":
            for other in _names(op, _fields(op), "cancelled"):
                self[other].cancelled.began(on=True)
                self[other].cancelled.ended(begin, op, end, on=True)
        elif invoke.f == "purge":
            for other in _names(op, _fields(op), "purged"):
                self[other].purged = True

    def _switches(self, op: Op) -> Iterator[tuple[Switch, bool]]:
        if op.f == "cancel":
            yield self[identity(op.key)].cancelled, True
        elif op.f in ("edit", "postpone"):
            task = self[identity(op.key)]
            for on, names in ((True, _added(op)), (False, _names(op, _fields(op), "not_after"))):
                yield from ((task.edited.setdefault(name, Switch()), on) for name in names)
            if _fields(op).get("retry"):
                yield task.cancelled, False

    def _note_limits(self, op: Op, name: Any, fields: dict[str, Any]) -> None:
        task = self[identity(name)]
        task.may_fail |= any(fields.get(limit) for limit in ("timeout_ms", "max_tries", "max_deaths"))
        task.timeout = min(task.timeout, duration(op, fields, "timeout_ms") or NEVER)
        if "backoff_ms" in fields:
            task.backoffs.add(duration(op, fields, "backoff_ms"))

    # --- for certain ------------------------------------------------------------------------------------------

    def required(self, name: Hashable, begin: int = NEVER, token: int = -1) -> set[Hashable]:
        """Return what a task depended on for certain during a claim, which began at ``begin`` and got ``token``."""
        task = self[name]
        found = set(frozenset.intersection(*task.added_after)) if task.added_after else set()
        for other, edge in task.edited.items():
            if edge.proof(NEVER if task.postponed.get(other, NEVER) < token else begin, on=True):
                found.add(other)
            elif edge.tried(on=False):
                found.discard(other)
        return found

    def in_cycles(self, names: Collection[Hashable], existing: Container[Hashable]) -> set[Hashable]:
        """Return those of the tasks that depend on themselves for certain, by way of ``existing`` tasks."""
        if self._dependents.keys().isdisjoint(names):
            return set()

        def required(name: Hashable) -> list[Hashable]:
            return [other for other in self.required(name) if other in existing and not self.is_reused(other)]

        # A cycle lies both before and after its tasks, so it is enough to search the smaller side.
        region = _shorter(_reached(names, required), _reached(names, lambda n: self._dependents.get(n, ())))
        try:
            TopologicalSorter({name: required(name) for name in region}).prepare()
        except CycleError:
            return {name for name in names if name in _reached(required(name), required)}
        return set()

    # --- possibly ---------------------------------------------------------------------------------------------

    def possible(self, name: Hashable, *, ever: bool = False) -> set[Hashable]:
        """Return what a task may depend on now or, with ``ever``, may have depended on at any time."""
        task = self[name]
        found: set[Hashable] = set().union(*task.added_after)
        for other, edge in task.edited.items():
            if edge.proof(on=False) and not ever:
                found.discard(other)
            elif edge.tried(on=True):
                found.add(other)
        return found

    def may_stop(self, name: Hashable, *, by_reuse: bool = True) -> bool:
        """Return whether a task may never get a result, because it or a dependency is cancelled or hits a limit.

        With ``by_reuse``, a name that may stand for two tasks counts too.
        """
        before = _reached([name], lambda other: self.possible(other, ever=True))
        return any(self._may_stop_itself(other, by_reuse=by_reuse) for other in before)

    def all_that_may_stop(self) -> set[Hashable]:
        """Return each task for which ``may_stop`` holds."""
        possible = cache(partial(self.possible, ever=True))

        def waiting(name: Hashable) -> list[Hashable]:
            return [other for other in self._dependents.get(name, ()) if name in possible(other)]

        return set(_reached([name for name in self._tasks if self._may_stop_itself(name)], waiting))

    def _may_stop_itself(self, name: Hashable, *, by_reuse: bool = True) -> bool:
        task = self[name]
        return task.may_fail or task.cancelled.tried(on=True) or (by_reuse and self.is_reused(name))

    def may_be_purged(self, name: Hashable) -> bool:
        """Return whether a purge may have removed a task, provided that the task was finished."""
        return self._open_purges > 0 or self[name].purged

    def may_have_restarted(self, name: Hashable) -> bool:
        """Return whether a task may have been retried, which ends its lease and its backoff."""
        return self[name].cancelled.tried(on=False) or len(self[name].added_after) > 1

    def is_reused(self, name: Hashable) -> bool:
        """Return whether a name may stand for two tasks, because it may have been purged and added again."""
        return len(self[name].added_after) > 1 and self.may_be_purged(name)


def _reached(
    start: Iterable[Hashable], following: Callable[[Hashable], Iterable[Hashable]]
) -> Iterator[Hashable]:
    """Yield the tasks in ``start`` and all that follow them, each once."""
    todo, seen = [*start], set()
    while todo:
        if (name := todo.pop()) not in seen:
            seen.add(name)
            yield name
            todo += following(name)


def _shorter(*walks: Iterator[Hashable]) -> list[Hashable]:
    """Advance the walks in turn, and return the tasks of the first that ends."""
    found: list[list[Hashable]] = [[] for _ in walks]
    while True:
        for walk, names in zip(walks, found, strict=True):
            try:
                names.append(next(walk))
            except StopIteration:
                return names


def new_tasks(op: Op) -> list[tuple[Any, dict[str, Any]]]:
    """Return the name and the fields of each task that an invocation adds."""
    if op.f == "add":
        return [(op.key, op.value if isinstance(op.value, dict) else {"after": op.value})]
    specs = _fields(op).get("tasks", ()) if op.f in ("create", "postpone") else ()
    if not isinstance(specs, (list, tuple)) or not all(isinstance(s, dict) and "name" in s for s in specs):
        raise MalformedHistoryError(
            f"op {op.index}: expected `tasks` to be a list of maps, each with a name, got {specs!r}"
        )
    return [(spec["name"], spec) for spec in specs]


def listed(op: Op, fields: dict[str, Any], field: str) -> list[Any]:
    """Return a field that is a list of tasks, or is missing."""
    names = fields.get(field)
    if not isinstance(names, (list, tuple)) and names is not None:
        raise MalformedHistoryError(f"op {op.index}: expected `{field}` to be a list of tasks, got {names!r}")
    return list(names or ())


def _names(op: Op, fields: dict[str, Any], field: str) -> frozenset[Hashable]:
    return frozenset(map(identity, listed(op, fields, field)))


def _added(op: Op) -> frozenset[Hashable]:
    """Return the dependencies that an ``edit`` or ``postpone`` adds."""
    return _names(op, _fields(op), "after") | {identity(name) for name, _ in new_tasks(op)}


def _fields(op: Op) -> dict[str, Any]:
    return op.value if isinstance(op.value, dict) else {}


def duration(op: Op, fields: dict[str, Any], name: str) -> int:
    """Return a field that holds milliseconds, in ns; 0 if it is absent."""
    ms = fields.get(name, 0)
    if type(ms) not in (int, float) or not ms >= 0:
        raise MalformedHistoryError(f"op {op.index}: {name} must be a number of at least 0, got {ms!r}")
    return int(ms * MS)
