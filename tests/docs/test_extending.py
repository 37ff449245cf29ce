"""docs/extending.md: a workload, a checker, a fault and a history of one's own, word for word."""

from __future__ import annotations

from pathlib import Path

from harness.cli.init_templates import WORKLOAD
from tests.docs import pages


def test_the_page_shows_the_workload_as_it_is_written() -> None:
    assert f"```python\n{WORKLOAD}```" in pages.text("extending.md")


def test_the_page_word_for_word(tmp_path: Path) -> None:
    pages.write("extending.md", tmp_path)
    assert pages.follow("extending.md", tmp_path) == 6
    assert len(list(tmp_path.glob("store/own/latest/runs/*/nodes/n0/stderr.log"))) == 3
    assert not list(tmp_path.glob("store/own/latest/runs/*/nodes/*/data")), "valid runs keep no data"
