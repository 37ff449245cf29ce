"""docs/your-protocol.md: a protocol of one's own, simulated and as processes."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from tests.command_line import Call
from tests.docs import pages
from tests.sample_size import sized


@pytest.mark.nightly
def test_the_page_word_for_word(tmp_path: Path, call: Call) -> None:
    pages.write("your-protocol.md", tmp_path)
    assert pages.follow("your-protocol.md", tmp_path, sized(call, None)) == 3
    subprocess.run([sys.executable, "duplicate.py"], cwd=tmp_path, check=True)
