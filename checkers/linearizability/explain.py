"""Explains a linearizability violation: its operations, the possible states, and the contradicting result."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np

from checkers.formatting import identity
from checkers.linearizability import refutation, rejections
from checkers.linearizability.budget import UNBOUNDED, Budget
from checkers.linearizability.descriptions import (
    Describer,
    Operation,
    brief,
    decode_operation,
    decode_operations,
    value,
)
from checkers.linearizability.engine_choice import WRONGLY_REJECTED
from checkers.linearizability.engines import Engine
from checkers.linearizability.objects import CRASHED, Objects
from checkers.linearizability.register_reasons import Reason, register_reason
from checkers.linearizability.smallest import Extent, Smallest, smallest
from checkers.models import Model, Role
from checkers.models.model import REFUSED_CAS
from checkers.result import Anomaly

STATES_MAX = 10
"""how many possible states of the object an explanation lists"""
HOW_TO_REPORT = (
    "if the system may reject a `cas` although the value matches, report that as a conflict, with error 30; "
    'in a client file, raise RefusedError(30, "conflict") instead of returning False'
)


def explain(objects: Objects, model: Model, engine: Engine, position: int, budget: Budget) -> Anomaly:
    """Explain one key's violation at or before ``position``. If the budget leaves it non-minimal, it says so."""
    budget = budget.counted(UNBOUNDED)
    found = smallest(objects, model, engine, position, budget)
    numbers = found.numbers
    # A self-contained counterexample may depend on results that arrived after ``found.position``, so show those too.
    # In other counterexamples, operations still running at that position are shown as pending.
    whole = found.extent in (Extent.WHOLE, Extent.ELEMENTS)
    around = decode_operations(objects, numbers, until=CRASHED - 1 if whole else found.position)
    for at, number in enumerate(numbers):
        if objects.begin.item(number) > found.position:
            around[at] = decode_operation(objects, number)
    wrong = _culprit(objects, model, found)
    if engine is rejections.ENGINE:
        wrong = next(number for number in numbers if objects.end[number] == position)
    it = around[numbers.index(wrong)]
    describer = Describer(objects.key(0), around)
    if objects.with_role(Role.MISMATCH):  # The key is linearizable without its rejected compare-and-sets.
        reason = _rejection_reason(it, describer)
    elif _is_register(objects):
        reason = register_reason(objects, found, wrong, describer)
    else:
        reason = _contents_reason(it, around, found, describer)
        if found.extent == Extent.NEARBY and not found.states:  # there were too many to find
            refuted = refutation.of_model(objects, model)
            if refuted and refuted.position == objects.end[wrong]:
                reason.why.append(refuted.why)
    is_excerpt = found.extent == Extent.NEARBY or engine is rejections.ENGINE
    which = "the operations up to this point" if is_excerpt else "these operations"
    sentences = [
        *(describer.sentence(operation) for operation in around if operation is not it),
        describer.sentence(it),
        *_possible(found, describer),
        *reason.why,
        f"No order of {which} is consistent with both real time and the {model.name} model.",
        *reason.hints,
    ]
    if budget.spent:
        sentences.append(
            f"This may not be the smallest counterexample or the earliest violation: {budget.spent} before the "
            "search finished."
        )
    indexes = sorted({index for operation in [*around, *reason.operations] for index in operation.indexes})
    index = objects.history.index
    return Anomaly(
        "nonlinearizable",
        indexes,
        explanation="\n".join(sentence[0].upper() + sentence[1:] for sentence in sentences),
        data={
            "key": objects.key(0),
            "model": model.name,
            "kind": reason.kind,
            **({"assumption": HOW_TO_REPORT} if reason.kind == WRONGLY_REJECTED else {}),
            "window": [indexes[0], indexes[-1]],
            "op": it.ended().index,
            "first_impossible": int(index[found.position]),
            "states": found.states,
            "impossible": sorted({int(index[at]) for at in (found.position, *found.impossible)}),
        },
    )


def unexplained(objects: Objects, model: Model, position: int) -> Anomaly:
    """Build an anomaly that only names a non-linearizable key, for keys beyond ``EXPLAINED_KEYS_MAX``."""
    operation = decode_operation(objects, int(np.flatnonzero(objects.begin <= position)[-1]))
    return Anomaly(
        "nonlinearizable",
        operation.indexes,
        explanation=f"The operations on key {value(objects.key(0))} are not linearizable either.",
        data={"key": objects.key(0), "model": model.name, "kind": "no possible order"},
    )


def _is_register(objects: Objects) -> bool:
    """Return whether the history consists only of plain register operations: reads, writes and compare-and-sets."""
    return objects.model.roles is not None and not objects.with_role(Role.OTHER)


def _rejection_reason(it: Operation, describer: Describer) -> Reason:
    why = "The other operations cannot account for all the failed comparisons."
    if it.invoke.f == REFUSED_CAS:
        why = f"{describer.object} was {value(it.invoke.value[0])} throughout that compare-and-set."
    return Reason(WRONGLY_REJECTED, [why], [f"{HOW_TO_REPORT}."])


def _culprit(objects: Objects, model: Model, found: Smallest) -> int:
    """Pick the operation to blame: the last one in the counterexample to complete, preferably not a blind write."""
    ended = [number for number in found.numbers if objects.end[number] <= found.position]
    shows = [number for number in ended if objects.fs[objects.f[number]] not in model.puts]
    return max(shows or ended, key=lambda number: int(objects.end[number]))


def _possible(found: Smallest, describer: Describer) -> list[str]:
    """Return a sentence listing the object's possible states just before the violation, or [] if none are known."""
    states = list(map(brief, found.states[:STATES_MAX]))
    if not states:
        return []
    if found.extent == Extent.SOME:
        possible = " or ".join(states)
        return [
            f"At that point {describer.object} could have been {possible}, but not the value that was read."
        ]
    by_then = (
        "at that point, considering only these elements,"
        if found.extent == Extent.ELEMENTS
        else "at that point"
    )
    only = ", ".join(states) + " ..." * (len(found.states) > STATES_MAX)
    one_of = "one of " if len(states) > 1 else ""
    sentence = (
        f"{by_then} {describer.object} could only have been {one_of}{only}, unless an operation in progress had "
        "changed it. No concurrent operation explains the result."
    )
    return [sentence]


def _contents_reason(
    it: Operation, around: Sequence[Operation], found: Smallest, describer: Describer
) -> Reason:
    """Explain an invalid read of a collection or string by what is missing from its result or unexpected in it."""
    lacks, why = _missed(it, around) if found.extent == Extent.SOME else _difference(it, found.states)
    if found.extent == Extent.SOME:
        if len(around) == 1:
            why.append("No order of the operations invoked so far produces that value.")
        later = (other for other in around if other.invoke.index > it.ended().index)
        why += [
            f"{describer.noun(other).capitalize()} began only after {describer.noun(it)} had completed."
            for other in later
        ]
    return Reason("incomplete read" if lacks else "no possible order", [*lacks, *why])


def _missed(it: Operation, around: Sequence[Operation]) -> tuple[list[str], list[str]]:
    """Return (sentences, []) on elements that the read ``it`` missed, though ``around`` had added or seen them."""
    before = [o for o in around if o.completed and o.ended().index < it.invoke.index]
    put = max((o.ended().index for o in before if o.invoke.f == "put"), default=-1)
    missed = [_lacks(it.ended().value, other) for other in before if other.invoke.index > put]
    return [
        f"The result is missing {brief(some)}, which was present before the read began."
        for some in missed
        if some
    ], []


def _lacks(got: Any, other: Operation) -> Any:
    """Return the elements (or text) that ``other`` added or saw, and that a later read's result ``got`` lacks."""
    there = other.ended().value
    if isinstance(there, str) and not isinstance(got, list):
        got = got or ""
        rest = there.removeprefix(got)
        return None if rest in got else rest
    had = {identity(one) for one in got or ()}
    elements = there if isinstance(there, list) and other.invoke.value is None else [other.invoke.value]
    return [one for one in elements if identity(one) not in had]


def _difference(it: Operation, states: Sequence[Any]) -> tuple[list[str], list[str]]:
    """Describe how the result of the read ``it`` differs from the collection's possible ``states``.

    Returns two lists of sentences. The first names elements that are in every state but were not read. The second
    names elements that were read but are in no state.
    """
    got = it.ended().value
    if not states or len(states) > STATES_MAX or not all(isinstance(value, list) for value in (got, *states)):
        return [], []
    there = [{identity(one) for one in state} for state in states]
    missed = set.intersection(*there) - {identity(one) for one in got}
    possible = set.union(*there)
    lacks = [one for one in states[0] if identity(one) in missed]
    beyond = [one for one in got if identity(one) not in possible]
    return (
        [f"The result is missing {brief(lacks)}, which must have been present."] if lacks else [],
        [f"The result contains {brief(beyond)}, which the other operations rule out."] if beyond else [],
    )
