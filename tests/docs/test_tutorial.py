"""docs/tutorial.md, word for word."""

from __future__ import annotations

from pathlib import Path

from tests.docs import pages


def test_the_page_word_for_word(tmp_path: Path) -> None:
    assert pages.follow("tutorial.md", tmp_path) == 4
