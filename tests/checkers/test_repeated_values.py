"""A serial execution is never invalid, even if values are written again, written back, or equal the initial one."""

from __future__ import annotations

from random import Random  # noqa: TID251 - seeded, and it decides only which histories are tried
from typing import Any

import pytest

import checkers
from tests.checkers.histories import History, types
from tests.sample_size import sized

SEEDS = range(sized(20, 60))


def transactions(random: Random, write: str, initial: Any) -> History:
    h = History()
    state: dict[str, Any] = {}
    for _ in range(random.randint(2, 6)):
        done = []
        for _ in range(random.randint(1, 4)):
            key, value = random.choice("ab"), random.randint(0, 2)
            if random.random() < 0.5:
                done.append(["r", key, state.get(key, initial)])
            else:
                state[key] = value if write == "w" else [*state.get(key, ()), value]
                done.append([write, key, value])
        h.done(random.randint(0, 2), "txn", [[f, key, None if f == "r" else v] for f, key, v in done], done)
    return h


@pytest.mark.parametrize(
    ("checker", "write", "options"),
    [
        *(
            (name, "w", options)
            for name in ("rw-register", "causal", "sessions")
            for options in ({}, {"initial": 0})
        ),
        *((name, "append", {}) for name in ("list-append", "causal", "sessions")),
    ],
)
def test_transactions(checker: str, write: str, options: dict[str, Any]) -> None:
    for seed in SEEDS:
        h = transactions(Random(seed), write, options.get("initial"))
        result = checkers.check(h.ops, checker, **options)
        assert result.verdict != "invalid", (seed, result.anomalies[0].explanation)


@pytest.mark.parametrize(
    ("checker", "put", "take"),
    [
        *((name, "write", "read") for name in ("linearizability", "sessions", "causal")),
        *((name, "add", "read") for name in ("set", "set-full", "causal-reverse")),
        *((name, "enqueue", "dequeue") for name in ("queue", "total-queue")),
    ],
)
def test_single_operations(checker: str, put: str, take: str) -> None:
    for seed in SEEDS:
        random, h = Random(seed), History()
        held: list[int] = []
        for _ in range(8):
            process = random.randint(0, 2)
            if not held or random.random() < 0.5:
                held.append(random.randint(1, 3))
                h.done(process, put, held[-1])
            else:
                seen = held.pop(0) if put == "enqueue" else held[-1] if put == "write" else sorted({*held})
                h.done(process, take, result=seen)
        result = checkers.check(h.ops, checker)
        assert result.verdict != "invalid", (seed, result.anomalies[0].explanation)


@pytest.mark.parametrize(
    ("before", "options", "found"),
    [([], {"initial": 100}, []), ([["w", "a", 100]], {}, []), ([["w", "a", 99]], {}, ["future-read"])],
)
def test_a_value_that_is_written_back_is_from_the_future_only_without_another_source(
    before: list[Any], options: dict[str, Any], found: list[str]
) -> None:
    h = History()
    h.done(0, "txn", [["w", "b", 1], *before])
    h.done(1, "txn", [["r", "a", None], ["w", "a", 100]], [["r", "a", 100], ["w", "a", 100]])
    assert types(checkers.check(h.ops, "rw-register", model="serializable", **options)) == found
