"""Models of locks: acquire and release.

A lock's owner is the ``client`` field of the op's value if there is one, and otherwise the process. A fenced lock
issues increasing fencing tokens. Acquire returns the token, directly or in the field ``fence`` or ``token``; nil
and 0 mean that the token is unknown. (The models are those of Hazelcast's suite for Jepsen, described in "Testing the
CP subsystem with Jepsen".)
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, NamedTuple

from checkers.models.model import INCONSISTENT, Model, ModelError, thaw
from checkers.models.outlines import Adds, Fact, Outline, Reads, Rises, Uses, Writes
from checkers.models.tabled import Function, shown, tabled

FREE, HELD = "free", "held"
FREE_PERMITS, TAKEN_PERMITS = ("the number of free permits",), ("the number of permits in use",)
OWNER = ("the owner",)


def _acquire(state: Any, *_: Any) -> Any:
    return INCONSISTENT if state == HELD else HELD


def _release(state: Any, *_: Any) -> Any:
    return FREE if state == HELD else INCONSISTENT


MUTEX = tabled("mutex", FREE, {"acquire": _acquire, "release": _release}, engines=("mutex", "table"))
"""a lock that any process may release, not only the one that acquired it"""


def semaphore(permits: int, name: str = "semaphore") -> Model:
    """Build a model of a semaphore. The value of an acquire or release is a number of permits (default 1)."""

    def acquire(state: Any, invoked: Any, _completed: Any, _known: bool) -> Any:
        return state - _wanted(invoked) if _wanted(invoked) <= state else INCONSISTENT

    def release(state: Any, invoked: Any, _completed: Any, _known: bool) -> Any:
        return state + _wanted(invoked) if state + _wanted(invoked) <= permits else INCONSISTENT

    def facts(f: str, invoked: Any, _completed: Any, _known: bool) -> list[Fact]:
        source, target = (FREE_PERMITS, TAKEN_PERMITS) if f == "acquire" else (TAKEN_PERMITS, FREE_PERMITS)
        return [Uses(source, _wanted(invoked)), Adds(target, _wanted(invoked))]

    outline = Outline(facts, lambda free: [Adds(FREE_PERMITS, free), Adds(TAKEN_PERMITS, permits - free)])
    return tabled(name, permits, {"acquire": acquire, "release": release}, outline=outline)


def _wanted(invoked: Any) -> int:
    if invoked is None:
        return 1
    if not isinstance(invoked, int) or invoked < 1:
        raise ModelError(f"the number of permits must be a positive integer, got {shown(invoked)}")
    return invoked


class Held(NamedTuple):
    """A lock's owner, reentrant hold count, the owner's fencing token (0 if unknown) and highest token issued."""

    owner: Any = None
    times: int = 0
    fence: int = 0
    highest: int = 0


def _lock(name: str, *, times_max: int | None, fenced: bool) -> Model:
    def acquire(state: Held, invoked: Any, completed: Any, known: bool) -> Any:
        owner = _owner(invoked)
        fence = _fence(invoked[1], completed) if fenced and known else 0
        if state.times and state.owner != owner:
            return INCONSISTENT
        if times_max is not None and state.times >= times_max:
            return INCONSISTENT
        is_old = state.highest != 0 and fence <= state.highest
        if fence and fence != state.fence and (state.fence or is_old):
            return INCONSISTENT  # a holder's fencing token must not change, and a new one must be the highest yet
        return Held(owner, state.times + 1, fence or state.fence, fence or state.highest)

    def release(state: Held, invoked: Any, _completed: Any, _known: bool) -> Any:
        if not state.times or state.owner != _owner(invoked):
            return INCONSISTENT
        if state.times == 1:
            return Held(highest=state.highest)
        return state._replace(times=state.times - 1)

    def facts(f: str, invoked: Any, completed: Any, known: bool) -> Iterator[Fact]:
        owner, is_reentrant = _owner(invoked), times_max != 1
        holds = ("the number of holds by", owner)
        if f == "release":
            yield from (Uses(holds), Reads(OWNER, (owner,)), Writes(OWNER, None, is_certain=not is_reentrant))
            yield Adds(FREE_PERMITS, 1)
            return
        yield from (
            Adds(holds, 1),
            Reads(OWNER, (None, owner) if is_reentrant else (None,)),
            Writes(OWNER, owner),
        )
        if not is_reentrant:
            yield Uses(FREE_PERMITS)
        if fenced and known and (fence := _fence(invoked[1], completed)):
            yield Rises(("the fencing token",), fence, is_new=not is_reentrant)

    def start(state: Held) -> list[Fact]:
        holds = Adds(("the number of holds by", state.owner), state.times)
        return [Writes(OWNER, state.owner), Adds(FREE_PERMITS, int(not state.times)), holds]

    functions: dict[str, Function] = {"acquire": acquire, "release": release}
    return tabled(name, Held(), functions, owned=True, outline=Outline(facts, start))


def _owner(invoked: Any) -> Any:
    process, value = invoked
    named = thaw(value) if isinstance(value, tuple) and value[:1] == ("object",) else {}
    return ("client", str(named["client"])) if "client" in named else ("process", process)


def token_in(answer: dict[str, Any]) -> Any:
    """Return the fencing token in the result of an acquire, or None."""
    return next(
        (answer[name] for name in ("fence", "token", "fencing_token", "fencing-token") if name in answer),
        None,
    )


def _fence(invoked: Any, completed: Any) -> int:
    answer = thaw(completed)
    if isinstance(answer, dict):
        answer = token_in(answer)
    elif completed == invoked:
        answer = None  # the completion repeats the request, and so has no token
    if answer is None:
        return 0
    if type(answer) is not int:
        raise ModelError(f"a fencing token must be an integer, got {shown(completed)}")
    return answer


OWNER_AWARE_MUTEX = _lock("owner-aware-mutex", times_max=1, fenced=False)
REENTRANT_MUTEX = _lock("reentrant-mutex", times_max=None, fenced=False)
FENCED_MUTEX = _lock("fenced-mutex", times_max=1, fenced=True)
REENTRANT_FENCED_MUTEX = _lock("reentrant-fenced-mutex", times_max=None, fenced=True)
