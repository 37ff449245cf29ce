"""For each key that is not linearizable: its longest legal order, and the operation that cannot follow."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

import msgspec
import numpy as np

from checkers.columns import History
from checkers.history import MalformedHistoryError
from checkers.linearizability.checker import model_of
from checkers.linearizability.legal_order import legal_order
from checkers.linearizability.objects import Objects, grouped
from checkers.models import MODELS, ModelError, thaw
from harness.diagnosis import prose
from harness.diagnosis.incidents import Incident
from harness.report.compact_history import key_text

KEYS_MAX, STEPS_MAX, STATE_CHARS = 20, 200, 80


class KeyOrder(msgspec.Struct):
    """The last ``steps`` of a legal order, as (index of the invocation, state after it).

    ``left_out`` counts the earlier steps, and ``start`` is the state after those. ``stuck`` is the history index of
    the operation that cannot follow. ``anomaly`` is the number of the anomaly on this key.
    """

    key: str
    anomaly: int
    model: str
    start: str
    steps: list[tuple[int, str]]
    left_out: int
    stuck: int


def key_orders(history: History, incidents: Sequence[Incident], options: Mapping[str, Any]) -> list[KeyOrder]:
    """Return the orders that can be found. ``options`` are those that the checker had, as far as they are known.

    A report runs no user code, so only built-in models get orders.
    """
    explained = [one for one in incidents if one.facts.first_impossible is not None]
    name = explained[0].facts.model if explained else ""
    if name not in MODELS or str(options.get("model", name)) not in MODELS:
        return []
    with suppress(ModelError, MalformedHistoryError):
        objects, _ = grouped(history, model_of(options, MODELS[name]))
        return [order for one in explained[:KEYS_MAX] if (order := _order(objects, one))]
    return []


def _order(objects: Objects, incident: Incident) -> KeyOrder | None:
    index = objects.history.index
    stuck = incident.facts.first_impossible
    positions = np.flatnonzero(index == stuck)
    steps = legal_order(objects, int(positions[0])) if len(positions) else None
    if stuck is None or steps is None:
        return None
    left_out = max(0, len(steps) - STEPS_MAX)
    return KeyOrder(
        key=key_text(incident.facts.key),
        anomaly=incident.number,
        model=objects.model.name,
        start=_state(steps[left_out - 1].state if left_out else thaw(objects.model.initial)),
        steps=[(index.item(step.position), _state(step.state)) for step in steps[left_out:]],
        left_out=left_out,
        stuck=stuck,
    )


def _state(state: Any) -> str:
    return prose.cut(prose.brief("", state) or "null", STATE_CHARS)
