"""Linearizability of queues, stacks and priority queues whose elements are unique.

An element is *certainly present* from the end of its insertion (``put`` in the code) to the start of its removal
(``take``), or forever if it is never removed. A history is linearizable if and only if:

1. Every removed element was inserted, is removed only once, and is not removed before its insertion starts.
2. Every removal that returns "empty" includes an instant at which no element is certainly present.
3. The removals respect the container's order, if it has one: FIFO, LIFO or smallest first.

The function that checks a condition also gives its justification. ``_with_crashed_takes`` handles removals whose
outcome is unknown.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

import numpy as np
from numpy.typing import NDArray

from checkers.columns import INT, NIL, Int64
from checkers.kernels import lifo, smallest, view
from checkers.linearizability.budget import Budget
from checkers.linearizability.datatypes.elements import groups
from checkers.linearizability.datatypes.leftovers import Returned, priority_deadlines, stack_deadlines
from checkers.linearizability.datatypes.timeline import Timeline, reject
from checkers.linearizability.engines import DECLINED, INVALID, VALID, Decisions, Engine, undecided
from checkers.linearizability.objects import CRASHED, NONE, Objects
from checkers.models import Model, ModelError, thaw

Flags = NDArray[np.bool_]


@dataclass(frozen=True, slots=True)
class Elements:
    """The history of queues or stacks, as arrays of time intervals (``Timeline`` positions).

    Element i was inserted between ``put_begin[i]`` and ``put_end[i]``, and removed between ``take_begin[i]`` and
    ``take_end[i]``. ``empty_begin`` and ``empty_end`` are the intervals of the removals that returned "empty".
    """

    timeline: Timeline
    key: Int64
    rank: Int64
    """the sort key of each element of a priority queue; other containers ignore it"""
    put_begin: Int64
    put_end: Int64
    take_begin: Int64
    """LATE if nobody took the element"""
    take_end: Int64
    """NEVER if no take is known to have returned the element"""
    empty_begin: Int64
    empty_end: Int64

    def of(self, keys: Flags) -> Elements:
        """Return only the entries whose key is selected by the mask ``keys``."""
        chosen = keys[self.key]
        empty = keys[self.timeline.keys_of(self.empty_begin)]
        return replace(
            self,
            key=self.key[chosen],
            rank=self.rank[chosen],
            put_begin=self.put_begin[chosen],
            put_end=self.put_end[chosen],
            take_begin=self.take_begin[chosen],
            take_end=self.take_end[chosen],
            empty_begin=self.empty_begin[empty],
            empty_end=self.empty_end[empty],
        )

    def taken(self) -> Flags:
        """Return a mask of the elements that some dequeue or pop returned."""
        return self.take_end - self.key * self.timeline.span < self.timeline.late

    def held(self) -> tuple[Int64, Int64]:
        """Return the intervals during which the container was certainly non-empty, as (starts, ends).

        Each runs from the end of an element's insertion to the start of its removal. The starts are sorted, and
        ``ends[i]`` is the latest end among intervals 0 to i.
        """
        inside = self.put_end < self.take_begin
        order = np.argsort(self.put_end[inside])
        return self.put_end[inside][order], np.maximum.accumulate(self.take_begin[inside][order])


Violations = Callable[[Elements], Int64]
"""returns for each violation a completion by which its key is impossible, as a position of ``Timeline``"""


def empty_when_it_was_not(elements: Elements) -> Int64:
    """Return the completion times of the removals that wrongly returned "empty".

    An element is certainly present from the end of its insertion to the start of its removal. "Empty" is legal if, at
    some instant during the call, no element is certainly present. Each element's insertion and removal can then be
    placed on the same side of that instant.
    """
    starts, until = elements.held()
    if not len(starts) or not len(elements.empty_begin):
        return np.zeros(0, np.int64)
    opens = np.concatenate(([True], starts[1:] > until[:-1]))
    first = starts[opens]
    last = until[np.concatenate((opens[1:], [True]))]
    at = np.searchsorted(first, elements.empty_begin) - 1
    bad = (at >= 0) & (last[np.maximum(at, 0)] > elements.empty_end)
    return elements.empty_end[bad]


def out_of_order(elements: Elements) -> Int64:
    """Return the completion times of the dequeues that violate FIFO order.

    A violation is a pair of elements where v was enqueued strictly before w, but w was dequeued strictly before v.
    Checking pairs is enough: in interval orders, any longer cycle of constraints contains such a pair. See Henzinger,
    Sezgin and Vafeiadis, CONCUR 2013 ("VOrd"), and Abdulla et al., PLDI 2025, for the O(n log n) bound.
    """
    order = np.argsort(elements.put_end)
    latest = np.maximum.accumulate(elements.take_begin[order]) if len(order) else elements.take_begin
    earlier = np.searchsorted(elements.put_end[order], elements.put_begin)
    has = np.flatnonzero(earlier)
    has = has[latest[earlier[has] - 1] > elements.take_end[has]]
    return elements.take_end[has]


def _queue(elements: Elements) -> Int64:
    return np.concatenate((empty_when_it_was_not(elements), out_of_order(elements)))


def _stack(elements: Elements) -> Int64:
    return np.concatenate((empty_when_it_was_not(elements), lifo_violations(elements)))


def lifo_violations(elements: Elements) -> Int64:
    """Find violations of stack order, and return the time at which each one ends.

    An element is certainly on the stack from the end of its push to the start of its pop. In any group of elements
    connected by overlaps of these intervals, one element must be at the bottom: pushed first and popped last. A group
    with no such candidate is a violation (Lee and Mathur, arXiv 2410.04581).

    An element whose push and pop overlap is ignored, because both can take effect at the same instant.
    """
    inside = np.flatnonzero(elements.put_end < elements.take_begin)
    n = len(inside)
    if not n:
        return np.zeros(0, np.int64)
    put_begin, put_end = elements.put_begin[inside], elements.put_end[inside]
    take_begin, take_end = elements.take_begin[inside], elements.take_end[inside]
    events = np.concatenate((put_end, take_begin))
    order = np.argsort(events, kind="stable")
    rank = np.empty(2 * n, np.int64)
    rank[order] = np.arange(2 * n)
    size = 1 << (2 * n - 1).bit_length()
    found = np.zeros(n, np.int64)
    count = lifo.tangles(
        view(put_begin),
        view(take_end),
        view(events[order]),
        view(order),
        view(rank),
        view(np.zeros(2 * size, np.int64)),
        view(np.zeros(2 * size, np.int64)),
        view(np.zeros(2 * size, np.int64)),
        view(np.zeros(2 * size, np.int64)),
        view(np.zeros(n, np.int8)),
        view(np.zeros(2 * n + 4, np.int64)),
        view(np.zeros(n + 1, np.int64)),
        view(found),
    )
    ordered: Int64 = events[order]
    return ordered[found[:count]]


def _smallest(elements: Elements) -> Int64:
    """Return the completion times of a priority queue's illegal dequeues.

    An element is certainly present from the end of its enqueue to the start of its dequeue. A dequeue must include an
    instant at which no smaller element is certainly present (Lee and Mathur, arXiv 2410.04581).

    This is also sufficient. Linearize each enqueue as late as possible, and each dequeue at its first such instant.
    An instant that qualifies for one element also qualifies for all smaller ones, so none of them is still queued.
    """
    n, e = len(elements.key), len(elements.empty_begin)
    if not n:
        return np.zeros(0, np.int64)
    points = np.concatenate((elements.put_end, elements.take_begin))
    free_from = np.maximum(elements.put_begin, elements.take_begin)
    points.sort()
    order = np.lexsort((elements.rank, elements.key))

    def gap(at: Int64) -> Int64:
        place: Int64 = np.searchsorted(points, at, side="right")
        return place

    ok = elements.taken()[order]
    bad = np.zeros(n + e, np.int8)
    smallest.blocked(
        view(np.concatenate((gap(free_from)[order], gap(elements.empty_begin)))),
        view(np.concatenate((np.where(ok, gap(elements.take_end)[order], -1), gap(elements.empty_end)))),
        view(gap(elements.put_end)[order]),
        view(gap(elements.take_begin)[order]),
        view(np.arange(2 * n + 2)),
        view(bad),
    )
    ends = np.concatenate((elements.take_end[order], elements.empty_end))
    return ends[np.flatnonzero(bad)]


def _match_elements(objects: Objects, kind: str) -> tuple[Decisions, Elements, Flags, Int64]:
    """Pair each removal from a queue or stack with the insertion of the same element.

    A key is invalid if an element is removed twice, or without having been inserted. An insertion with an unknown
    outcome is dropped unless its element was removed; dropping an element cannot create a violation.

    Returns (verdicts so far, paired elements, mask of the keys still to check, invocation times of the removals with
    an unknown outcome).
    """
    timeline = Timeline(objects)
    decisions = undecided(objects.keys)
    decisions.status[:] = VALID
    arguments = objects.arguments
    put, take = _PUT_TAKE[kind]
    puts = objects.named(put)
    takes = objects.named(take)
    _refuse_nil(objects, np.flatnonzero(puts), put)
    keys = objects.keys
    left = np.ones(keys, bool)

    def decline(numbers: Int64, why: str) -> None:
        for key in np.unique(timeline.key[numbers]).tolist():
            if left[key]:
                left[key] = False
                decisions.status[key] = DECLINED
                decisions.why[key] = why

    decline(np.flatnonzero(~puts & ~takes), f"it supports only `{put}` and `{take}`")
    crashed_takes = timeline.begin[takes & timeline.crashed]
    answered = np.flatnonzero(takes & ~timeline.crashed)
    nothing = objects.history.value.kind[objects.end[answered]] == NIL
    empties, took = answered[nothing], answered[~nothing]
    put_numbers = np.flatnonzero(puts)
    # The id includes the key, so that equal elements in different containers do not match.
    put_id = timeline.key[put_numbers] * arguments.size + arguments.invoked[put_numbers]
    order = np.argsort(put_id, kind="stable")
    put_numbers, put_id = put_numbers[order], put_id[order]
    decline(put_numbers[1:][put_id[1:] == put_id[:-1]], "an element was inserted twice")
    took_id = timeline.key[took] * arguments.size + arguments.completed[took]
    take_of, wrong = _matched(timeline, put_numbers, put_id, took, took_id)
    wrong = wrong[left[timeline.key[wrong]]]
    reject(decisions, timeline, timeline.end[wrong])
    left &= decisions.status == VALID
    kept = (take_of >= 0) | ~timeline.crashed[put_numbers]
    put_numbers, take_of = put_numbers[kept], take_of[kept]
    key = timeline.key[put_numbers]
    origin = key * timeline.span
    codes = arguments.invoked[put_numbers]
    elements = Elements(
        timeline,
        key,
        _ranks(objects)[codes] if kind == "priority-queue" else codes,
        timeline.begin[put_numbers],
        timeline.end[put_numbers],
        np.where(take_of >= 0, timeline.begin[take_of], origin + timeline.late),
        np.where(take_of >= 0, timeline.end[take_of], origin + timeline.late + 1),
        timeline.begin[empties],
        timeline.end[empties],
    )
    return decisions, elements, left, np.sort(crashed_takes)


def _matched(
    timeline: Timeline, puts: Int64, put_id: Int64, takes: Int64, take_id: Int64
) -> tuple[Int64, Int64]:
    """Match insertions (``puts``) with removals (``takes``) by element id. ``put_id`` must be sorted and unique.

    Returns the removal for each insertion (or NONE), and the invalid removals: those whose element was already
    removed, never inserted, or inserted only after they ended.
    """
    order = np.lexsort((timeline.end[takes], take_id))
    takes, take_id = takes[order], take_id[order]
    again = np.concatenate(([False], take_id[1:] == take_id[:-1])) if len(takes) else np.zeros(0, bool)
    place = np.minimum(np.searchsorted(put_id, take_id), max(len(put_id) - 1, 0))
    known = (put_id[place] == take_id) if len(put_id) else np.zeros(len(takes), bool)
    early = np.zeros(len(takes), bool)
    early[known] = timeline.end[takes[known]] < timeline.begin[puts[place[known]]]
    take_of = np.full(len(puts), NONE)
    fine = known & ~again
    take_of[place[fine]] = takes[fine]
    return take_of, takes[again | ~known | early]


def _refuse_nil(objects: Objects, puts: Int64, put: str) -> None:
    nil = puts[objects.history.value.kind[objects.begin[puts]] == NIL]
    if len(nil):
        index = int(objects.history.index[objects.begin[nil[0]]])
        raise ModelError(f"op {index}: cannot {put} nil")


_PUT_TAKE = {
    "queue": ("enqueue", "dequeue"),
    "unordered-queue": ("enqueue", "dequeue"),
    "stack": ("push", "pop"),
    "priority-queue": ("enqueue", "dequeue"),
}


def _ranks(objects: Objects) -> Int64:
    """Return a sort key for the id of each enqueued value. Raises ModelError if the values are not comparable."""
    arguments = objects.arguments
    rank = np.zeros(arguments.size, np.int64)
    values = objects.history.value
    puts = np.flatnonzero(objects.named("enqueue"))
    if (values.kind[objects.begin[puts]] == INT).all():
        rank[arguments.invoked[puts]] = values.word[objects.begin[puts]]
        return rank
    codes = np.unique(arguments.invoked[puts]).tolist()
    ordered: list[tuple[Any, int]] = [(arguments.value(code), code) for code in codes]
    try:
        ordered.sort(key=lambda pair: pair[0])
    except TypeError:
        seen: dict[type, Any] = {}
        for value, _ in ordered:
            seen.setdefault(type(value), thaw(value))
        examples = " and ".join(repr(value) for value in list(seen.values())[:2])
        raise ModelError(
            f"priority queue elements must be numbers, strings or lists, all of the same type; got {examples}"
        ) from None
    for place, (_, code) in enumerate(ordered):
        rank[code] = place
    return rank


def _decide(kind: str, objects: Objects, _model: Model, _budget: Budget) -> Decisions:
    decisions, elements, left, crashed = _match_elements(objects, kind)
    violations = _VIOLATIONS[kind]
    some = elements if left.all() else elements.of(left)
    reject(decisions, elements.timeline, violations(some))
    if len(crashed):
        _with_crashed_takes(
            kind, decisions, elements, left & (decisions.status == INVALID), crashed, violations
        )
    if (decisions.status == INVALID).any():
        _await_takes(objects, kind, decisions)
    return decisions


def _await_takes(objects: Objects, kind: str, decisions: Decisions) -> None:
    """Delay the reported position of each violation until all dequeues or pops that were in flight have completed.

    A removal that is still in flight could have taken any element, so the violation is not yet certain. If a removal
    never completes, the position of the key's last completion is reported.
    """
    key = np.repeat(np.arange(objects.keys), np.diff(objects.start))
    last = np.full(objects.keys, -1)
    ended = objects.end != CRASHED
    np.maximum.at(last, key[ended], objects.end[ended])
    take = _PUT_TAKE[kind][1]
    at = decisions.position[key]
    waiting = (objects.begin < at) & (at < objects.end)
    waiting &= objects.named(take)
    np.maximum.at(decisions.position, key[waiting], np.minimum(objects.end, last[key])[waiting])


_VIOLATIONS: dict[str, Violations] = {
    "queue": _queue,
    "unordered-queue": empty_when_it_was_not,
    "stack": _stack,
    "priority-queue": _smallest,
}


def _with_crashed_takes(
    kind: str, decisions: Decisions, elements: Elements, keys: Flags, crashed: Int64, violations: Violations
) -> None:
    """Re-check the invalid ``keys``, now allowing for the removals whose outcome is unknown, and update
    ``decisions``.

    ``crashed`` holds the invocation times of these removals. Each may have removed one *leftover* element, meaning
    one that no successful removal returned.

    1. Let the earliest of these removals remove all leftovers at once. If a violation remains, the key is invalid.
    2. Give each removal one leftover, earliest deadline first. If no violation remains, the key is valid.
    3. Otherwise, leave the key to the general search. The exception is a FIFO queue that never returned "empty": its
       deadlines are independent, so step 2 is optimal (Hall's theorem) and the key is invalid.
    """
    timeline = elements.timeline
    by_key = timeline.keys_of(crashed)
    keys = keys & (np.bincount(by_key, minlength=len(keys)) > 0)
    if not keys.any():
        return
    some = elements.of(keys)
    untaken = ~some.taken()
    first = np.searchsorted(by_key, some.key)
    earliest = crashed[np.minimum(first, len(crashed) - 1)]
    generous = replace(some, take_begin=np.where(untaken, earliest, some.take_begin))
    decisions.status[keys] = VALID
    decisions.position[keys] = -1
    reject(decisions, timeline, violations(generous))
    keys = keys & (decisions.status == VALID)
    if not keys.any():
        return
    some = some.of(keys)
    dealt = _assign_to_crashed(kind, some, crashed[keys[by_key]])
    impossible = undecided(len(keys))
    reject(impossible, timeline, violations(dealt))
    with_empties = np.zeros(len(keys), bool)
    with_empties[timeline.keys_of(some.empty_begin)] = True
    for key in np.flatnonzero((impossible.status == INVALID) & keys).tolist():
        if kind == "queue" and not with_empties[key]:
            decisions.status[key], decisions.position[key] = INVALID, impossible.position[key]
        else:
            decisions.status[key] = DECLINED
            decisions.why[key] = (
                "the result depends on which elements were removed by indeterminate operations"
            )


def _assign_to_crashed(kind: str, elements: Elements, crashed: Int64) -> Elements:
    """Guess which element each removal with an unknown outcome removed, and return ``elements`` with these guesses.

    ``crashed`` holds the invocation times of these removals. The candidates are the elements that no operation
    returned; the one that must be gone soonest goes to the earliest removal.
    """
    timeline = elements.timeline
    untaken = np.flatnonzero(~elements.taken())
    deadline = _deadlines(kind, elements, untaken)
    order = np.lexsort((deadline, elements.key[untaken]))
    untaken = untaken[order]
    key = elements.key[untaken]
    by_key = timeline.keys_of(crashed)
    nth = np.arange(len(untaken)) - np.searchsorted(key, key)
    place = np.searchsorted(by_key, key) + nth
    served = place < np.searchsorted(by_key, key, side="right")
    begin = elements.take_begin.copy()
    begin[untaken[served]] = crashed[place[served]]
    return replace(elements, take_begin=begin)


def _deadlines(kind: str, elements: Elements, untaken: Int64) -> Int64:
    """Estimate the time by which each element in ``untaken`` must have left the container.

    No removal returned these elements, but other results can imply that they were gone, such as a later dequeue that
    returned "empty".
    """
    never = (elements.key[untaken] + 1) * elements.timeline.span
    gone = elements.put_end[untaken]
    deadline = _next_least(elements.empty_begin, elements.empty_end, gone, never)
    if kind == "queue":
        return np.minimum(deadline, _next_least(elements.put_begin, elements.take_end, gone, never))
    if kind == "unordered-queue":
        return deadline
    taken = elements.taken()
    returned = Returned(
        elements.put_begin[taken],
        elements.put_end[taken],
        elements.take_begin[taken],
        elements.take_end[taken],
    )
    if kind == "stack":
        return np.minimum(deadline, stack_deadlines(returned, elements.put_begin[untaken], gone))
    return np.minimum(
        deadline, priority_deadlines(returned, elements.rank[taken], gone, elements.rank[untaken])
    )


def _next_least(begin: Int64, end: Int64, after: Int64, never: Int64) -> Int64:
    """Return, for each i, the earliest ``end`` with ``begin >= after[i]``, or ``never[i]`` if that is earlier."""
    if not len(begin):
        return never.copy()
    order = np.argsort(begin)
    least = np.minimum.accumulate(end[order][::-1])[::-1]
    place = np.searchsorted(begin[order], after)
    return np.where(place < len(least), np.minimum(least[np.minimum(place, len(least) - 1)], never), never)


def _engine(kind: str) -> Engine:
    return Engine(kind, partial(_decide, kind), groups)


QUEUE = _engine("queue")
UNORDERED_QUEUE = _engine("unordered-queue")
STACK = _engine("stack")
PRIORITY_QUEUE = _engine("priority-queue")
