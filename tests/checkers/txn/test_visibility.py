"""Read atomic and causal consistency against their definitions (Cerone, Bernardi and Gotsman, CONCUR 2015): every
order of the transactions is tried, and what each must see in it.
"""

from __future__ import annotations

from itertools import permutations
from typing import Any

import pytest

from checkers.history import Op
from checkers.record import Record
from checkers.txn import past, refutations
from checkers.txn.list_append import ListAppend
from checkers.txn.rw_register import RwRegister
from tests.checkers.random_histories import Draw

pytestmark = pytest.mark.nightly

Txn = tuple[int, list[list[Any]]]
"""process, micro-operations"""


def drawn(seed: int, *, lists: bool) -> list[Txn]:
    """Return transactions on replicas that know the first writes of each key, and sometimes pass some on."""
    draw = Draw(seed)
    keys, element = "xyz"[: 2 + draw.below(2)], 0
    log: dict[str, list[int]] = {key: [] for key in keys}
    known = [dict.fromkeys(keys, 0) for _ in range(3)]
    txns: list[Txn] = []
    for _ in range(3 + draw.below(3)):
        process = draw.below(3)
        mine = known[process]
        if draw.chance(80):
            other = known[draw.below(3)]
            mine.update({key: max(mine[key], other[key]) for key in keys if draw.chance(50)})
        txn: list[list[Any]] = []
        for key in [draw.one(*keys) for _ in range(1 + draw.below(4))]:
            if draw.chance(50):
                element += 1
                log[key].append(element)
                txn.append(["append" if lists else "w", key, element])
                if lists or draw.chance(50):
                    mine[key] = len(log[key])
            else:
                own = [value for f, k, value in txn if f != "r" and k == key]
                seen = log[key][: mine[key]] if lists or not own else own
                txn.append(["r", key, seen if lists else seen[-1] if seen else None])
        txns.append((process, txn))
    return txns


def history(txns: list[Txn]) -> list[Op]:
    ops: list[Op] = []
    for process, txn in txns:
        asked = [[f, key, None if f == "r" else value] for f, key, value in txn]
        ops.append(Op(len(ops), 0, process, "invoke", "txn", None, asked))
        ops.append(Op(len(ops), 0, process, "ok", "txn", None, txn))
    return ops


def external(txn: list[list[Any]], *, lists: bool) -> dict[str, list[int]] | None:
    """Return what a transaction read before its own writes, or None if it contradicts itself."""
    read: dict[str, list[int]] = {}
    own: dict[str, list[int]] = {}
    for f, key, value in txn:
        if f != "r":
            own.setdefault(key, []).append(value)
            continue
        seen = list(value) if lists else [] if value is None else [value]
        mine = own.get(key, [])
        if mine and not lists:
            if seen != mine[-1:]:
                return None
            continue
        if mine and seen[-len(mine) :] != mine:
            return None
        if read.setdefault(key, seen[: len(seen) - len(mine)]) != seen[: len(seen) - len(mine)]:
            return None
    return read


def explained(txns: list[Txn], *, lists: bool, causal: bool) -> bool:
    numbers = range(len(txns))
    writer = {(key, value): n for n in numbers for f, key, value in txns[n][1] if f != "r"}
    wrote = [{key: value for f, key, value in txn if f != "r"} for _, txn in txns]
    reads: list[dict[str, list[int]]] = []
    for _, txn in txns:
        read = external(txn, lists=lists)
        if read is None:
            return False
        reads.append(read)
    returned: list[dict[str, int | None]] = []
    seen: list[set[int]] = []
    for n in numbers:
        last = {key: writer[key, value[-1]] if value else None for key, value in reads[n].items()}
        if any(w is not None and (w == n or wrote[w][key] != reads[n][key][-1]) for key, w in last.items()):
            return False
        returned.append(last)
        known = {w for w in last.values() if w is not None}
        if causal:
            known |= {writer[key, value] for key, values in reads[n].items() for value in values}
            known |= {m for m in range(n) if txns[m][0] == txns[n][0]}
        seen.append(known)
    while causal and any(seen[m] - seen[n] for n in numbers for m in seen[n]):
        seen = [known.union(*(seen[m] for m in known)) for known in seen]

    def explains(order: tuple[int, ...]) -> bool:
        place = {n: at for at, n in enumerate(order)}
        final = {key: [v for n in order for f, k, v in txns[n][1] if f != "r" and k == key] for key in "xyz"}
        for n in numbers:
            whole = not lists or all(final[k][: len(v)] == v for f, k, v in txns[n][1] if f == "r")
            if not whole or any(place[m] >= place[n] for m in seen[n]):
                return False
            for key, last in returned[n].items():
                visible = [m for m in seen[n] if key in wrote[m]]
                if lists:
                    if any(wrote[m][key] not in reads[n][key] for m in visible):
                        return False
                elif last != max(visible, key=place.__getitem__, default=None):
                    return False
        return True

    return any(explains(order) for order in permutations(numbers))


@pytest.mark.parametrize("model", ["read-atomic", "causal-consistency"])
@pytest.mark.parametrize("checker", [ListAppend, RwRegister])
def test_what_is_seen_agrees_with_the_definition(checker: Any, model: str) -> None:
    lists, causal = checker is ListAppend, model == "causal-consistency"
    verdicts: list[str] = []
    types: list[str] = []
    for seed in range(1000):
        txns = drawn(seed, lists=lists)
        result = checker().check(Record(history(txns), options={"model": model}))
        if result.verdict != "unknown":
            expected = explained(txns, lists=lists, causal=causal)
            assert (result.verdict == "valid") == expected, (seed, txns, result)
            verdicts.append(result.verdict)
            types += {a.type for a in result.anomalies}
    assert min(verdicts.count("valid"), verdicts.count("invalid")) > 50
    assert types.count("fractured-read") > 15
    assert (types.count("causality-violation") > 15) == causal


SEEN_BEFORE: list[Txn] = [
    (0, [["w", "x", 1]]),
    (0, [["w", "y", 1]]),
    (1, [["r", "y", 1], ["r", "x", None]]),
    (1, [["r", "x", 1]]),
]


def test_causality_has_the_order_of_processes_and_snapshot_isolation_has_not() -> None:
    for model, verdict in (
        ("read-atomic", "valid"),
        ("snapshot-isolation", "valid"),
        ("causal-consistency", "invalid"),
        ("strong-session-snapshot-isolation", "invalid"),
    ):
        assert RwRegister().check(Record(history(SEEN_BEFORE), options={"model": model})).verdict == verdict


def test_more_processes_than_there_is_room_for_are_unknown(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(past, "CELLS_MAX", 7)
    result = RwRegister().check(Record(history(SEEN_BEFORE), options={"model": "causal-consistency"}))
    assert (result.verdict, "too many" in result.why) == ("unknown", True)


def test_of_long_histories_it_shows_read_skew_that_no_version_order_does(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(refutations, "TRANSACTIONS_MAX", 0)  # none is weighed
    each_way = [
        [["w", "x", 1], ["w", "y", 1]],
        [["w", "x", 2], ["w", "y", 2]],
        [["r", "x", 1], ["r", "y", 2]],
    ]
    known = [*SEEN_BEFORE[:2], (2, [["w", "x", 2]]), (3, [["r", "x", 1], ["w", "z", 1]])]
    known += [(1, [["r", "x", 2], ["r", "y", 1]]), (1, [["r", "x", 1]])]
    in_turn = [(0, [["w", "x", 1]]), (0, [["w", "y", 2], ["w", "x", 3]]), (1, [["r", "x", 1], ["r", "y", 2]])]
    for txns, model, found in (
        (in_turn, "read-atomic", []),
        (in_turn, "causal-consistency", ["causality-violation"]),
        (list(enumerate(each_way)), "read-atomic", ["fractured-read"]),
        (list(enumerate(each_way)), "snapshot-isolation", ["G-single"]),
        (known, "causal-consistency", ["causality-violation"]),
        (known, "snapshot-isolation", []),
        (known, "strong-session-snapshot-isolation", ["G-single-process"]),
    ):
        result = RwRegister().check(Record(history(txns), options={"model": model}))
        assert [a.type for a in result.anomalies] == found, (txns, model)
