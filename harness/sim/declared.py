"""Applies one of a protocol's declarations (nodes/declarations.py) to the steps of a run."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from harness.sim.durability import Durable
from harness.sim.host_view import HostView
from nodes.declarations import Declaration
from nodes.description import System
from nodes.invariants.declared import WATCHES, Step

ENTRIES_PER_STEP = 100
"""A value with n times this many entries is checked at every nth step, so that a long run takes linear time."""


class Declared:
    """A declaration in one run. ``follow(core, step)`` raises AssertionError, or returns whether it nearly failed."""

    def __init__(self, declaration: Declaration, system: System, hosts: Mapping[str, HostView]) -> None:
        self.declaration = declaration
        self.nodes = {
            node for group in system.groups if group.name == declaration.group for node in group.nodes
        }
        """the nodes that have the value; empty if all do"""
        self._skips: dict[str, int] = {}
        self._is_compared = declaration.kind != "bounded"
        if declaration.kind == "durable":
            self.follow = Durable(declaration, hosts).follow
        else:
            self._watch = WATCHES[declaration.kind](declaration)
            self.follow = self._follow_value

    def _follow_value(self, core: Any, step: Step) -> bool:
        if self._skips and self._skips.get(step.node):
            self._skips[step.node] -= 1
            return False
        value = self.declaration.read(core)
        if value is None:
            return False
        if self._is_compared and hasattr(value, "__len__") and len(value) > ENTRIES_PER_STEP:
            self._skips[step.node] = len(value) // ENTRIES_PER_STEP
        return self._watch.check(core, value, step)
