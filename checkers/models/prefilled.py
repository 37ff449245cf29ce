"""Registers that hold unknown values when the history begins, as in a store that was not emptied between runs."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from checkers.models.model import Model, ModelError, Role
from checkers.models.outlines import OUTLINES, SOME_VALUE, one_cell

UNKNOWN = "<an unknown initial value>"
"""the state of a register that nobody has read or changed yet"""
NAMES = ("register", "cas-register", "kv")


def prefilled(model: Model) -> Model:
    """Return a copy of a model of registers in which each register begins with some value, or with none.

    The first operation that depends on the value fixes it. Raises ModelError for any other model.
    """
    roles = model.roles
    if model.name not in NAMES or roles is None:
        raise ModelError(
            f"the `prefilled` option applies only to {', '.join(NAMES)}, and cannot be combined with "
            "`returns`"
        )

    def step(state: Any, f: str, invoked: Any, completed: Any, known: bool) -> Any:
        if state == UNKNOWN:
            if roles[f] == Role.READ and known:
                state = completed
            elif roles[f] == Role.CAS and isinstance(invoked, tuple) and invoked:
                state = invoked[0]
            elif f in ("append", "contains"):
                raise ModelError(
                    f"option `prefilled`: `{f}` is not supported when the initial value is unknown"
                )
        return model.step(state, f, invoked, completed, known)

    if (outline := OUTLINES.get(model.step)) is not None:
        OUTLINES[step] = outline._replace(start=lambda _: one_cell(SOME_VALUE))
    # The search assumes that ``reads`` keep the state, but here the first one fixes it.
    return replace(model, initial=UNKNOWN, step=step, reads=frozenset(), roles=None, engines=("table",))
