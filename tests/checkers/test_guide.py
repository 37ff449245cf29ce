"""docs/checkers.md is true: its table is that of the registry. Its worked example: tests/docs/test_checker.py."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from checkers import catalogue, registry

PAGE = Path(__file__).parents[2] / "docs" / "checkers.md"


def test_the_table_is_that_of_the_registry() -> None:
    page = PAGE.read_text(encoding="utf-8")
    hint = "the table is not up to date: splitbrain list checkers --markdown --into docs/checkers.md"
    assert catalogue.rewrite(page) == page, hint


def test_every_checker_can_be_found_by_what_a_reader_wants_to_know() -> None:
    choice = PAGE.read_text(encoding="utf-8").partition("## All checkers")[0]
    assert [
        name for name in registry.BUILT_IN if not re.search(rf"\|[^|]*`{name}`[^|]*\|$", choice, re.MULTILINE)
    ] == []


def test_every_line_says_what_a_checker_asks() -> None:
    assert [name for name in registry.BUILT_IN if not catalogue.purpose(name)] == []


def test_a_page_without_marks_is_refused() -> None:
    with pytest.raises(ValueError, match="is missing the markers"):
        catalogue.rewrite("nothing")
