"""How the actions of a step are shortened."""

from __future__ import annotations

import ast
import re

import pytest

from harness.gating.simulated.cause.harmful_step import TEXT_MAX, _from_difference, _short

VALUES = [[(n, {"type": "it's (a [b", "key": b"}" * n}) for n in range(9)], {"k": ["x" * 200]}]


@pytest.mark.parametrize("value", VALUES)
def test_a_cut_leaves_no_bracket_or_quote_open(value):
    for padding in range(TEXT_MAX):
        shown = _short(f"writes{'s' * padding}({value!r})")
        assert "\u2026" in shown
        outside_strings = re.sub(r"\"[^\"]*\"|'[^']*'", "", shown)
        assert not {'"', "'"} & set(outside_strings)
        assert all(
            outside_strings.count(left) == outside_strings.count(right) for left, right in ("()", "[]", "{}")
        )


def test_cuts_at_either_end_keep_the_nesting():
    text = repr([("a]", [n, "x" * 9]) for n in range(20)])
    assert ast.literal_eval(_short(text).replace("\u2026", "..."))[0] == ("a]", [0, "x" * 9])
    shown = _from_difference(repr([[*range(30), 1]]), repr([[*range(30), 2]]))
    assert shown.startswith("[[\u2026")
    assert shown.endswith("29, 1]]")
