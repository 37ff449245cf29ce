"""Evaluates ``System.invariants`` after every step, and traces violations for the checker ``invariants``."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from types import CoroutineType, GeneratorType
from typing import Any

from harness.errors import one_line
from harness.sim.event_loop import World
from harness.sim.node import SimNode
from nodes.description import System
from nodes.kernel import Core, Now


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
            why = _violation(invariant, cores)
            if why is not None:
                self._holding.remove(invariant)
                self._report(node, invariant, why)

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
            why = _violation(invariant, node, core, event, effects, now)
            if why is not None:
                self._stepwise = [other for other in self._stepwise if other is not invariant]
                self._report(node, invariant, why)
        self._steps += self._counts_steps

    def _report(self, node: str, invariant: object, why: str) -> None:
        self.violated = True
        name = getattr(invariant, "__name__", type(invariant).__name__)
        self._world.trace(node, "invariant", {"name": name, "why": one_line(why)})

    def conclude(self) -> None:
        """Record how many steps were checked, without which the checker cannot say that the invariants held."""
        if self._steps:
            self._world.trace(next(iter(self._nodes)), "invariants", {"steps": self._steps})


def _violation(invariant: Callable[..., object], *given: object) -> str | None:
    """Return None if the invariant holds, and otherwise its message, which may be empty."""
    try:
        result = invariant(*given)
    except AssertionError as e:
        return str(e).partition("\n")[0]  # pytest adds lines with memory addresses
    except Exception as e:  # noqa: BLE001  state that an invariant cannot even read does not satisfy it
        return f"the invariant raised {type(e).__name__}: {e}"
    if result is None or result is True:
        return None
    if isinstance(result, str):
        return result or None
    if isinstance(result, GeneratorType | CoroutineType):  # is true, although its body has not run
        return f"the invariant returned a {type(result).__name__}; expected a bool, a message or None"
    return None if result else ""
