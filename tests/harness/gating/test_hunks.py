"""Every mixture of two versions is a program that runs."""

from __future__ import annotations

from harness.gating.simulated.cause.hunks import SplitChange


def reverted(old, new):
    """Yield the globals of the new version with each of its hunks reverted."""
    change = SplitChange({"mine.py": (old.encode(), new.encode())})
    for hunk in change.hunks:
        namespace = {}
        exec(change.sources([hunk])["mine.py"], namespace)
        yield namespace


def test_a_changed_type_alias_is_one_hunk():
    [mixture] = reverted("type Term = int", "type Term = str")
    assert mixture["Term"].__value__ is int


def test_a_renamed_variable_is_renamed_in_a_template_too():
    old = "def f(term):\n    return t'{term}', 1"
    [mixture] = reverted(old, old.replace("term", "epoch").replace("1", "2"))
    template, number = mixture["f"](7)
    assert (template.values, number) == ((7,), 1)
