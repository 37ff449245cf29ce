"""docs/workloads.md: the client file for a job queue with leases."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.docs import pages


def test_the_page_word_for_word(tmp_path: Path) -> None:
    pages.write("workloads.md", tmp_path)
    assert pages.follow("workloads.md", tmp_path) == 1


@pytest.mark.nightly
def test_leases_that_end_early_are_found(tmp_path: Path) -> None:
    pages.write("workloads.md", tmp_path)
    service = tmp_path / "jobs.py"
    service.write_text(service.read_text().replace("until <= :now", "until <= :now + 400"))
    with pytest.raises(AssertionError, match="two-holders"):
        pages.follow("workloads.md", tmp_path)
