"""docs/extending.md: a family of faults, which tests/harness/plugins/ plays in every environment."""

from __future__ import annotations

from pathlib import Path

from tests.docs import pages


def test_the_page_shows_the_family_that_is_played() -> None:
    shown = pages.files("extending.md")["twice.py"]
    assert Path(__file__).with_name("twice.py").read_text(encoding="utf-8").endswith(shown)
