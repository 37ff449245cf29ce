"""The requests by which a workload proves, after its final reads, that the system still serves (docs/liveness.md).

One client sends them, so no rival explains a conflict: every request must succeed. The checkers of results do not see
them.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Hashable, Iterable, Sequence
from functools import partial
from typing import Any, Protocol

import msgspec

from checkers.formatting import identity
from checkers.micro_ops import is_transaction
from checkers.operations import Operation
from workloads.generators import Draws

NUMBERS_PER_ATTEMPT = 100
"""Each attempt at a step may use this many values."""
FAILING_KEYS_MAX = 3
"""Besides a key that worked, the probe reads this many keys whose last reads failed, and likewise for writes."""


class Send(Protocol):
    """Executes one operation, and returns the value of its completion. Raises CallError or CallTimeoutError."""

    stream: Draws

    async def __call__(self, f: str, key: Any = None, value: Any = None) -> Any: ...


class Step(msgspec.Struct, frozen=True):
    """One or a few requests that are repeated together until they all succeed.

    ``attempt(send, number)`` sends them. The run has not used the values from ``number`` on. The step
    is left out if the run had no operation ``f``, which the system may not support.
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


def on_keys(
    accesses: Iterable[tuple[Any, bool, Operation]],
    read: Callable[[Any], Step],
    write: Callable[[Any], Step],
    *others: Callable[[Any], Step],
    default: Any = 0,
) -> list[Step]:
    """Return all the steps for the key that was written last, and then reads and writes of keys that were failing.

    ``accesses`` has each key of each operation, in order, and whether it was only read.
    """
    working = default
    failed_reads: dict[Hashable, list[Any]] = {}
    failed_writes: dict[Hashable, list[Any]] = {}
    for key, is_read, operation in accesses:
        failures = failed_reads if is_read else failed_writes
        if operation.type != "ok":
            failures.setdefault(identity(key), []).append(key)
            continue
        failures.pop(identity(key), None)
        if not is_read:
            working = key
    steps = [step_on(working) for step_on in (read, write, *others)]
    for step_on, failures in ((read, failed_reads), (write, failed_writes)):
        failures.pop(identity(working), None)
        for key, *_ in sorted(failures.values(), key=len, reverse=True)[:FAILING_KEYS_MAX]:
            steps.append(msgspec.structs.replace(step_on(key), key=key))
    return steps


def of_registers(read: str, write: str, *others: Callable[[Any], Step]) -> Probe:
    """Return the probe of a workload whose operations each have one key. ``read`` and ``write`` are their names."""

    def probe(operations: Sequence[Operation]) -> list[Step]:
        accesses = ((done.invoke.key, done.invoke.f == read, done) for done in operations)
        return on_keys(accesses, partial(request, read), partial(new_value, write), *others)

    return probe


def of_transactions(read: str, write: str, micro_write: str, value: int | None = None) -> Probe:
    """Return the probe of a workload of transactions. It writes ``value``, or else new values."""

    def read_key(key: Any) -> Step:
        return request(read, None, [["r", key, None]])

    def write_key(key: Any) -> Step:
        return Step(write, lambda send, number: send(write, None, [[micro_write, key, value or number]]))

    def probe(operations: Sequence[Operation]) -> list[Step]:
        transactions = (done for done in operations if is_transaction(done.invoke.value))
        accesses = ((key, f == "r", done) for done in transactions for f, key, _ in done.invoke.value)
        return on_keys(accesses, read_key, write_key)

    return probe
