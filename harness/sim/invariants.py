"""Evaluates ``System.invariants`` after every step, and traces violations for the checker ``invariants``."""

from __future__ import annotations

import linecache
import textwrap
import traceback
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from types import CoroutineType, GeneratorType
from typing import Any, NamedTuple

from harness.errors import one_line
from harness.sim.event_loop import World
from harness.sim.node import SimNode
from nodes.description import System, WatchesSyncs
from nodes.kernel import Core, Now

SOURCE_LINES, LINES_BEFORE, LINES_AFTER = 60, 12, 2
"""how much is quoted of an invariant's definition, and around a failed assertion"""


class _Violation(NamedTuple):
    """``why`` may be empty. ``source`` has the trace event's ``where`` and ``source``, if the file can be read."""

    why: str
    source: dict[str, str]


class Invariants:
    """The invariants of one run. Each is reported once, at the first step after which it does not hold.

    In a cluster of two versions, they see only the nodes for which ``is_own`` holds, as if the others were down.
    """

    def __init__(
        self,
        world: World,
        system: System,
        nodes: Mapping[str, SimNode],
        is_own: Callable[[str], bool] | None = None,
    ) -> None:
        self._is_own = is_own
        self._world = world
        self._holding = list(system.invariants)
        self._stepwise = [make() for make in system.step_invariants]
        self._watching_syncs: list[Any] = [one for one in self._stepwise if isinstance(one, WatchesSyncs)]
        self._counts_steps = not system.invariants
        self._nodes = nodes
        self._byzantine: set[str] = set()
        self._steps = 0
        self.violated = False

    def check(self, node: str) -> None:
        """Check the invariants after a step of ``node``."""
        self._steps += 1
        cores = {name: core for name, one in self._nodes.items() if (core := one.honest_core) is not None}
        if self._is_own is not None:
            cores = {name: core for name, core in cores.items() if self._is_own(name)}
        for invariant in tuple(self._holding):
            violation = _violation(invariant, cores)
            if violation is not None:
                self._holding.remove(invariant)
                self._report(node, invariant, violation)

    def check_step(self, node: str, core: Core | None, event: Any, effects: list[Any], now: Now) -> None:
        """Check the step invariants. ``core`` is None if the node is Byzantine.

        That ends them, except those with ``tolerates_byzantine``, which go on for the nodes that never were.
        """
        if node in self._byzantine:
            return
        if core is None:
            self._byzantine.add(node)
            self._stepwise = [one for one in self._stepwise if getattr(one, "tolerates_byzantine", False)]
            return
        for invariant in self._stepwise:
            violation = _violation(invariant, node, core, event, effects, now)
            if violation is not None:
                self._stepwise = [other for other in self._stepwise if other is not invariant]
                self._report(node, invariant, violation)
        self._steps += self._counts_steps

    def synced(self, node: str, token: int) -> None:
        """Tell the step invariants that watch syncs that a sync of ``node`` has completed."""
        for invariant in self._watching_syncs:
            if node not in self._byzantine and any(invariant is one for one in self._stepwise):
                invariant.synced(node, token)

    def _report(self, node: str, invariant: object, violation: _Violation) -> None:
        self.violated = True
        name = getattr(invariant, "__name__", type(invariant).__name__)
        world, only = self._world, self._world.only
        world.only = only and "invariant"  # a trace that takes only crashes takes this failure too
        world.trace(node, "invariant", {"name": name, "why": one_line(violation.why), **violation.source})
        world.only = only

    def conclude(self) -> None:
        """Record how many steps were checked, without which the checker cannot say that the invariants held."""
        if self._steps:
            self._world.trace(next(iter(self._nodes)), "invariants", {"steps": self._steps})


def _violation(invariant: Callable[..., object], *given: object) -> _Violation | None:
    """Return None if the invariant holds."""
    try:
        result = invariant(*given)
    except AssertionError as e:
        *_, (frame, line) = traceback.walk_tb(e.__traceback__)
        why = str(e).partition("\n")[0]  # pytest adds lines with memory addresses
        return _Violation(why, _source_at(frame.f_code.co_filename, frame.f_code.co_firstlineno, line))
    except Exception as e:  # noqa: BLE001  state that an invariant cannot even read does not satisfy it
        return _Violation(f"the invariant raised {type(e).__name__}: {e}", _definition(invariant))
    if result is None or result is True:
        return None
    why_not = _message(result)
    return None if why_not is None else _Violation(why_not, _definition(invariant))


def _message(result: object) -> str | None:
    """Return None if an invariant's result means that it holds, and otherwise its message."""
    if isinstance(result, str):
        return result or None
    if isinstance(result, GeneratorType | CoroutineType):  # is true, although its body has not run
        return f"the invariant returned a {type(result).__name__}; expected a bool, a message or None"
    return None if result else ""


def _definition(invariant: object) -> dict[str, str]:
    """Return the source of an invariant's function, or of its method ``__call__``."""
    function = invariant.func if isinstance(invariant, partial) else invariant
    code = getattr(function, "__code__", None) or getattr(type(function).__call__, "__code__", None)
    if code is None:
        return {}
    lines = linecache.getlines(code.co_filename)[code.co_firstlineno - 1 :][:SOURCE_LINES]
    last = max((line for *_, line in code.co_lines() if line), default=0)
    return _quoted(code.co_filename, code.co_firstlineno, lines[: last - code.co_firstlineno + 1])


def _source_at(file: str, function_line: int, line: int) -> dict[str, str]:
    """Return the lines of a function around a failed assertion."""
    first = max(function_line, line - LINES_BEFORE)
    return _quoted(file, line, linecache.getlines(file)[first - 1 : line + LINES_AFTER])


def _quoted(file: str, line: int, lines: list[str]) -> dict[str, str]:
    source = textwrap.dedent("".join(lines)).rstrip()
    return {"where": f"{Path(file).name}:{line}", "source": source} if source else {}
