"""Models whose updates return something about the state: the previous value, the new one, or whether they applied."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from checkers.models.model import INCONSISTENT, Model, ModelError, freeze
from checkers.models.outlines import OUTLINES, STATE, Fact, Reads, Sees, Writes

PREVIOUS, NEW, SUCCESS, IGNORED = MEANINGS = ("previous", "new", "success", "ignored")
"""What an update may return. ``success`` is true or false (1 or 0): whether a cas found the value that it expected,
or whether another update found any value.
"""

_TRUTHS = {freeze(True): True, freeze(False): False, 1: True, 0: False}


def returning(model: Model, returns: Mapping[str, str]) -> Model:
    """Return a copy of ``model`` that also checks what updates return. ``returns`` maps functions to ``MEANINGS``.

    Raises ModelError for a function that is not an update of the model.
    """
    checked = {f: meaning for f, meaning in returns.items() if meaning != IGNORED}
    for f in checked:
        if f in model.reads or (model.functions and f not in model.functions):
            raise ModelError(f"option `returns`: {f!r} is not an update operation of the model {model.name}")
    if not checked:
        return model

    def step(state: Any, f: str, invoked: Any, completed: Any, known: bool) -> Any:
        after = model.step(state, f, invoked, completed, known)
        meaning = checked.get(f) if known else None
        if meaning is None:
            return after
        applied = after is not INCONSISTENT
        if f == "cas" and not applied:
            after = state
        if meaning == SUCCESS:
            # An answer that repeats the request, or has no value, reports success.
            fits = _TRUTHS.get(completed, True) == (applied if f == "cas" else state not in (None, ""))
        else:
            fits = completed == (state if meaning == PREVIOUS else after)
        return after if fits else INCONSISTENT

    def facts(f: str, invoked: Any, completed: Any, known: bool) -> Iterator[Fact]:
        meaning = checked.get(f) if known else None
        for fact in outline.of(f, invoked, completed, known):
            if f != "cas" or meaning is None:
                yield fact
            elif isinstance(fact, Writes):  # such a cas also completes if it does not apply
                yield Writes(fact.name, fact.value, is_certain=False)
        if meaning == PREVIOUS and model.roles is not None:
            yield Reads(STATE, (completed,))
        elif meaning in (PREVIOUS, NEW) and model.name == "counter" and type(completed) is int:
            yield Sees(STATE, completed, completed)

    if model.step in OUTLINES and (model.roles is not None or "cas" not in checked):
        outline = OUTLINES[model.step]
        OUTLINES[step] = outline._replace(of=facts)
    return replace(model, step=step, roles=None, engines=("table",), puts=model.puts - checked.keys())
