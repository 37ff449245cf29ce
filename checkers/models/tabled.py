"""Builds a model from a step per operation: (state, invoked, completed, known) -> next state or INCONSISTENT."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from checkers.models.model import Model, Role, thaw, unknown_operation
from checkers.models.outlines import OUTLINES, Outline

Function = Callable[[Any, Any, Any, bool], Any]


def tabled(
    name: str,
    initial: Any,
    functions: Mapping[str, Function],
    *,
    reads: Iterable[str] = (),
    roles: Mapping[str, Role] | None = None,
    engines: tuple[str, ...] = ("table",),
    owned: bool = False,
    puts: Iterable[str] = (),
    outline: Outline | None = None,
) -> Model:
    """Build a model from ``functions``, which maps each operation name to its state transition function."""

    def step(state: Any, f: str, invoked: Any, completed: Any, known: bool) -> Any:
        function = functions.get(f)
        if function is None:
            raise unknown_operation(name, f, functions)
        return function(state, invoked, completed, known)

    if outline is not None:
        OUTLINES[step] = outline
    return Model(
        name,
        initial,
        step,
        frozenset(reads),
        roles=roles,
        engines=engines,
        owned=owned,
        puts=frozenset(puts),
        functions=frozenset(functions),
    )


def shown(frozen: Any) -> str:
    """Format a model's value or state for an error message, truncated to 80 characters."""
    text = repr(thaw(frozen))
    return text if len(text) <= 80 else text[:77] + "..."
