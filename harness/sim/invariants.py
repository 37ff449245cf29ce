"""Evaluates a description's invariants (``System.invariants``) after every step, and writes violations to the trace.

The checker ``invariants`` turns these events into anomalies.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from harness.errors import one_line
from harness.sim.event_loop import World
from harness.sim.node import SimNode
from nodes.description import Invariant


class Invariants:
    """The invariants of one run. Each is reported once, at the first step after which it does not hold."""

    def __init__(self, world: World, invariants: Sequence[Invariant], nodes: Mapping[str, SimNode]) -> None:
        self._world = world
        self._holding = list(invariants)
        self._nodes = nodes
        self._steps = 0

    def check(self, node: str) -> None:
        """Check the invariants after a step of ``node``."""
        self._steps += 1
        cores = {name: core for name, one in self._nodes.items() if (core := one.honest_core) is not None}
        for invariant in tuple(self._holding):
            why = _violation(invariant, cores)
            if why is not None:
                self._holding.remove(invariant)
                name = getattr(invariant, "__name__", type(invariant).__name__)
                self._world.trace(node, "invariant", {"name": name, "why": one_line(why)})

    def conclude(self) -> None:
        """Record how many steps were checked, without which the checker cannot say that the invariants held."""
        if self._steps:
            self._world.trace(next(iter(self._nodes)), "invariants", {"steps": self._steps})


def _violation(invariant: Invariant, cores: Mapping[str, object]) -> str | None:
    """Return None if the invariant holds, and otherwise its message, which may be empty."""
    try:
        result = invariant(cores)
    except AssertionError as e:
        return str(e).partition("\n")[0]  # pytest adds lines with memory addresses
    except Exception as e:  # noqa: BLE001  state that an invariant cannot even read does not satisfy it
        return f"it raised {type(e).__name__}: {e}"
    if isinstance(result, str):
        return result or None
    return None if result is None or result else ""
