"""Linearizability of queues, stacks and priority queues with unique elements.

A *put* is an enqueue or push, and a *take* is a dequeue or pop. A *crashed* operation has an unknown outcome.

An element v was certainly inside from the end of its put to the beginning of its take: I(v) = (put.end, take.begin).
An element that was never taken counts as taken after the end of the history. A
crashed put whose element was taken has no end; one whose element was not taken is left out, because leaving out an
element never makes an order impossible.

- Any container: an element is taken once, and its take does not end before its put begins. A take that found nothing
  needs a moment p within its interval at which no element was certainly inside. Such a moment is sufficient: outside
  I(v), the put and the take of v can both happen after p (if both end after p), or both before p (if both begin
  before p).
- unordered-queue: no further condition.
- queue: there are no v and w such that v's put ends before w's begins, and w's take ends before v's begins
  (Henzinger, Sezgin, Vafeiadis, CONCUR 2013, "VOrd"; Abdulla et al., PLDI 2025, for O(n log n)). A longer cycle
  of such constraints contains a cycle of only two elements, because puts and takes are interval orders.
- stack: in every group of elements with overlapping I(v), one must be able to be pushed first and popped last
  (checkers/kernels/lifo.py; Lee, Mathur, arXiv 2410.04581, "linearizability-preserving values"). An element whose
  I(v) is empty can be pushed and popped in one moment, and is left out.
- priority-queue: the take of v needs a moment at which no element smaller than v was certainly inside (the same
  paper). Such moments are also sufficient. Put each element in as late as possible, and take it at the first such
  moment within its take. Then no smaller element w can still be inside when v is taken: at that moment no element
  smaller than v was certainly inside, so none smaller than w either, and w's take would have happened by then.

A crashed take may have taken any element that no other take returned, or nothing. Call these elements *missing*. The
engine tries the following in order:

1. Ignore the crashed takes. If the result is linearizable, the history is valid.
2. Let the first crashed take remove all missing elements. If even that is not linearizable, the history is invalid.
3. Give each crashed take one missing element, most urgent first. If that is linearizable, the history is valid.
4. Otherwise a FIFO queue that was never found empty is invalid, because its elements' removal deadlines are
   independent (Hall's theorem on nested sets). Any other history is left to the general search.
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
from checkers.linearizability.datatypes.timeline import Timeline, reject
from checkers.linearizability.engines import (
    CRASHED,
    DECLINED,
    INVALID,
    NONE,
    VALID,
    Decisions,
    Engine,
    undecided,
)
from checkers.linearizability.objects import Objects
from checkers.models import Model, ModelError, thaw

Flags = NDArray[np.bool_]

DEALT_MAX = 3000
"""If more elements than this were returned by no take, the deadlines by which they must be gone (``_deadlines``)
ignore the takes of other elements, because comparing all pairs would take too long.
"""


@dataclass(frozen=True, slots=True)
class Elements:
    """A container's history as arrays: the insertion (``put``) and removal (``take``) interval of each element, and
    the intervals of removals that found it empty. Times are ``Timeline`` positions.
    """

    timeline: Timeline
    key: Int64
    code: Int64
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
            code=self.code[chosen],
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
        """Return the intervals in which an element was certainly in the container, from the end of its insertion to
        the start of its removal, as (sorted starts, running maximum of the ends).
        """
        inside = self.put_end < self.take_begin
        order = np.argsort(self.put_end[inside])
        return self.put_end[inside][order], np.maximum.accumulate(self.take_begin[inside][order])


Violations = Callable[[Elements], Int64]
"""returns for each violation a completion by which its key is impossible, as a position of ``Timeline``"""


def empty_when_it_was_not(elements: Elements) -> Int64:
    """Return the completion times of removals that reported an empty container although it was non-empty
    throughout.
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
    """Return the completion times of dequeues that violate FIFO order by overtaking an element enqueued earlier."""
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
    """Find LIFO violations: groups of elements with overlapping lifetimes, none of which can have been both pushed
    first and popped last. Return the last position of each group.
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
    return events[order][found[:count]]


def _smallest(rank: Int64, elements: Elements) -> Int64:
    """Return the completion times of dequeues that violate priority order. ``rank`` maps element ids to sort keys."""
    n, e = len(elements.key), len(elements.empty_begin)
    if not n:
        return np.zeros(0, np.int64)
    points = np.concatenate((elements.put_end, elements.take_begin))
    free_from = np.maximum(elements.put_begin, elements.take_begin)
    # Discretize time into the gaps between the sorted interval endpoints.
    points.sort()
    order = np.lexsort((rank[elements.code], elements.key))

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
    """Match removals with insertions, and reject keys where an element is removed twice or before it is inserted.

    Returns the verdicts so far, the matched elements, a mask of the keys still to check, and the invocation times of
    removals with an unknown outcome.
    """
    timeline = Timeline(objects)
    decisions = undecided(objects.keys)
    decisions.status[:] = VALID
    arguments = objects.arguments
    put, take = _PUT_TAKE[kind]
    f = objects.f
    puts = f == (objects.fs.index(put) if put in objects.fs else NONE)
    takes = f == (objects.fs.index(take) if take in objects.fs else NONE)
    _refuse_nil(objects, np.flatnonzero(puts), put)
    keys = objects.keys
    left = np.ones(keys, bool)

    def decline(numbers: Int64, why: str) -> None:
        for key in np.unique(timeline.key[numbers]).tolist():
            if left[key]:
                left[key] = False
                decisions.status[key] = DECLINED
                decisions.why[key] = why

    decline(np.flatnonzero(~puts & ~takes), f"it decides {put} and {take} only")
    crashed_takes = timeline.begin[takes & timeline.crashed]
    answered = np.flatnonzero(takes & ~timeline.crashed)
    nothing = objects.history.value.kind[objects.end[answered]] == NIL
    empties, took = answered[nothing], answered[~nothing]
    put_numbers = np.flatnonzero(puts)
    # Combine key and element into a single id.
    put_id = timeline.key[put_numbers] * arguments.size + arguments.invoked[put_numbers]
    order = np.argsort(put_id, kind="stable")
    put_numbers, put_id = put_numbers[order], put_id[order]
    decline(put_numbers[1:][put_id[1:] == put_id[:-1]], "an element was put in twice")
    took_id = timeline.key[took] * arguments.size + arguments.completed[took]
    take_of, wrong = _matched(timeline, put_numbers, put_id, took, took_id)
    wrong = wrong[left[timeline.key[wrong]]]
    reject(decisions, timeline, timeline.end[wrong])
    left &= decisions.status == VALID
    kept = (take_of >= 0) | ~timeline.crashed[put_numbers]
    put_numbers, take_of = put_numbers[kept], take_of[kept]
    key = timeline.key[put_numbers]
    origin = key * timeline.span
    elements = Elements(
        timeline,
        key,
        arguments.invoked[put_numbers],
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
        raise ModelError(f"op {index}: nil is no element to {put}")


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
    puts = np.flatnonzero(objects.f == (objects.fs.index("enqueue") if "enqueue" in objects.fs else NONE))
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
            f"elements of a priority queue are numbers, strings, or lists of them, all of one kind, not {examples}"
        ) from None
    for place, (_, code) in enumerate(ordered):
        rank[code] = place
    return rank


def _decide(kind: str, objects: Objects, model: Model, budget: Budget) -> Decisions:
    del model, budget
    decisions, elements, left, crashed = _match_elements(objects, kind)
    violations = _VIOLATIONS.get(kind) or partial(_smallest, _ranks(objects))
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
    waiting &= objects.f == (objects.fs.index(take) if take in objects.fs else NONE)
    np.maximum.at(decisions.position, key[waiting], np.minimum(objects.end, last[key])[waiting])


_VIOLATIONS: dict[str, Violations] = {
    "queue": _queue,
    "unordered-queue": empty_when_it_was_not,
    "stack": _stack,
}


def _with_crashed_takes(
    kind: str, decisions: Decisions, elements: Elements, keys: Flags, crashed: Int64, violations: Violations
) -> None:
    """Re-check invalid keys that have removals with an unknown outcome, which may account for missing elements."""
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
    dealt = _assign_to_crashed(kind, some, crashed[keys[by_key]], violations)
    impossible = undecided(len(keys))
    reject(impossible, timeline, violations(dealt))
    with_empties = np.zeros(len(keys), bool)
    with_empties[timeline.keys_of(some.empty_begin)] = True
    for key in np.flatnonzero((impossible.status == INVALID) & keys).tolist():
        if kind == "queue" and not with_empties[key]:
            decisions.status[key], decisions.position[key] = INVALID, impossible.position[key]
        else:
            decisions.status[key] = DECLINED
            decisions.why[key] = "what its crashed operations took decides"


def _assign_to_crashed(kind: str, elements: Elements, crashed: Int64, violations: Violations) -> Elements:
    """Guess which element each dequeue or pop with an unknown outcome removed.

    ``crashed`` holds the invocation times of those operations. The elements that no operation returned are assigned
    to them in order of removal deadline.
    """
    del violations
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
    """Return the time by which each element in ``untaken`` must have been removed for the other results to be
    legal.
    """
    never = (elements.key[untaken] + 1) * elements.timeline.span
    gone = elements.put_end[untaken]
    deadline = _next_least(elements.empty_begin, elements.empty_end, gone, never)
    if kind == "queue":
        return np.minimum(deadline, _next_least(elements.put_begin, elements.take_end, gone, never))
    if kind == "unordered-queue" or len(untaken) > DEALT_MAX:
        return deadline
    taken = elements.taken()
    others = taken & (elements.put_end > -1)
    begin, end, by, key = (
        column[others] for column in (elements.take_begin, elements.take_end, elements.put_end, elements.key)
    )
    for at, number in enumerate(untaken.tolist()):
        after = (begin > elements.put_end[number]) & (key == elements.key[number])
        if kind == "stack":
            after &= by < elements.put_begin[number]
        if after.any():
            deadline[at] = min(deadline[at], int(end[after].min()))
    return deadline


def _next_least(begin: Int64, end: Int64, after: Int64, never: Int64) -> Int64:
    """For each time in ``after``, return the earliest ``end`` of an interval that begins later, capped at
    ``never``.
    """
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
