"""Compares the *checks* of two versions of a protocol, and gives one version those of the other (``checks_from``).

The checks are the fields of a ``System`` that say what a run must satisfy, with the definitions that only they use. A
definition that the nodes use too, such as a message or a limit, belongs to the protocol.
"""

from __future__ import annotations

import ast
import operator
from collections import deque
from functools import cached_property
from types import FunctionType
from typing import Any

from msgspec.structs import replace

from harness.errors import one_line
from harness.planning.reach import Definition, Reach, parts, source_in
from harness.planning.rebinding import Rebinding
from harness.planning.renames import renamed_attributes
from nodes.description import System

INVARIANTS = ("invariants", "step_invariants")
FIELDS = (
    *INVARIANTS,
    *("monitors", "checker_options", "promises", "unpromised", "monotonic_replicas"),
    *("sessions", "sessionless", "session_s", "snapshot_entries", "cache_bytes", "serves"),
    *("tolerates", "may_fail", "may_lie", "may_replace", "groups", "needs", "nodes_min"),
    *("cuts", "full_mesh", "half_connected", "timeouts_grow", "drift_ppm", "large_values"),
    "any_data",
    *("settle_s", "recovery_s", "lease_s", "standstill_s", "detection_s", "replacement_s"),
)
"""the checks: invariants, checkers, promises, and the faults and delays that are tolerated"""
DEPTH_MAX = 8
"""how deeply nested values are compared, because they may contain themselves"""
_protocols: deque[tuple[tuple[object, ...], Reach]] = deque(maxlen=2)


class Checks:
    """Tells the definitions of a protocol's checks from those of its nodes."""

    def __init__(self, system: System) -> None:
        self.system = system

    @cached_property
    def protocol(self) -> Reach:
        """What the nodes and their clients execute. The latest are kept, because a gate asks several times."""
        system = self.system
        roots = system.build, system.messages, system.records, system.sign, system.translate
        for known, reach in _protocols:
            if all(map(operator.is_, known, roots)):
                return reach
        _protocols.append((roots, Reach(roots)))
        return _protocols[-1][1]

    def reach(self, value: object) -> Reach:
        """Return what a check uses, apart from the protocol."""
        return Reach(value, self.protocol.definitions)


def shape(value: Any, depth: int = DEPTH_MAX) -> str:
    """Describe a value so that two versions can be compared: a function by its syntax, and a class by its name."""
    if isinstance(value, str | bytes | int | float | None):
        return repr(value)
    name = getattr(value, "__name__", type(value).__name__)
    if isinstance(value, FunctionType) and (source := source_in(value.__globals__)):
        name = "".join(map(ast.dump, source.functions.get(value.__code__.co_firstlineno, [])))
    inner = [shape(part, depth - 1) for part in parts(value)] if depth else []
    return f"{name}({', '.join(sorted(inner) if isinstance(value, set | frozenset) else inner)})"


def counterpart(old: Definition, new: Reach) -> Definition | None:
    """Return the definition of the same name. Of several, it is the one whose path ends most alike."""
    namesakes = (one for one in new.definitions if one.name == old.name)

    def likeness(one: Definition) -> list[bool]:
        return [a == b for a, b in zip(reversed(old.file.parts), reversed(one.file.parts), strict=False)]

    return max(namesakes, key=likeness, default=None)


def _renamed(old: Reach, new: Reach) -> dict[str, str]:
    """Return old name -> new name, for the attributes of the protocol's classes."""
    found: dict[str, str] = {}
    for before in old.definitions:
        if (after := counterpart(before, new)) and after.source is not before.source:
            match before.statements[0], after.statements[0]:
                case ast.ClassDef() as was, ast.ClassDef() as now:
                    found |= renamed_attributes(was, now)
    return found


class Transfer:
    """The protocol ``new`` with those checks of ``old`` that differ, and that still fit its code."""

    def __init__(self, old: System, new: System) -> None:
        self.old, self.new = Checks(old), Checks(new)
        self._renamed = _renamed(self.old.protocol, self.new.protocol)
        self.misfits: list[str] = []
        """says of each check that was left out why it does not fit"""
        self.fields: dict[str, Any] = {}
        """the fields that were replaced"""
        for name in FIELDS:
            before, after = getattr(old, name), getattr(new, name)
            if name in INVARIANTS:
                self._take_invariants(name, before, after)
            elif not self._is_same(before, after):
                self.fields.update((name, value) for value in self._fitting(name, before))
        self.system = replace(new, **self.fields)

    def with_old_names(self, syntax: str) -> str:
        """Undo the renaming of attributes in a shape or a definition's syntax."""
        for old, new in self._renamed.items():
            syntax = syntax.replace(f"attr={new!r}", f"attr={old!r}")
        return syntax

    def edited(self, old: Reach, new: Reach) -> list[Definition]:
        """Return the definitions in ``old`` that differ in ``new``, or that it lacks."""
        kept = {(one.name, self.with_old_names(one.syntax)) for one in (*new.definitions, *new.borrowed)}
        return [one for one in old.definitions if (one.name, self.with_old_names(one.syntax)) not in kept]

    def _take_invariants(self, name: str, before: Any, after: Any) -> None:
        """Take the old invariants that the new version lacks. They replace the new ones of the same names."""
        lost = [old for old in before if not any(self._is_same(old, new) for new in after)]
        taken = [new for old in lost for new in self._fitting(getattr(old, "__name__", name), old)]
        replaced = {getattr(one, "__name__", "") for one in taken} - {"", "<lambda>"}
        if taken:
            self.fields[name] = (
                *taken,
                *(one for one in after if getattr(one, "__name__", "") not in replaced),
            )

    def _is_same(self, before: object, after: object) -> bool:
        is_alike = self.with_old_names(shape(before)) == self.with_old_names(shape(after))
        return is_alike and not self.edited(self.old.reach(before), self.new.reach(after))

    def _fitting(self, name: str, value: Any) -> list[Any]:
        """Return an old check, bound to the new code; nothing if it does not fit."""
        reach = self.old.reach(value)
        values = {old: new.value for old in reach.borrowed if (new := counterpart(old, self.new.protocol))}
        removed = self.old.protocol.attributes_defined - self.new.protocol.attributes_defined
        missing = (reach.attributes_read - reach.attributes_defined - self._renamed.keys()) & removed
        missing |= {old.name for old in reach.borrowed if old not in values and isinstance(old.value, type)}
        if name == "groups" and [one.nodes for one in value] != [one.nodes for one in self.new.system.groups]:
            self.misfits.append("the groups have other nodes now")
        elif missing:
            self.misfits.append(f"{name} uses {', '.join(sorted(missing))}, which the protocol no longer has")
        else:
            try:
                return [Rebinding(reach, values, self._renamed).rebound(value)]
            except Exception as e:  # noqa: BLE001  old definitions may fail in any way with new classes
                self.misfits.append(one_line(f"{name} cannot be defined: {type(e).__name__}: {e}"))
        return []


_latest: list[Transfer] = []
KEPT_MAX = 16


def transfer(old: System, new: System) -> Transfer:
    """Return ``Transfer(old, new)``. The latest are kept, because every run of a hunt asks again."""
    for known in _latest:
        if known.old.system is old and known.new.system is new:
            return known
    _latest.append(Transfer(old, new))
    del _latest[:-KEPT_MAX]
    return _latest[-1]
