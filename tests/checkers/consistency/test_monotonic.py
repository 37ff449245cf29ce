"""Keys that only grow: operations that saw several of them have an order, or are shown to have none."""

from __future__ import annotations

from itertools import pairwise, permutations
from random import Random  # noqa: TID251 - seeded, and it decides only which sights are tried

from checkers.consistency.monotonic import Monotonic, contrary
from tests.checkers.histories import History


def before(one: dict[str, int], two: dict[str, int], key: str) -> bool:
    return key in one and key in two and one[key] < two[key]


def has_order(seen: list[dict[str, int]]) -> bool:
    """Return whether some order explains all, by trying every order."""
    return any(
        not any(before(order[b], order[a], k) for b in range(len(order)) for a in range(b) for k in order[b])
        for order in permutations(seen)
    )


def test_what_has_no_order_is_found_as_by_trying_all() -> None:
    random = Random(1)
    found = 0
    for _ in range(2000):
        keys = random.sample("xyz", 3)
        seen = [
            {key: random.randrange(3) for key in keys[: random.randint(1, 3)]}
            for _ in range(random.randint(2, 5))
        ]
        cycle = contrary(seen)
        assert bool(cycle) is not has_order(seen), seen
        for (at, key), (then, _) in pairwise([*cycle, *cycle[:1]]):
            assert before(seen[at], seen[then], key)
        found += bool(cycle)
    assert 200 < found < 1800


def test_plain_reads_and_reads_of_several_keys_are_of_the_same_keys() -> None:
    h = History()
    h.done(0, "read", result=5, key="x")
    h.done(0, "read", result={"x": 4, "y": None})
    (anomaly,) = h.judge(Monotonic()).anomalies
    assert anomaly.type == "nonmonotonic-process"
    assert 'saw 4 for key "x"' in anomaly.explanation
