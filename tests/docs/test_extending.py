"""docs/extending.md: a workload, a checker, a fault and a history of one's own, word for word."""

from __future__ import annotations

from pathlib import Path

from tests.docs import pages


def test_the_page_word_for_word(tmp_path: Path) -> None:
    pages.write("extending.md", tmp_path)
    assert pages.follow("extending.md", tmp_path) == 6
    assert len(list(tmp_path.glob("store/own/latest/runs/*/nodes/n0/stderr.log"))) == 3
    assert not list(tmp_path.glob("store/own/latest/runs/*/nodes/*/data")), "valid runs keep no data"
