"""examples/job_queue: the client file for a job queue with leases."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.command_line import Call
from tests.docs import pages
from tests.sample_size import sized

PAGE = "../examples/job_queue/README.md"


@pytest.fixture
def example(tmp_path: Path) -> Path:
    return shutil.copytree((pages.DOCS / PAGE).parent, tmp_path / "example")


@pytest.mark.nightly
def test_the_page_word_for_word(example: Path, call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(example)
    assert pages.follow(PAGE, example, sized(call, None)) == 1


@pytest.mark.nightly
def test_leases_that_end_early_are_found(example: Path) -> None:
    service = example / "jobs.py"
    service.write_text(service.read_text().replace("until <= :now", "until <= :now + 400"))
    with pytest.raises(AssertionError, match="two-holders"):
        pages.follow(PAGE, example)
