"""What checkers of flat memory remember does not grow with the run."""

from __future__ import annotations

import sys
import tracemalloc
from collections import deque
from collections.abc import Iterator
from typing import Any

import msgspec
import pytest

from checkers import registry
from checkers.history import Op
from checkers.kernels.paired import Paired
from checkers.record import TraceEvent
from checkers.replicas.agreement import Agreement
from tests.sample_size import sized


def parts(value: Any) -> Iterator[Any]:
    if isinstance(value, dict):
        yield from value
        yield from value.values()
    elif isinstance(value, list | tuple | set | frozenset | deque):
        yield from value
    elif isinstance(value, msgspec.Struct):
        yield from (getattr(value, name) for name in value.__struct_fields__)
    elif hasattr(value, "__dict__"):
        yield from vars(value).values()
        if isinstance(value, Paired):
            yield value.open


def weight(root: Any) -> int:
    """Return the bytes of all reachable objects, each counted once."""
    total, seen, stack = 0, set(), [root]
    while stack:
        value = stack.pop()
        if id(value) not in seen:
            seen.add(id(value))
            total += sys.getsizeof(value)
            stack += parts(value)
    return total


def done(at: int, process: int, f: str, key: Any, asked: Any, got: Any) -> list[Op]:
    return [Op(at, at, process, "invoke", f, key, asked), Op(at + 1, at, process, "ok", f, key, got)]


def steps(name: str, length: int) -> list[Op]:
    """Return a correct history: the same kind of round again and again, with new numbers."""
    ops: list[Op] = []
    for n in range(length):
        at, process = len(ops), n % 5
        if name == "bank":
            ops += done(at, process, "read", None, None, {"a": n % 7, "b": 10 - n % 7})
        elif name == "monotonic":
            ops += done(at, process, "read", "x", None, n)
        elif name == "causal-register":
            ops += done(at, process, "write", "x", n + 1, n + 1)
            ops += done(at + 2, process, "read", "x", None, n + 1)
        else:
            ops += done(at, process, "add", None, 2, 2)
            ops += done(at + 2, process, "read", None, None, 2 * n + 2)
    return ops


@pytest.mark.parametrize("name", ["bank", "counter", "pn-counter", "monotonic", "causal-register"])
def test_memory_does_not_grow_with_the_run(name: str) -> None:
    weights = []
    for length in (500, 5000):
        online = registry.online(name, {"linearizable": True})
        assert online is not None
        online.observe_all(steps(name, length))
        assert online.verdict() == "valid"
        weights.append(weight(online))
    assert weights[1] < weights[0] * 1.2


def of_a_log(length: int) -> Iterator[TraceEvent]:
    for n in range(length):
        for at, node in enumerate(("n0", "n1")):
            yield TraceEvent(
                2 * n + at, n, node, "decide", {"index": n + 1, "value": f"c{n % 5}:{n // 5 + 1}"}
            )


@pytest.mark.nightly
def test_of_a_decided_value_little_is_kept(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("checkers.replicas.agreement.REMEMBERED", 500)
    monkeypatch.setattr("checkers.replicas.replica_logs.PASSED_MAX", 500)
    judge = Agreement({"nodes": ["n0", "n1"]})
    size, marks = sized(2000, 5000), []
    tracemalloc.start()
    try:
        for n, event in enumerate(of_a_log(4 * size)):
            judge.observe_trace(event)
            if n + 1 in (2 * size, 8 * size):
                marks.append(tracemalloc.get_traced_memory()[0])
    finally:
        tracemalloc.stop()
    assert not judge.violated()
    assert (marks[1] - marks[0]) / (3 * size) < 5
