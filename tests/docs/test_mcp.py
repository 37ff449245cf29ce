"""docs/mcp.md: agents that share notes through MCP servers, which lose them."""

from __future__ import annotations

from pathlib import Path

from tests.docs import pages


def test_the_page_word_for_word(tmp_path: Path) -> None:
    pages.write("mcp.md", tmp_path)
    assert pages.follow("mcp.md", tmp_path) == 1
