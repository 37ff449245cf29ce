"""docs/your-node.md: a node that speaks Maelstrom's protocol."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.command_line import Call
from tests.docs import pages
from tests.sample_size import sized


@pytest.mark.nightly
def test_the_page_word_for_word(tmp_path: Path, call: Call) -> None:
    pages.write("your-node.md", tmp_path)
    assert pages.follow("your-node.md", tmp_path, sized(call, None)) == 2
