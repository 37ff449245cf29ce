"""``splitbrain list WHAT NAME``, and the reference pages that are made from the same explanations."""

from __future__ import annotations

import runpy
from pathlib import Path

import pytest

from harness.campaigns.criteria.pass_criteria import Gate
from harness.campaigns.defining.campaign import Campaign, Group
from harness.cli import reference
from harness.executing.planned_run import Limits
from harness.planning.run_options import OPTIONS
from harness.planning.spec import RunSpec
from nemeses import registry as nemeses
from nodes.description import REMOVED_FIELDS, System
from tests.command_line import Call

DOCS = Path(__file__).parents[3] / "docs"
FAMILIES = nemeses.BUILT_IN


@pytest.mark.parametrize(
    ("what", "page"), [("nemeses", "fault"), ("checkers", "checker"), ("workloads", "workload")]
)
def test_the_reference_page_is_current(what: str, page: str) -> None:
    text = (DOCS / f"{page}-reference.md").read_text(encoding="utf-8")
    current = reference.replaced(text, what, reference.page(what, full=True)) == text
    assert current, f"docs/{page}-reference.md is out of date; run `make reference`"


def test_every_variant_and_parameter_has_a_meaning() -> None:
    shapes = [shape for family in FAMILIES.values() for shape in family.shapes]
    assert [item.name for shape in shapes for item in (shape, *shape.parameters) if not item.doc] == []


@pytest.mark.parametrize(
    ("what", "name", "present", "absent"),
    [
        ("nemeses", "partition", ["majorities-ring", "others", "direction", "leader-minority"], "delay_us"),
        ("nemeses", "link:loss", ["loss_ppm", "1,000,000"], "delay_us"),
        ("checkers", "progress", ["dead-key", "max_recovery_s", "liveness"], "asks_all"),
        ("workloads", "lin-kv", ["cas_percent", "linearizability"], "delete"),
    ],
)
def test_one_item_is_explained(call: Call, what: str, name: str, present: list[str], absent: str) -> None:
    for flags in ([], ["--markdown"]):
        out = call("list", what, name, *flags).out
        assert [word for word in present if word not in out] == []
        assert absent not in out


@pytest.mark.parametrize(
    ("what", "source"),
    [
        ("nemeses", "def begin(host, port): pass"),
        ("checkers", "def check(operations): return []"),
        ("workloads", "requests = {'read'}\ndef request(number, random): pass"),
    ],
)
def test_a_users_file_is_explained_and_its_text_stays_text(call: Call, what: str, source: str) -> None:
    Path("mine.py").write_text(f'"""Zebras <b>\\x1b[2J"""\n{source}\n')
    plain, markdown = call("list", what, "mine.py").out, call("list", what, "mine.py", "--markdown").out
    assert "Zebras" in plain
    assert "\x1b" not in plain + markdown
    assert "<b>" not in markdown


@pytest.mark.parametrize(
    ("what", "name", "word"),
    [
        ("nemeses", "partition:brige", "bridge"),
        ("checkers", "progres", "progress"),
        ("workloads", "absent.py", "absent.py"),
        ("models", "mutex", "checkers"),
    ],
)
def test_a_wrong_name_is_rejected_in_one_line(call: Call, what: str, name: str, word: str) -> None:
    called = call("list", what, name)
    assert (called.code, called.err.count("\n")) == (254, 1)
    assert word in called.err


def test_into_replaces_only_the_table_between_the_released_markers(call: Call) -> None:
    begin = "<!-- the table of checkers: splitbrain list checkers --markdown --into docs/checkers.md -->"
    page = Path("page.md")
    page.write_text(f"before\n{begin}\nold\n<!-- the end of the table -->\nafter\n")
    assert call("list", "checkers", "--markdown", "--into", "page.md").code == 0
    assert page.read_text().splitlines()[2:-2] == call("list", "checkers", "--markdown").out.splitlines()
    page.write_text("no markers")
    assert call("list", "checkers", "--into", "page.md").code == 254
    assert page.read_text() == "no markers"


def test_the_reference_of_system_is_current_and_complete() -> None:
    text = (DOCS / "system-reference.md").read_text(encoding="utf-8")
    assert runpy.run_path(str(DOCS / "system_reference.py"))["page"]() == text, "run `make reference`"
    assert [name for name in System.__struct_fields__ if f"| `{name}` |" not in text] == [*REMOVED_FIELDS]


def test_the_reference_of_runs_is_current_and_complete() -> None:
    text = (DOCS / "run-reference.md").read_text(encoding="utf-8")
    assert runpy.run_path(str(DOCS / "run_reference.py"))["page"]() == text, "run `make reference`"
    rows = {*Campaign.__struct_fields__, *Gate.__struct_fields__, *RunSpec.__struct_fields__, *OPTIONS}
    assert [name for name in rows if f"\n| `{name}` |" not in text] == ["format"]
    assert [
        name for name in Group.__struct_fields__ + Limits.__struct_fields__ if f"`{name}`" not in text
    ] == []
