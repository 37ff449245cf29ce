"""What is found of a linearizable set has no order of its adds, removals and reads."""

from __future__ import annotations

from itertools import combinations, permutations

import numpy as np
import pytest

from checkers.collections.sets import SetFull
from checkers.history import Op
from checkers.kernels import memberships
from checkers.operations import Operation, operations
from checkers.record import Record
from tests.checkers.random_histories import Draw
from tests.kernels import uncompiled
from tests.sample_size import sized


def orders(found: list[Operation], name: object) -> bool:
    """Return whether an order in real time of the operations on one element explains every read."""
    steps = []
    for o in found:
        done = o.completion.value if o.completion is not None else None
        if o.invoke.f == "read" and o.type == "ok":
            steps.append((isinstance(done, list) and name in done, None, o.begin, o.end))
        elif o.invoke.f != "read" and o.invoke.value == name and o.type != "fail":
            steps.append((None, o.invoke.f == "add", o.begin, o.end if o.type == "ok" else None))
    sure = [s for s in steps if s[3] is not None]
    maybe = [s for s in steps if s[3] is None]
    for size in range(len(maybe) + 1):
        for some in combinations(maybe, size):
            for order in permutations([*sure, *some]):
                held, possible = False, True
                for i, (has, put, begin, _) in enumerate(order):
                    if any(later[3] is not None and later[3] < begin for later in order[i + 1 :]):
                        possible = False
                    if put is not None:
                        held = put
                    elif has != held:
                        possible = False
                    if not possible:
                        break
                if possible:
                    return True
    return False


def small(seed: int, *changes: str) -> list[Op]:
    draw = Draw(seed)
    ops: list[Op] = []
    open_ops: dict[int, Op] = {}
    left = 6
    while left or open_ops:
        process = draw.below(3)
        if process in open_ops:
            op = open_ops.pop(process)
            value = ([1] if draw.chance(50) else []) if op.f == "read" else 1
            kind = draw.one("ok", "ok", "ok", "ok", "fail") if op.f != "read" else "ok"
            ops.append(Op(len(ops), len(ops), process, kind, op.f, None, value))
        elif left:
            left -= 1
            f = draw.one(*changes, "read", "read")
            open_ops[process] = Op(len(ops), len(ops), process, "invoke", f, None, None if f == "read" else 1)
            ops.append(open_ops[process])
    return ops


def tried(*changes: str) -> list[tuple[str, bool]]:
    """Return (verdict, whether there is an order) for many small histories."""
    histories = [small(seed, *changes) for seed in range(sized(350, 700))]
    return [
        (
            SetFull().check(Record(ops, options={"linearizable": True})).verdict,
            orders(operations(ops), 1),
        )
        for ops in histories
    ]


@pytest.mark.nightly
def test_what_is_found_of_removed_elements_has_no_order() -> None:
    found = tried("add", "remove")
    assert ("invalid", True) not in found
    assert found.count(("invalid", False)) > 100
    assert sum(ordered for _, ordered in found) > 100


@pytest.mark.nightly
def test_of_elements_that_are_never_removed_all_is_found() -> None:
    found = set(tried("add", "add"))
    assert found <= {("valid", True), ("unknown", True), ("invalid", False)}
    assert len(found) == 3


def test_the_kernel_says_the_same_uncompiled() -> None:
    plain = uncompiled("memberships")
    rng = np.random.default_rng(5)
    for _ in range(50):
        reads, elements, keys = 6, 9, 2
        element_key = rng.integers(0, keys, elements)
        read_key = rng.integers(0, keys, reads)
        rows = [
            rng.choice(np.flatnonzero(element_key == k), 3) if (element_key == k).any() else []
            for k in read_key
        ]
        start = np.concatenate([[0], np.cumsum([len(r) for r in rows])]).astype(np.int64)
        items = np.concatenate([*rows, []]).astype(np.int64)
        ends = rng.permutation(reads).astype(np.int64)

        def blank() -> list[np.ndarray]:
            return [
                np.zeros(keys, np.int64),  # noqa: B023
                np.full(keys, -1, np.int64),  # noqa: B023
                *(np.full(elements, -1, np.int64) for _ in range(4)),  # noqa: B023
                np.zeros(reads, np.uint8),  # noqa: B023
            ]

        one, two = blank(), blank()
        given = [read_key, ends, start, items, element_key]
        memberships.place(*given, *one)
        plain.place(*map(memoryview, given), *map(memoryview, two))
        assert all((a == b).all() for a, b in zip(one, two, strict=True))
