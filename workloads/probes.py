"""The requests by which a workload proves, after its final reads, that the system still serves (docs/liveness.md).

One client sends them, so no rival explains a conflict: every request must succeed. The checkers of results do not see
them.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Hashable, Iterable, Mapping, Sequence
from functools import partial
from typing import Any, Protocol

import msgspec

from checkers.formatting import identity
from checkers.micro_ops import is_transaction
from checkers.operations import Operation
from workloads.generators import Draws

FAILING_KEYS_MAX = 3
"""For each operation, the probe repeats it on this many keys where its last requests failed."""


class Send(Protocol):
    """Executes one operation, and returns the value of its completion. Raises CallError or CallTimeoutError."""

    stream: Draws

    async def __call__(self, f: str, key: Any = None, value: Any = None) -> Any: ...


class Step(msgspec.Struct, frozen=True):
    """One or a few requests that are repeated together until they all succeed.

    ``attempt(send, number)`` sends them. ``number`` and its successor are values that the run has not used. The
    step is left out if the run had no operation ``f``, which the system may not support.
    """

    f: str
    attempt: Callable[[Send, int], Awaitable[object]]
    key: Any = None
    """This key's last requests failed. Any one node may serve such a step, whereas every node gets the others."""


Probe = Callable[[Sequence[Operation]], list[Step]]
"""Given the operations of a run, this returns the steps."""


def request(f: str, key: Any = None, value: Any = None) -> Step:
    """Return a step that consists of one fixed request."""
    return Step(f, lambda send, _number: send(f, key, value))


def new_value(f: str, key: Any = None) -> Step:
    """Return a step that sends a value which the run has not used."""
    return Step(f, lambda send, number: send(f, key, number))


def fixed(*steps: Step) -> Probe:
    """Return a probe whose steps do not depend on the run."""
    return lambda _operations: list(steps)


def still_failing(requests: Iterable[tuple[Any, Operation]]) -> list[tuple[Any, Operation]]:
    """Given each key with its operations in order, return the keys with the most failures since their last success.

    Each comes with its last operation.
    """
    failures: dict[Hashable, list[tuple[Any, Operation]]] = {}
    for key, operation in requests:
        if operation.type == "ok":
            failures.pop(identity(key), None)
        else:
            failures.setdefault(identity(key), []).append((key, operation))
    worst = sorted(failures.values(), key=len, reverse=True)
    return [of_key[-1] for of_key in worst[:FAILING_KEYS_MAX]]


def on_keys(
    accesses: Sequence[tuple[str, Any, Operation]],
    steps: Mapping[str, Callable[[Any], Step]],
    *,
    read: str = "",
    default: Any = 0,
) -> list[Step]:
    """Return all ``steps`` for the key that was changed last, and then each for the keys on which it was failing.

    ``accesses`` has the name of a step and a key for everything that the run's operations did, in order.
    """
    changed = (key for name, key, done in reversed(accesses) if name != read and done.type == "ok")
    working = next(changed, default)
    chosen = [step_on(working) for step_on in steps.values()]
    for name, step_on in steps.items():
        own = ((key, done) for accessed, key, done in accesses if accessed == name and key != working)
        chosen += [msgspec.structs.replace(step_on(key), key=key) for key, _ in still_failing(own)]
    return chosen


def of_registers(read: str, write: str, **others: Callable[[Any], Step]) -> Probe:
    """Return the probe of a workload whose operations each have one key. The arguments name these operations."""
    steps: dict[str, Callable[[Any], Step]] = {
        read: partial(request, read),
        write: partial(new_value, write),
        **others,
    }

    def probe(operations: Sequence[Operation]) -> list[Step]:
        return on_keys([(done.f, done.key, done) for done in operations], steps, read=read)

    return probe


def of_transactions(read: str, write: str, micro_write: str, value: int | None = None) -> Probe:
    """Return the probe of a workload of transactions. It writes ``value``, or else new values."""

    def read_key(key: Any) -> Step:
        return request(read, None, [["r", key, None]])

    def write_key(key: Any) -> Step:
        return Step(write, lambda send, number: send(write, None, [[micro_write, key, value or number]]))

    def probe(operations: Sequence[Operation]) -> list[Step]:
        transactions = (done for done in operations if is_transaction(done.invoke.value))
        accesses = [(f, key, done) for done in transactions for f, key, _ in done.invoke.value]
        return on_keys(accesses, {"r": read_key, micro_write: write_key}, read="r")

    return probe
