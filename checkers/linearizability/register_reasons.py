"""Explanations of register violations: why an observed value was impossible, and what may have caused it."""

from __future__ import annotations

import re
from typing import NamedTuple

import numpy as np

from checkers.columns import INT, STR
from checkers.formatting import how_often, perhaps_initial
from checkers.linearizability.descriptions import Describer, Operation, decode_operation, failures, value
from checkers.linearizability.objects import CRASHED, NONE, Objects
from checkers.linearizability.smallest import Smallest
from checkers.models import thaw
from checkers.models.model import REGISTERS


class Reason(NamedTuple):
    """An explanation: ``why`` proves the violation, ``hints`` suggest its cause, and both mention ``operations``."""

    kind: str
    why: list[str]
    hints: list[str] = []  # noqa: RUF012 (never changed)
    operations: list[Operation] = []  # noqa: RUF012


def register_reason(objects: Objects, found: Smallest, wrong: int, describer: Describer) -> Reason:
    """Explain why the operation with index ``wrong`` cannot have observed the value that it did."""
    need, put, end = objects.effects.need, objects.effects.put, objects.end
    code = need.item(wrong)
    if code == NONE:
        return Reason("no possible order", [])
    shown = value(thaw(objects.effects.value(code)))
    begun = int(np.searchsorted(objects.begin, found.position))
    writers = int(((put == code) & (need != code))[:begun].sum())
    is_initial = code == objects.effects.initial
    if not writers and not is_initial:
        return _never_written(objects, wrong, shown, describer)
    last = _after(objects, found, wrong)
    why = []
    if last != NONE:
        other = describer.noun(decode_operation(objects, last))
        did = "should have overwritten it" if put[last] != NONE else "had already observed a different value"
        if writers + is_initial > 1:
            why = [f"{shown} was written {how_often(writers)}, but never after {other}."]
        else:
            origin = "present only as the initial value" if is_initial else "written only once"
            why = [f"{shown} was {origin}, and {other} {did}."]
    elif any(NONE not in (need[n], put[n]) for n in found.numbers):
        why = ["A compare-and-set is atomic: no write can come between its comparison and its update."]
    if put[wrong] in (NONE, code):
        return _stale(objects, wrong, last, why, shown)
    rivals = [n for n in found.numbers if need[n] == code != put[n] != NONE and end[n] != CRASHED]
    if len(rivals) > 1 and writers + is_initial == 1:
        doubt = "" if is_initial else f", or the write of {shown} took effect twice"
        hint = f"Since both compare-and-sets succeeded, one of them was not compared with the other's result{doubt}."
        return Reason("two compare-and-sets of one value", why, [hint])
    return Reason("compare-and-set that cannot have succeeded", why)


def _after(objects: Objects, found: Smallest, wrong: int) -> int:
    """Find an operation that proves that operation ``wrong`` read an already overwritten value.

    Candidates wrote or read a newer value, and completed before ``wrong`` began. Returns the index of the last one to
    complete, or NONE.
    """
    need, put, begin, end = objects.effects.need, objects.effects.put, objects.begin, objects.end
    code, initial = need[wrong], objects.effects.initial
    same = [int(end[n]) for n in found.numbers if code in (need[n], put[n]) and n != wrong]
    shown = -1 if code == initial else min(same, default=CRASHED)

    def came_after(n: int) -> bool:
        other = put[n] if put[n] != NONE else need[n]
        if other in (code, NONE):
            return False
        since = int(begin[n])
        # If ``other`` was written only once, all operations on it concern the same version. Any one of them can then
        # prove that version newer, so use the one that began last.
        if (put == other).sum() + (other == initial) == 1:
            alike = (m for m in found.numbers if other in (need[m], put[m]) and code not in (need[m], put[m]))
            since = max((int(begin[m]) for m in alike), default=since)
        return bool(need[n] == code) or shown < since

    before = [n for n in found.numbers if end[n] < begin[wrong] and came_after(n)]
    return max(before, key=lambda n: int(end[n]), default=NONE)


def _stale(objects: Objects, wrong: int, last: int, why: list[str], old: str) -> Reason:
    """Use the other reads to classify the read of an overwritten value: stale read, lost write or resurrection."""
    if last == NONE:
        return Reason("no possible order", why)
    need, put, begin, end = objects.effects.need, objects.effects.put, objects.begin, objects.end
    code, new = need[wrong], put[last] if put[last] != NONE else need[last]
    seen = np.where(end == CRASHED, NONE, need)
    after = int(np.searchsorted(begin, end[last]))
    again = np.flatnonzero(put[after:] == code)
    # Stop at the next write of the old value, after which reading it is legitimate.
    until = after + int(again[0]) if len(again) else len(seen)
    since, changed = seen[after:until], put[after:until]
    back = np.flatnonzero(since == code)
    if not len(back):
        return Reason("no possible order", why)
    span = since[back[0] : back[-1]]
    agreed = bool(((span == code) | (span == NONE)).all())
    nodes = objects.history.node[begin[after:until][back]]
    strong = bool((changed[back] != NONE).any()) or (agreed and bool((nodes != nodes[0]).any()))
    replaced = value(thaw(objects.effects.value(int(new))))
    if (seen == new).any():
        if strong and not (put[:until] == code).any():
            hint = f"Other operations also saw {old} reappear, as if the write of {replaced} was undone."
            return Reason("resurrected initial value", why, [hint])
        if strong:
            hint = (
                f"Other operations also saw {old} reappear. Either the write of {old} took effect twice, or "
                f"the write of {replaced} was undone."
            )
            return Reason("resurrected value (a write took effect twice)", why, [hint])
    elif strong or (agreed and not ((changed != NONE) & (changed != new) & (changed != code)).any()):
        return Reason(
            "lost write",
            why,
            [
                f"No operation ever observed {replaced}, so the history does not show whether any node kept it."
            ],
        )
    return Reason("stale read", why, [f"So {old} was stale when it was returned."])


def _never_written(objects: Objects, wrong: int, shown: str, describer: Describer) -> Reason:
    """Explain why no operation can have produced the value that the operation ``wrong`` found."""
    code = objects.effects.need.item(wrong)
    raw = thaw(objects.effects.value(code))
    initial = perhaps_initial(raw).strip() if objects.model.name in REGISTERS else ""
    it = decode_operation(objects, wrong)
    for other in failures(objects, wrong):
        describer = Describer(objects.key(0), [it, other])
        why = (
            f"The only operation so far that could have written {shown} is {describer.noun(other)}, invoked "
            f"at {describer.began(other)} (op {other.invoke.index}). It definitely failed, so it should have "
            "had no effect."
        )
        return Reason("failed write took effect", [why], operations=[other])
    hints = [hint for hint in (_of_another_type(objects, raw) or initial,) if hint]
    writes = (objects.effects.put == code) & (objects.effects.need != code)
    for number in np.flatnonzero(writes)[:1].tolist():
        later = decode_operation(objects, number)
        describer = Describer(objects.key(0), [it, later])
        why = (
            f"The first attempt to write {shown} was {describer.noun(later)} (op {later.invoke.index}), which "
            f"began at {describer.began(later)}, after {describer.noun(it)} had ended at {describer.ended(it)}."
        )
        return Reason("value read before it was written", [why], [initial] if initial else [], [later])
    why = f"No operation had tried to write {shown} to {describer.object} by then, and it is not the initial value."
    kind = "compare-and-set that cannot have succeeded" if it.invoke.f == "cas" else "value never written"
    return Reason(kind, [why], hints)


def _of_another_type(objects: Objects, raw: object) -> str:
    """Return a hint if ``raw`` was written with a different type, such as "1" instead of 1; otherwise ""."""
    history, effects = objects.history, objects.effects
    if type(raw) is int and str(raw) in history.strings:
        kind, word, other = STR, history.strings.index(str(raw)), f'string "{raw}"'
    elif type(raw) is str and re.fullmatch(r"0|-?[1-9]\d{0,17}", raw):
        kind, word, other = INT, int(raw), f"number {raw}"
    elif type(raw) is float and raw.is_integer() and abs(raw) < 1 << 53:
        kind, word, other = INT, int(raw), f"integer {int(raw)}"
    else:
        return ""
    writes = objects.begin[effects.put != NONE]
    same = (history.value.kind[writes] == kind) & (history.value.word[writes] == word)
    return f"The {other} was written, but that is a different value." if bool(same.any()) else ""
