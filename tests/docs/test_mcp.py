"""docs/mcp.md: agents that share notes through MCP servers, which lose them."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.command_line import Call
from tests.docs import pages
from tests.sample_size import sized


@pytest.mark.nightly
def test_the_page_word_for_word(tmp_path: Path, call: Call) -> None:
    pages.write("mcp.md", tmp_path)
    assert pages.follow("mcp.md", tmp_path, sized(call, None)) == 1
