"""Each limit on a request rejects one that is just beyond it, and accepts one that is just within."""

from __future__ import annotations

import pytest

from nodes.request_limits import BYTES_MAX, NESTED_MAX, rejection
from tests.nodes.nesting import nested

ROOM = BYTES_MAX - len('["c1",{"value":""}]')


@pytest.mark.parametrize(
    ("within", "beyond", "text"),
    [
        (nested(NESTED_MAX - 1), nested(NESTED_MAX), "nested more than 200 deep"),
        (nested(NESTED_MAX - 1, dict), nested(NESTED_MAX, dict), "nested more than 200 deep"),
        ([[]] * 1000, nested(5000), "nested more than 200 deep"),
        ((1 << 64) - 1, 1 << 64, "64 bits"),
        (-(1 << 63), -(1 << 63) - 1, "64 bits"),
        ("v" * ROOM, "v" * (ROOM + 1), "8388609 bytes"),
        ("\0" * (ROOM // 6), "\0" * (ROOM // 6 + 1), "expected at most 8388608"),
        ("\U0001f600", "\ud83d", "not JSON"),
    ],
    ids=["lists", "objects", "beyond the stack", "large", "negative", "size", "size as JSON", "surrogate"],
)
def test_a_limit(within, beyond, text):
    assert rejection("c1", {"value": within}) is None
    rejected = rejection("c1", {"value": beyond})
    assert rejected["code"] == 12
    assert text in rejected["text"]


def test_the_name_of_the_client_counts():
    assert "expected at most" in rejection("c" * BYTES_MAX, {"type": "read"})["text"]
