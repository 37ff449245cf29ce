"""docs/tutorial.md, with shorter campaigns unless samples are large."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.command_line import Call
from tests.docs import pages
from tests.golden import screen_lines, without_progress
from tests.sample_size import sized


def test_the_page(tmp_path: Path, call: Call) -> None:
    # One seed may miss the bug: if the killed backup restarts slowly, it may serve no stale read in that run.
    # In a store of its own, the second campaign does not replay the failure of the first.
    flags = sized(("--seeds 1 --store fixed", "--seeds 2 --no-shrink"), ("", ""))
    assert pages.follow("tutorial.md", tmp_path, sized(call, None), campaign_flags=flags) == 4


@pytest.mark.nightly
def test_the_failure_is_short(call: Call) -> None:
    call("init", "--example")
    called = call("run", "splitbrain/campaign.yaml")
    assert called.code == 1
    assert screen_lines(called.out) <= 15, called.out
    assert len(without_progress(called.out).split()) <= 150, called.out
