"""List-append against an oracle that enumerates every cycle, on thousands of small random histories."""

from __future__ import annotations

import pytest

from checkers.history import Op
from checkers.record import Record
from checkers.txn.isolation import FORBIDDEN
from checkers.txn.list_append import ListAppend
from tests.checkers.txn.oracle import Lists, serial, told
from tests.checkers.txn.scrambling import scrambled

pytestmark = pytest.mark.nightly


UNSEEN = "would have seen all of T"

MODELS = (
    "read-uncommitted",
    "read-committed",
    "cursor-stability",
    "consistent-view",
    "snapshot-isolation",
    "repeatable-read",
    "serializable",
    "strong-session-snapshot-isolation",
    "strong-session-serializable",
    "strong-read-committed",
    "strict-serializable",
)


def explained(ops: list[Op], model: str) -> set[str]:
    """Return the anomalies that the oracle finds and the model forbids."""
    forbidden = FORBIDDEN[model]
    oracle = Lists(ops, contradictions="internal" not in forbidden, dirty="G1a" not in forbidden)
    found = (oracle.found & forbidden) | told(oracle.txns, oracle.edges, forbidden)
    if "dirty-update" not in forbidden:
        found -= {"G1a"}
    return found - ({"G-cursor"} if "G-single" in forbidden else set())


@pytest.mark.parametrize("block", range(4))
def test_list_append_agrees_with_every_cycle_enumerated(block: int) -> None:
    rejected = 0
    for seed in range(block * 1000, block * 1000 + 1000):
        ops = scrambled(seed)
        for model in (MODELS[seed % len(MODELS)], "strict-serializable"):
            result = ListAppend().check(Record(ops, options={"model": model}))
            # what no edge shows is for test_snapshots.py
            found = {a.type for a in result.anomalies if UNSEEN not in a.explanation}
            assert found == explained(ops, model), (seed, model)
            rejected += result.verdict == "invalid"
    assert 400 < rejected < 1900


def test_list_append_agrees_with_all_orders() -> None:
    """Valid means that a serial order exists, invalid that none does."""
    seen = {True: 0, False: 0}
    for seed in range(1500):
        ops = scrambled(seed)
        for model in ("strict-serializable", "serializable"):
            result = ListAppend().check(Record(ops, options={"model": model}))
            if result.verdict != "unknown":
                exists = serial(ops, strict=model.startswith("strict"))
                assert (result.verdict == "valid") == exists, (seed, model)
                seen[exists] += 1
    assert min(seen.values()) > 500
