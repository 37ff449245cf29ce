"""A refactoring is told from its nearest mistake."""

import pytest

from harness.gating import untested
from harness.gating.answers import Answer
from harness.gating.change import Change
from harness.gating.refactorings import without_refactorings

MODULE = """
class Core:
    def bump(self):
        self.n += 1
        return self.n

    def step(self, m):
        {}
"""
HELPER = "\n    def helper(self, x):|"
CASES = {
    "guard": ("if m.a and m.b > 1: go()", "if m.b <= 1 or not m.a: return|go()", "<=", "<"),
    "read": (
        "self.bump()|go(self.n)",
        "self.bump()|n = self.n|go(n)",
        "self.bump()|n = self.n",
        "n = self.n|self.bump()",
    ),
    "effect": (
        "if m and self.bump(): go()",
        "if not (m and self.bump()): return|go()",
        "m and self.bump()",
        "self.bump() and m",
    ),
    "helper": ("go(m.a)|stop()", f"self.helper(m.a){HELPER}go(x)|stop()", "go(x)|stop()", "stop()|go(x)"),
    "return": ("if m: return|go()", f"if self.helper(m): return|go(){HELPER}return x", "return x", "return"),
    "loop": ("for x in m:|  if x: go(x)", "for y in m:|  if not y: continue|  go(y)", "continue", "break"),
    "filter": ("go([x for x in m if x > 1])", "go([y for y in m if 1 < y])", "1 <", "1 <="),
    "lists": ("a = []|b = []|go(a)|return a", "a = []|b = []|c = a|go(c)|return a", "c = a", "c = b"),
    "constant": ("go(5)", "go(LIMIT)\nLIMIT = 5", "5", "6"),
    "case": ("match m:|  case A(x): go(x)", "match m:|  case A(x): y = x; go(y)", "A", "B"),
}


@pytest.fixture
def new_logic(tmp_path):
    def edits(before, after):
        for name, body in (("old", before), ("new", after)):
            (tmp_path / name).mkdir(exist_ok=True)
            (tmp_path / name / "core.py").write_text(MODULE.format(body.replace("|", "\n        ")))
        change = Change(tmp_path / "new", tmp_path / "old")
        found = without_refactorings(change, change.edits([tmp_path / "new/core.py"]), [])
        return [edit for edit in found if edit.function and edit.statements]

    return edits


@pytest.mark.parametrize(("before", "after", "right", "wrong"), CASES.values(), ids=CASES)
def test_only_a_mistake_is_new_logic(new_logic, before, after, right, wrong):
    assert not new_logic(before, after)
    assert new_logic(before, after.replace(right, wrong))


@pytest.mark.parametrize(("body", "edited"), [("a()|b()|c()", 1), ("a()|c()", 2), ("b()|a()|c()", 2)])
def test_extracted_statements_are_new_only_in_another_order(new_logic, body, edited):
    assert len(new_logic("a()|b()|c()", f"other()|self.helper(m){HELPER}{body}")) == edited


def test_a_refactoring_that_never_ran_counts_only_if_tests_are_required(new_logic):
    changed = new_logic("a()", "b()")
    assert not untested.answer(changed, (), required=False, risky=[]).findings
    assert untested.answer(changed, (), required=True, risky=[]).verdict == "invalid"


def test_a_function_that_was_barely_reached_is_marked_once(new_logic):
    changed, answer = new_logic("a()", "b()"), Answer(summary="")
    for _ in range(2):
        untested.add_barely_reached(answer, changed, 3)
    assert [one.places[0].first for one in answer.findings] == [changed[0].changed[0][0]]


@pytest.mark.parametrize(("other", "is_new"), [("", False), ("class Base:\n    def bump(self): ...", True)])
def test_a_renamed_function_is_a_refactoring_unless_its_name_has_another_use(tmp_path, other, is_new):
    for version, name in (("old", "bump"), ("new", "advance")):
        (tmp_path / version).mkdir()
        (tmp_path / version / "core.py").write_text(MODULE.format("go(self.bump())").replace("bump", name))
        (tmp_path / version / "other.py").write_text(other)
    change, files = Change(tmp_path / "new", tmp_path / "old"), [*tmp_path.glob("new/*.py")]
    assert bool(without_refactorings(change, change.edits(files), files)) == is_new
