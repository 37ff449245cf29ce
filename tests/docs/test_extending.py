"""docs/extending.md: a workload, a checker, a fault and a history of one's own, word for word."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.command_line import Call
from tests.docs import pages
from tests.sample_size import sized


@pytest.mark.nightly
def test_the_page_word_for_word(tmp_path: Path, call: Call) -> None:
    pages.write("extending.md", tmp_path)
    assert pages.follow("extending.md", tmp_path, sized(call, None)) == 5
    assert len(list(tmp_path.glob("store/own/latest/runs/*/nodes/n0/stderr.log"))) == 3
    assert not list(tmp_path.glob("store/own/latest/runs/*/nodes/*/data")), "valid runs keep no data"
