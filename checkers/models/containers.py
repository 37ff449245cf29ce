"""Models of containers: queues, a stack and a priority queue.

A dequeue or pop returns nil if the container is empty, so nil cannot be an element. One with an unknown outcome
("crashed") may have removed the next element or, in the unordered queue, any element.
"""

from __future__ import annotations

from bisect import bisect_right, insort
from collections import Counter
from collections.abc import Callable, Iterator
from math import inf
from typing import Any

from checkers.models.model import INCONSISTENT, Model, ModelError
from checkers.models.outlines import Adds, Fact, Outline, Sees, Uses
from checkers.models.tabled import Function, shown, tabled

State = tuple[Any, ...]
SIZE, COPIES = ("the number of elements",), "the number of copies of"


def _facts(f: str, invoked: Any, completed: Any, known: bool) -> Iterator[Fact]:
    if f in ("enqueue", "push"):
        yield from (Adds(SIZE, 1), Adds((COPIES, invoked), 1))
    elif not known:
        yield Adds(SIZE, -1)
    elif completed is None:
        yield Sees(SIZE, 0, 0)
    elif f == "peek":
        yield Sees((COPIES, completed), 1, inf)
    else:
        yield from (Uses((COPIES, completed)), Uses(SIZE))


def _contents(state: Any) -> list[Fact]:
    return [Adds(SIZE, len(state)), *(Adds((COPIES, one), n) for one, n in Counter(state).items())]


def _container(
    name: str, engine: str, put: str, take: str, insert: Callable[[State, Any], State], at: int
) -> Model:
    """Build a model of a tuple of elements. The one at index ``at`` is taken next; ``peek`` returns it."""

    def add(state: Any, invoked: Any, _completed: Any, _known: bool) -> Any:
        if invoked is None:
            raise ModelError(f"cannot {put} nil")
        return insert(state, invoked)

    def remove(state: Any, _invoked: Any, completed: Any, known: bool) -> Any:
        if known and completed != (state[at] if state else None):
            return INCONSISTENT
        return state[1:] if at == 0 else state[:-1]

    def peek(state: Any, _invoked: Any, completed: Any, known: bool) -> Any:
        return state if not known or completed == (state[at] if state else None) else INCONSISTENT

    functions: dict[str, Function] = {put: add, take: remove, "peek": peek}
    return tabled(
        name,
        (),
        functions,
        reads=("peek",),
        engines=(engine, "table"),
        puts=(put,),
        outline=Outline(_facts, _contents),
    )


def _last(state: State, element: Any) -> State:
    return (*state, element)


def _sorted(state: State, element: Any) -> State:
    try:
        order = list(state)
        insort(order, element)
    except TypeError:
        raise ModelError(
            f"priority queue elements must be comparable numbers, strings or lists: {shown(element)} cannot be "
            f"compared with {shown(state[0])}"
        ) from None
    return tuple(order)


FIFO_QUEUE = _container("fifo-queue", "queue", "enqueue", "dequeue", _last, 0)
STACK = _container("stack", "stack", "push", "pop", _last, -1)
PRIORITY_QUEUE = _container("priority-queue", "priority-queue", "enqueue", "dequeue", _sorted, 0)
"""returns the smallest element first; lists are compared by their first items: [priority, name]"""


# --- a queue without order
#
# A crashed dequeue (one whose outcome is unknown) may have taken any element that was there. An example: 1 and 2 are
# put in, a dequeue crashes, 3 is put in. The crashed dequeue took 1 or 2, but not 3. So the state is ((1, 2), (3,)):
# the elements in groups, with a crashed dequeue between one group and the next. If later dequeues return 1 and 3, the
# crashed one must have taken 2, and the queue is empty.
#
# Which states are possible? The n-th crashed dequeue took an element of the first n groups. So for every n, the first
# n groups together must have at least n elements. This is also enough: each crashed dequeue can then have taken an
# element of its own (Hall's theorem on nested sets). The queue can be empty if there are exactly as many elements as
# crashed dequeues.


def _put_anywhere(state: Any, invoked: Any, _completed: Any, _known: bool) -> Any:
    if invoked is None:
        raise ModelError("cannot enqueue nil")
    last = list(state[-1])
    last.insert(bisect_right([repr(e) for e in last], repr(invoked)), invoked)
    return (*state[:-1], tuple(last))


def _take_any(state: Any, _invoked: Any, completed: Any, known: bool) -> Any:
    if not known:
        return _settled((*state, ()))
    if completed is None:
        return ((),) if sum(map(len, state)) == len(state) - 1 else INCONSISTENT
    found: Any = INCONSISTENT
    for at in range(len(state) - 1, -1, -1):
        # Among duplicates, remove the most recently enqueued. Keeping the older ones leaves more choices for the
        # dequeues whose outcome is unknown.
        if completed in state[at]:
            group = list(state[at])
            group.remove(completed)
            found = _settled((*state[:at], tuple(group), *state[at + 1 :]))
            break
    return found


def _settled(state: tuple[State, ...]) -> Any:
    """Normalize the state of an unordered queue.

    ``state`` holds groups of enqueued elements. Each boundary between groups stands for a dequeue with an unknown
    result, which took one element from an earlier group. Leading groups that must be empty by now are dropped.
    Returns INCONSISTENT if some dequeue had no element to take.
    """
    elements = 0
    start = 0
    for at in range(len(state) - 1):
        elements += len(state[at])
        if elements < at + 1:
            return INCONSISTENT
        if elements == at + 1:
            start = at + 1
    return state[start:]


UNORDERED_QUEUE = tabled(
    "unordered-queue",
    ((),),
    {"enqueue": _put_anywhere, "dequeue": _take_any},
    engines=("unordered-queue", "table"),
    puts=("enqueue",),
    outline=Outline(_facts, lambda groups: _contents(groups[0])),
)
