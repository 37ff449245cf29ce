"""docs/your-system.md: a service, its client file, and an adapter of it."""

from __future__ import annotations

from pathlib import Path

import pytest

from harness.live.playground.supervised import Supervised
from tests.command_line import Call
from tests.docs import pages
from tests.sample_size import sized


@pytest.mark.nightly
def test_the_page_word_for_word(tmp_path: Path, call: Call) -> None:
    pages.write("your-system.md", tmp_path)
    try:
        assert pages.follow("your-system.md", tmp_path, sized(call, None)) == 9
    finally:
        Supervised(tmp_path / "store/clusters/play").down()
