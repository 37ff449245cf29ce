"""The probes of users' workloads, whose requests only their own code can make."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import count, islice

from checkers.operations import Operation
from checkers.runs.stats import ANSWERS, CONFLICT, error_code
from workloads.generators import Draws, Spec
from workloads.port import CallError
from workloads.probes import Send, Step, still_failing

DRAWS_MAX = 1000
"""A type of request that does not come up among so many is one that the file makes only at other times."""

NextRequest = Callable[[Draws, int], Spec]


class _Attempts:
    """Sends requests of the type ``f``. Each is new, unless the previous one met a conflict.

    Only the file knows whether a request should succeed, so it may fail on a precondition. Any other rejection may
    mean the same, because a client file that returns False gives no reason.
    """

    def __init__(
        self, f: str, next_request: NextRequest, numbers: Iterator[int], conflicted: Spec | None = None
    ) -> None:
        self._f = f
        self._next_request = next_request
        self._numbers = numbers
        self._conflicted = conflicted

    async def __call__(self, send: Send, _number: int) -> None:
        drawn = (self._next_request(send.stream, number) for number in islice(self._numbers, DRAWS_MAX))
        request = self._conflicted or next((spec for spec in drawn if spec[0] == self._f), None)
        self._conflicted = None
        if request is None:
            return
        try:
            await send(*request[:3])
        except CallError as error:
            if error.code in ANSWERS:
                return
            if error.definite and error.code == CONFLICT:
                self._conflicted = request
            raise


def repeating(operations: Sequence[Operation]) -> list[Step]:
    """Return the steps for a ``Workload`` without a probe. They repeat its requests, the last failures first."""
    chosen: list[Step] = []
    for f in sorted({done.f for done in operations}):
        own = [done for done in operations if done.f == f]
        in_turn = sorted(own, key=lambda done: (_was_served(done), -done.invoke.index))
        chosen += steps(partial(_repeated, in_turn), own)
    return chosen


def _was_served(done: Operation) -> bool:
    return done.type == "ok" or (done.completion is not None and error_code(done.completion.error) in ANSWERS)


def _repeated(operations: Sequence[Operation], _stream: Draws, number: int) -> Spec:
    done = operations[number % len(operations)]
    return done.f, done.key, done.invoke.value


def steps(next_request: NextRequest, operations: Sequence[Operation]) -> list[Step]:
    """Return a step for each type of request, and then those that repeat a key's last conflict."""
    numbers = count(len(operations))  # They continue those of the run, and so keep to its keys.
    types = sorted({done.f for done in operations})
    chosen = [Step(f, _Attempts(f, next_request, numbers)) for f in types]
    for f in types:
        own = ((done.key, done) for done in operations if done.f == f)
        for key, last in still_failing(own):
            error = None if last.completion is None else last.completion.error
            if key is not None and last.type == "fail" and error_code(error) == CONFLICT:
                chosen.append(Step(f, _Attempts(f, next_request, numbers, (f, key, last.invoke.value)), key))
    return chosen
