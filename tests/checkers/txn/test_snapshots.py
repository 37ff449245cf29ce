"""Snapshot isolation against all executions: snapshots that are taken whenever, and the first committer wins."""

from __future__ import annotations

from random import Random  # noqa: TID251 - seeded, and it decides only which histories are tried
from typing import Any

import pytest

from checkers.history import Op
from checkers.record import Record
from checkers.txn.list_append import ListAppend
from checkers.txn.rw_register import RwRegister

pytestmark = pytest.mark.nightly

Txn = list[list[Any]]
State = dict[str, tuple[int, ...]]


def read(state: State, key: str, *, lists: bool) -> Any:
    held = state.get(key, ())
    return list(held) if lists else held[-1] if held else None


def executed(state: State, txn: Txn, *, lists: bool) -> State | None:
    """Return the snapshot after a transaction, or None if it cannot have read so."""
    own = dict(state)
    for f, key, value in txn:
        if f != "r":
            own[key] = (*own.get(key, ()), value)
        elif value != read(own, key, lists=lists):
            return None
    return own


def has_execution(txns: list[Txn], *, lists: bool) -> bool:
    writes = [{key for f, key, _ in txn if f != "r"} for txn in txns]

    def go_on(state: State, open_: dict[int, set[str]], left: frozenset[int]) -> bool:
        """``open_``: by transaction, the keys that others have written since it began."""
        if not left and not open_:
            return True
        for number, others in open_.items():
            if others & writes[number]:
                return False
            made = dict(state)
            for f, key, value in txns[number]:
                if f != "r":
                    made[key] = (*made.get(key, ()), value)
            if go_on(made, {n: o | writes[number] for n, o in open_.items() if n != number}, left):
                return True
        return any(
            executed(state, txns[number], lists=lists) is not None
            and go_on(state, {**open_, number: set()}, left - {number})
            for number in sorted(left)
        )

    return go_on({}, {}, frozenset(range(len(txns))))


def drawn(random: Random, *, lists: bool) -> list[Txn]:
    """Return transactions on snapshots that may be old, without a check for conflicting writes."""
    keys = "xyz"[: random.randint(2, 3)]
    states: list[State] = [{}]
    txns: list[Txn] = []
    element = 0
    for _ in range(random.randint(2, 5)):
        own = dict(random.choice(states[-3:]))
        added: State = {}
        txn: Txn = []
        for _ in range(random.randint(1, 4)):
            key = random.choice(keys)
            if random.random() < 0.5:
                element += 1
                own[key] = (*own.get(key, ()), element)
                added[key] = (*added.get(key, ()), element)
                txn.append(["append" if lists else "w", key, element])
            else:
                txn.append(["r", key, read(own, key, lists=lists)])
        txns.append(txn)
        states.append(states[-1] | {key: (*states[-1].get(key, ()), *new) for key, new in added.items()})
    return txns


def at_once(txns: list[Txn]) -> list[Op]:
    asked = [[[f, key, None if f == "r" else value] for f, key, value in txn] for txn in txns]
    rows = [
        *(("invoke", n, txn) for n, txn in enumerate(asked)),
        *(("ok", n, txn) for n, txn in enumerate(txns)),
    ]
    return [Op(at, at, n, kind, "txn", value=txn) for at, (kind, n, txn) in enumerate(rows)]  # type: ignore[arg-type]


@pytest.mark.parametrize("checker", [ListAppend, RwRegister])
def test_snapshot_isolation_agrees_with_all_executions(checker: Any) -> None:
    lists = checker is ListAppend
    rejected = shown = 0
    for seed in range(2000):
        txns = drawn(Random(seed), lists=lists)
        result = checker().check(Record(at_once(txns), options={"model": "snapshot-isolation"}))
        if result.verdict == "unknown":
            continue
        possible = has_execution(txns, lists=lists)
        assert possible == (result.verdict == "valid"), (seed, txns, result)
        rejected += result.verdict == "invalid"
        shown += any("would have seen all of T" in a.explanation for a in result.anomalies)
    assert rejected > 50
    assert shown > 10


def test_two_who_missed_one_another_cannot_both_have_written_a_key() -> None:
    skew: list[Txn] = [[["r", "x", []], ["append", "y", 1]], [["r", "y", []], ["append", "x", 2]]]
    both: list[Txn] = [[*skew[0], ["append", "z", 3]], [*skew[1], ["append", "z", 4]]]
    for txns, model, verdict in (
        (skew, "snapshot-isolation", "valid"),
        (both, "read-committed", "valid"),
        (both, "consistent-view", "invalid"),
        (both, "snapshot-isolation", "invalid"),
    ):
        result = ListAppend().check(Record(at_once(txns), options={"model": model}))
        assert result.verdict == verdict, (txns, model)
        assert [a.type for a in result.anomalies] == ["G-single"] * (verdict == "invalid")
