"""docs/tutorial.md, word for word."""

from __future__ import annotations

from pathlib import Path

from harness.cli.init_templates import WORKFLOW
from tests.docs import pages


def test_the_page_shows_the_workflow_as_it_is_written() -> None:
    assert f"```yaml\n{WORKFLOW}```" in pages.text("tutorial.md")


def test_the_page_word_for_word(tmp_path: Path) -> None:
    assert pages.follow("tutorial.md", tmp_path) == 4
