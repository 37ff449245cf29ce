"""docs/your-system.md and docs/client-reference.md: a service, its client file, and an adapter of it."""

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


@pytest.mark.nightly
def test_the_adapter(tmp_path: Path, call: Call) -> None:
    pages.write("client-reference.md", tmp_path)
    assert pages.follow("client-reference.md", tmp_path, sized(call, None)) == 1


def test_the_checks_are_those_of_the_shop() -> None:
    shown = pages.text("your-system.md").rpartition("```python\n")[2].partition("\n```")[0]
    _imports, definitions = shown.split("\n\n\n", 1)
    assert definitions in pages.text("../examples/shop/test_shop.py")
