"""Linearizability of sets.

Elements are independent, so each is checked separately (P-compositionality; Horn, Kroening, FORTE 2015). If an
element has at most one add and one remove, it must be observed as present between them and as absent otherwise. A
no-op add observes it as present, and a no-op remove as absent.

The check places the add as late and the remove as early as the "present" observations allow, which conflicts with the
fewest "absent" observations. It tests three cases: never added, added, and added then removed. Elements that were
added or removed repeatedly go to the general search.

A read of the whole set makes the elements interdependent. Such reads are supported only for grow-only sets with no
other kind of read. There, the reads are ordered by inclusion, which also orders the adds (see blocks.py).
"""

from __future__ import annotations

from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from checkers.columns import BOOL, LIST, NIL, Column, Int64
from checkers.linearizability.budget import Budget
from checkers.linearizability.datatypes import elements
from checkers.linearizability.datatypes.blocks import Staged, backwards
from checkers.linearizability.datatypes.timeline import Timeline, reject
from checkers.linearizability.engines import (
    DECLINED,
    INVALID,
    UNKNOWN,
    VALID,
    Decisions,
    Engine,
    Groups,
    Part,
    engine_named,
    undecided,
)
from checkers.linearizability.objects import CRASHED, Objects
from checkers.models import INCONSISTENT, Model, freeze
from checkers.models.values import SET

Flags = NDArray[np.bool_]

SHOWN_MAX = 10_000
"""how many elements of a set are shown"""


def decide(objects: Objects, _model: Model, budget: Budget) -> Decisions:
    decisions = undecided(objects.keys)
    timeline = Timeline(objects)
    reads = objects.named("read")
    whole = np.zeros(objects.keys, bool)
    whole[timeline.key[reads]] = True
    if whole.any():
        _check_grow_only(objects, timeline, decisions, np.flatnonzero(whole))
    single = np.flatnonzero(~whole)
    if len(single):
        part = objects.some(single)
        found = _by_element(part, budget)
        decisions.status[single] = found.status
        decisions.position[single] = found.position
        decisions.why.update({int(single[key]): why for key, why in found.why.items()})
    return decisions


# --- sets whose elements can be checked independently


class _Observations(NamedTuple):
    """A classification of set operations, as boolean masks.

    - ``inside``, ``outside``: the operation observed its element as present, or as absent.
    - ``adds``, ``removes``: it adds or removes its element.
    - ``odd``: it cannot be classified.
    """

    inside: Flags
    outside: Flags
    adds: Flags
    removes: Flags
    odd: Flags


def _observations(objects: Objects) -> _Observations:
    add, remove, contains = (objects.named(f) for f in ("add", "remove", "contains"))
    known = objects.end != CRASHED
    values = objects.history.value
    at = np.where(known, objects.end, objects.begin)
    kind, word = values.kind[at], values.word[at]
    # If the element is itself a boolean, a result of true or false is ambiguous: it may just echo the argument.
    odd = ~(add | remove | contains) | (values.kind[objects.begin] == BOOL)
    pairs = contains & known & (kind == LIST)
    if pairs.any():
        pool = objects.history.pool
        fine = pairs & (pool.word[np.where(pairs, word, 0)] == 2)
        last = np.where(fine, word + 2, 0)
        kind = np.where(fine, pool.kind[last], kind)
        word = np.where(fine, pool.word[last], word)
    says = known & (kind == BOOL)
    odd |= contains & known & ~says
    yes, no = says & (word == 1), says & (word == 0)
    return _Observations(
        inside=(contains & yes) | (remove & yes) | (add & no),
        outside=(contains & no) | (remove & no) | (add & yes),
        adds=add & ~no,
        removes=remove & ~no,
        odd=odd,
    )


def _by_element(objects: Objects, budget: Budget) -> Decisions:
    """Check sets that are never read as a whole, by checking each element independently."""
    observed = _observations(objects)
    decisions = undecided(objects.keys)
    decisions.status[:] = VALID
    timeline = Timeline(objects)
    invoked, size = objects.arguments.invoked, objects.arguments.size
    # The id includes the key, so that equal elements of different sets are checked separately.
    names, element = np.unique(timeline.key * size + invoked, return_inverse=True)
    count = len(names)
    key = names // size
    adds, removes = (
        np.bincount(element[flags], minlength=count) for flags in (observed.adds, observed.removes)
    )
    many = (adds > 1) | (removes > 1)
    many[element[observed.odd]] = True
    wrong = ~many & ~_possible(observed, timeline, element, key)
    ends = np.full(count, -1)
    happened = ~timeline.crashed
    np.maximum.at(ends, element[happened], timeline.end[happened])
    reject(decisions, timeline, ends[wrong])
    if many.any():
        _searched(objects, decisions, element, np.flatnonzero(many), key, budget)
    return decisions


def _possible(observed: _Observations, timeline: Timeline, element: Int64, key: Int64) -> Flags:
    """Return whether each element (one add and remove at most) is linearizable. ``key`` is indexed by element."""
    count = len(key)
    low, high = key * timeline.span - 1, (key + 1) * timeline.span
    begin, end = timeline.begin, timeline.end

    def least(values: Int64, flags: Flags) -> Int64:
        out = high.copy()
        np.minimum.at(out, element[flags], values[flags])
        return out

    def most(values: Int64, flags: Flags) -> Int64:
        out = low.copy()
        np.maximum.at(out, element[flags], values[flags])
        return out

    def some(flags: Flags) -> Flags:
        there: Flags = np.bincount(element[flags], minlength=count) > 0
        return there

    looks_in, looks_out = observed.inside & ~observed.removes, observed.outside & ~observed.adds
    added, removed = some(observed.adds), some(observed.removes)
    add_begin, add_end = least(begin, observed.adds), least(end, observed.adds)
    remove_begin, remove_end = least(begin, observed.removes), least(end, observed.removes)
    # Only acknowledged adds and removes must take effect; those with an unknown outcome are optional.
    must_add, must_remove = (
        some(observed.adds & ~timeline.crashed),
        some(observed.removes & ~timeline.crashed),
    )
    remove_says = some(observed.removes & observed.inside)
    in_last_begin = most(begin, looks_in)
    # case 1: the element was never in the set
    possible: Flags = (in_last_begin == low) & ~must_add & ~remove_says
    # case 2: the element was added and stayed in the set. A remove must then have an unknown outcome, or have been a
    # no-op before the add.
    latest_add = np.minimum(add_end, least(end, looks_in))
    unremoved = ~must_remove | (~remove_says & (remove_begin < latest_add))
    possible |= added & unremoved & (np.maximum(add_begin, most(begin, looks_out)) < latest_add)
    # case 3: the element was added and later removed
    earliest_remove = np.maximum(remove_begin, in_last_begin)
    order = added & removed & (add_begin < latest_add) & (earliest_remove < remove_end)
    order &= add_begin < remove_end
    # The element is certainly present from the latest possible add to the earliest possible remove, so no read within
    # that interval may report it absent. The interval may be empty.
    shut = looks_out & (begin >= latest_add[element]) & (end <= earliest_remove[element])
    possible |= order & ~some(shut)
    return possible


def _membership(state: bool, f: str, invoked: Any, completed: Any, known: bool) -> Any:
    """Step the model of a single element. Its state is whether the element is in the set."""
    after = SET.step(frozenset((invoked,)) if state else frozenset(), f, invoked, completed, known)
    return after if after is INCONSISTENT else bool(after)


ELEMENT = Model("an element of a set", False, _membership, reads=SET.reads)


def _searched(
    objects: Objects, decisions: Decisions, element: Int64, chosen: Int64, key: Int64, budget: Budget
) -> None:
    """Check each element in ``chosen`` as its own object with the general search, and update ``decisions``."""
    order = np.argsort(element, kind="stable")
    sizes = np.bincount(element, minlength=len(key))
    by_element = objects.among(order)
    by_element.start = np.concatenate(([0], np.cumsum(sizes)))
    by_element.model = ELEMENT
    found = engine_named("table").decide(by_element.some(chosen), ELEMENT, budget)
    for at in np.flatnonzero(found.status != VALID).tolist():
        of, status, position = int(key[chosen[at]]), int(found.status[at]), int(found.position[at])
        if status == INVALID:
            if decisions.status[of] == INVALID:
                position = min(position, int(decisions.position[of]))
            decisions.status[of], decisions.position[of] = INVALID, position
        elif decisions.status[of] == VALID:
            decisions.status[of], decisions.position[of] = UNKNOWN, position
            decisions.why[of] = found.why.get(at, "")


# --- grow-only sets that are read as a whole


class _Shown(NamedTuple):
    """The adds and full reads of grow-only sets, as arrays.

    Operation ``add[i]`` added the element ``added[i]``, and operation ``read[reader[j]]`` returned the element
    ``shown[j]``. Element ids are distinct across keys.
    """

    add: Int64
    added: Int64
    read: Int64
    reader: Int64
    shown: Int64


def _check_grow_only(objects: Objects, timeline: Timeline, decisions: Decisions, keys: Int64) -> None:
    """Check the ``keys`` whose set is read whole, and update ``decisions``. Supports only grow-only sets."""
    observed = _contents(objects, timeline, _supported(objects, timeline, decisions, keys))
    key_of_add, key_of_read = timeline.key[observed.add], timeline.key[observed.read]
    sizes = np.bincount(observed.reader, minlength=len(observed.read))
    most = int(sizes.max(initial=0)) + 1
    # The set only grows, so the smallest read that contains an element is the first read after its add.
    by_name = np.argsort(observed.added)
    place = np.searchsorted(observed.added[by_name], observed.shown)
    there = by_name[np.minimum(place, len(by_name) - 1)] if len(by_name) else place
    known = observed.added[there] == observed.shown if len(by_name) else np.zeros(len(place), bool)
    smallest = np.full(len(observed.add), most)
    np.minimum.at(smallest, there[known], sizes[observed.reader[known]])
    reject(decisions, timeline, timeline.end[observed.read[np.unique(observed.reader[~known])]])
    # Each read must be a superset of all smaller reads. Equivalently, for a read of size n, all reads of size n or
    # less together contain at most n distinct elements.
    level = np.sort(key_of_add * (most + 1) + smallest)
    upto = np.searchsorted(level, key_of_read * (most + 1) + sizes, side="right")
    torn = upto - np.searchsorted(level, key_of_read * (most + 1)) != sizes
    last = np.full(objects.keys, -1)
    np.maximum.at(last, key_of_read, timeline.end[observed.read])
    reject(decisions, timeline, last[np.unique(key_of_read[torn])])
    valid = decisions.status == VALID
    chained = valid[key_of_read]
    placed = valid[key_of_add] & (~timeline.crashed[observed.add] | (smallest < most))
    number = np.concatenate((observed.add[placed], observed.read[chained]))
    staged = Staged(
        timeline.begin[number],
        timeline.end[number],
        timeline.key[number],
        np.concatenate((2 * smallest[placed], 2 * sizes[chained] + 1)),
    )
    np.maximum.at(last, timeline.key[~timeline.crashed], timeline.end[~timeline.crashed])
    reject(decisions, timeline, last[np.unique(timeline.keys_of(backwards(staged)))])


def _supported(objects: Objects, timeline: Timeline, decisions: Decisions, keys: Int64) -> Flags:
    """Select the sets that the grow-only check can handle, and return a mask of their operations.

    A set qualifies if it has only adds of unique elements and reads of the whole set. Each of ``keys`` is marked in
    ``decisions``: provisionally VALID if it qualifies, and DECLINED otherwise.
    """
    decisions.status[keys] = VALID

    def decline(numbers: Int64, why: str) -> None:
        for key in np.unique(timeline.key[numbers]).tolist():
            if decisions.status[key] == VALID:
                decisions.status[key] = DECLINED
                decisions.why[key] = why

    kinds = objects.history.value.kind
    adds, reads = objects.named("add"), objects.named("read")
    answer = kinds[np.where(timeline.crashed, objects.begin, objects.end)]
    odd = ~(adds | reads) | (adds & ~timeline.crashed & (answer == BOOL))
    odd |= reads & ~timeline.crashed & (answer != LIST) & (answer != NIL)
    decline(
        np.flatnonzero(odd), "the history mixes reads of the whole set with operations other than plain adds"
    )
    add = np.flatnonzero(adds)
    codes, firsts = objects.history.codes(objects.history.value, objects.begin[add])
    element = timeline.key[add] * (len(firsts) + 1) + codes
    order = np.argsort(element)
    again = element[order][1:] == element[order][:-1]
    decline(add[order[1:][again]], "it does not support whole-set reads if an element was added twice")
    fitting: Flags = (decisions.status == VALID)[timeline.key]
    return fitting


def _contents(objects: Objects, timeline: Timeline, fitting: Flags) -> _Shown:
    add = np.flatnonzero(objects.named("add") & fitting)
    read = np.flatnonzero(objects.named("read") & fitting & ~timeline.crashed)
    reader, column = _shown(objects, add, read)
    codes, firsts = objects.history.codes(column)
    names = np.concatenate((timeline.key[add], timeline.key[read[reader]])) * (len(firsts) + 1) + codes
    shown = names[len(add) :]
    if len(reader):
        reader, shown = np.unique(np.stack((reader, shown)), axis=1)
    return _Shown(add, names[: len(add)], read, reader, shown)


def _groups(objects: Objects, position: int) -> Groups:
    """Group a set's operations by element, for minimizing a counterexample.

    If the set is read as a whole, each operation is its own group. An add that the minimizer drops is then treated as
    possibly having happened at any time, since a remaining read may contain its element.
    """
    reads = objects.named("read")
    if not reads.any():
        return elements.groups(objects, position)
    add, read = np.flatnonzero(~reads), np.flatnonzero(reads & (objects.end <= position))
    _, column = _shown(objects, add, read[objects.end[read] == position])
    codes, _ = objects.history.codes(column)
    there = np.isin(codes[: len(add)], codes[len(add) :])
    # Two kinds of add are the likeliest cause of an illegal read, so they sort first: earlier adds that the read
    # missed, and later adds that it saw.
    plain = there != (objects.begin[add] > position)

    def part(some: Int64) -> Part:
        sure = np.zeros(len(reads), bool)
        sure[some] = True
        numbers = np.flatnonzero(sure | ~reads)
        left, sure = objects.among(numbers), sure[numbers]
        left.end = np.where(sure & (left.end <= position), left.end, CRASHED)
        left.since = np.where(sure, left.begin, 0)
        return Part(left, numbers[sure])

    return Groups(np.concatenate((add[np.lexsort((-add, plain))], read[::-1])), part)


def _possible_states(objects: Objects, position: int) -> list[Any] | None:
    """Return an example of what the set may have contained just before history index ``position``, for the report.

    The example holds the elements of all completed adds and of the largest completed read, and is returned as a
    one-item list. Returns [] if it is too large to show, and None if the set is never read as a whole.
    """
    if not objects.named("read").any():
        return None
    before = objects.end < position
    add, read = (np.flatnonzero(objects.named(f) & before) for f in ("add", "read"))
    reader, column = _shown(objects, add, read)
    codes, firsts = objects.history.codes(column)
    sizes = np.bincount(reader, minlength=1)
    known = np.unique(np.concatenate((codes[: len(add)], codes[len(add) :][reader == np.argmax(sizes)])))
    if len(known) > SHOWN_MAX:
        return []
    kind, word = column
    return [frozenset(freeze(objects.history.decode(kind[at], word[at])) for at in firsts[known])]


def _shown(objects: Objects, add: Int64, read: Int64) -> tuple[Int64, Column]:
    """Collect the elements that were added to a set or read from it. ``add`` and ``read`` hold operation indexes.

    Returns (reader, values). ``values`` holds the added elements, followed by the elements of every read. ``reader``
    maps each element that was read to its read's index in ``read``.
    """
    values, pool = objects.history.value, objects.history.pool
    word = values.word[objects.end[read]]
    listed = values.kind[objects.end[read]] == LIST
    sizes = np.where(listed, pool.word[np.where(listed, word, 0)] if len(pool.word) else 0, 0)
    reader = np.repeat(np.arange(len(read)), sizes)
    entry = word[reader] + 1 + np.arange(len(reader)) - np.repeat(np.cumsum(sizes) - sizes, sizes)
    return reader, Column(
        np.concatenate((values.kind[objects.begin[add]], pool.kind[entry])),
        np.concatenate((values.word[objects.begin[add]], pool.word[entry])),
    )


ENGINE = Engine("set", decide, _groups, _possible_states)
