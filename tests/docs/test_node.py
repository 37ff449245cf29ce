"""docs/your-node.md: a node that speaks Maelstrom's protocol."""

from __future__ import annotations

from pathlib import Path

from tests.docs import pages


def test_the_page_word_for_word(tmp_path: Path) -> None:
    pages.write("your-node.md", tmp_path)
    assert pages.follow("your-node.md", tmp_path) == 2
