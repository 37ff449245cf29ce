"""Evaluates ``System.invariants`` after every step, and traces violations for the checker ``invariants``."""

from __future__ import annotations

import linecache
import re
import textwrap
import traceback
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from types import CodeType, CoroutineType, GeneratorType
from typing import Any, NamedTuple

from harness.errors import one_line
from harness.planning.version_loader import PREFIX
from harness.sim.declared import Declared
from harness.sim.event_loop import World
from harness.sim.host_view import HostView
from harness.sim.node import SimNode
from nodes.declarations import Declaration
from nodes.description import System, WatchesHosts, WatchesSyncs
from nodes.design_choices import UNCHECKED, Policy, labelled, policy
from nodes.invariants.declared import Step
from nodes.kernel import Core, Now

SOURCE_LINES, LINES_BEFORE, LINES_AFTER = 60, 12, 2
"""how much is quoted of an invariant's definition, and around a failed assertion"""
BUILT_IN = re.compile(rf"({PREFIX}\w+\.)?(nodes\.(raft|gossip|bft)|fleet)\.")
"""matches the modules of Splitbrain's own protocols, in any version"""


class _Violation(NamedTuple):
    """``why`` may be empty. ``source`` has the trace event's ``where`` and ``source``, if the file can be read."""

    why: str
    source: dict[str, str]
    raised: str = ""
    """the type of the exception, if the invariant raised one that is no failed assertion"""
    rule: str = ""
    """which of a step invariant's assertions failed"""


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
        self._hosts: dict[str, HostView] = {}
        self._holding = [one for one in system.invariants if not isinstance(one, Declaration)]
        self._declared = [
            Declared(one, system, self._hosts) for one in system.invariants if isinstance(one, Declaration)
        ]
        self._stepwise: list[Any] = [make() for make in system.step_invariants if is_own is None]
        watching_hosts: list[Any] = [one for one in self._stepwise if isinstance(one, WatchesHosts)]
        for one in watching_hosts:
            one.hosts = self._hosts
        self._follows_timers = not all(map(_is_built_in, watching_hosts))
        """The built-in invariants keep their own record of timers."""
        self.checks_states = bool(self._holding)
        self.checks_steps = bool(self._stepwise or self._declared)
        """whether ``check`` and ``check_step`` have anything to do"""
        self.on_near_miss: Callable[[str, Declaration], None] | None = None
        self._policies: dict[str, Policy] = {}
        self._warned: set[str] = set()
        self._watching_syncs: list[Any] = [one for one in self._stepwise if isinstance(one, WatchesSyncs)]
        self._counts_steps = not self._holding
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
        if self._is_own is not None and not self._is_own(node):
            return
        host = self._hosts.get(node) or self._add_node(node, core)
        # The node itself reports a core that returns no list.
        host.effects = effects if isinstance(effects, (list, tuple)) else ()
        if self._declared:
            self._check_declared(core, Step(node, event, self._world.time, is_own_clock=False))
        if self._follows_timers:
            host.follow_timers(event)
        if self._stepwise:
            self._check_stepwise(node, core, event, effects, now)
        host.effects = ()
        self._steps += self._counts_steps

    def _add_node(self, node: str, core: Core) -> HostView:
        self._policies[node] = Policy(_is_built_in(core), partial(self._warn, node))
        self._hosts[node] = HostView(self._world, self._nodes[node], has_timers=self._follows_timers)
        return self._hosts[node]

    def _check_declared(self, core: Core, step: Step) -> None:
        node = step.node
        for declared in self._declared:
            if declared.nodes and node not in declared.nodes:
                continue
            try:
                if declared.follow(core, step) and self.on_near_miss is not None:
                    self.on_near_miss(step.node, declared.declaration)
            except Exception as e:  # noqa: BLE001  as in ``_violation``
                self._declared = [other for other in self._declared if other is not declared]
                read = declared.declaration.read
                self._report(
                    step.node, declared.declaration, _raised(read, e)._replace(source=_definition(read))
                )

    def _check_stepwise(self, node: str, core: Core, event: Any, effects: list[Any], now: Now) -> None:
        token = policy.set(self._policies[node])
        try:
            for invariant in self._stepwise:
                try:
                    # Calling the object itself would leave the interpreter's loop and enter a new one.
                    result = invariant.__call__(node, core, event, effects, now)
                except Exception as e:  # noqa: BLE001  as in ``_violation``
                    is_rule = isinstance(e, AssertionError)
                    broken = _raised(invariant, e)._replace(rule=_rule_of(e) if is_rule else "")
                    self._end(node, invariant, broken, is_rule=is_rule)
                    continue
                if result is not None and (violation := _returned(invariant, result)):
                    self._end(node, invariant, violation, is_rule=True)
        finally:
            policy.reset(token)

    def _end(self, node: str, invariant: object, violation: _Violation, *, is_rule: bool) -> None:
        """Stop checking a step invariant, which has found a rule broken or could not read the node's state.

        Of a built-in invariant, only a requirement fails a user's core.
        """
        self._stepwise = [other for other in self._stepwise if other is not invariant]
        if not _is_built_in(invariant):
            self._report(node, invariant, violation)
        elif is_rule:  # a choice raises only for our own cores
            self._report(node, invariant, violation._replace(why=labelled(violation.why)))
        elif self._policies[node].is_strict:
            self._report(node, invariant, violation)
        else:
            self._warn(node, UNCHECKED, f"{type(invariant).__name__} ended early: {violation.why}")

    def _warn(self, node: str, kind: str, why: str) -> None:
        """Trace the run's first warning of each kind."""
        if kind not in self._warned:
            self._warned.add(kind)
            self._world.trace(node, "invariants", {"steps": 0, "warning": kind, "why": one_line(why)})

    def synced(self, node: str, token: int) -> None:
        """Tell the step invariants that watch syncs that a sync of ``node`` has completed."""
        for invariant in self._watching_syncs:
            if node not in self._byzantine and invariant in self._stepwise:
                invariant.synced(node, token)

    def _report(self, node: str, invariant: object, violation: _Violation) -> None:
        self.violated = True
        name = getattr(invariant, "__name__", type(invariant).__name__)
        world, only = self._world, self._world.only
        world.only = only and "invariant"  # a trace that takes only crashes takes this failure too
        raised = {"raised": violation.raised} if violation.raised else {}
        rule = {"rule": violation.rule} if violation.rule else {}
        world.trace(
            node,
            "invariant",
            {"name": name, "why": one_line(violation.why), **violation.source, **raised, **rule},
        )
        world.only = only

    def conclude(self) -> None:
        """Record how many steps were checked, without which the checker cannot say that the invariants held."""
        if self._steps:
            self._world.trace(next(iter(self._nodes)), "invariants", {"steps": self._steps})


def _is_built_in(instance: object) -> bool:
    return BUILT_IN.match(type(instance).__module__) is not None


def _violation(invariant: Callable[..., object], *given: object) -> _Violation | None:
    """Return None if the invariant holds."""
    try:
        result = invariant(*given)
    except Exception as e:  # noqa: BLE001  state that an invariant cannot even read does not satisfy it
        return _raised(invariant, e)
    return _returned(invariant, result)


def _raised(invariant: object, error: Exception) -> _Violation:
    if not isinstance(error, AssertionError):
        kind = type(error).__name__
        return _Violation(f"the invariant raised {kind}: {error}", _definition(invariant), kind)
    code, line = _place_of(error)
    why = str(error).partition("\n")[0]  # pytest adds lines with memory addresses
    return _Violation(why, _source_at(code.co_filename, code.co_firstlineno, line))


def _place_of(error: Exception) -> tuple[CodeType, int]:
    frames = traceback.walk_tb(error.__traceback__)
    *_, (frame, line) = (place for place in frames if "__tracebackhide__" not in place[0].f_locals)
    return frame.f_code, line


def _rule_of(error: Exception) -> str:
    """Name a failed assertion by its function, or by its source if that is the invariant as a whole."""
    code, line = _place_of(error)
    if code.co_name == "__call__":
        return linecache.getline(code.co_filename, line).strip()
    return code.co_qualname.rpartition("<locals>.")[2]


def _returned(invariant: object, result: object) -> _Violation | None:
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
