"""docs/tutorial.md, with shorter campaigns unless samples are large."""

from __future__ import annotations

from pathlib import Path

from tests.command_line import Call
from tests.docs import pages
from tests.sample_size import sized


def test_the_page(tmp_path: Path, call: Call) -> None:
    # One seed is not enough: if the killed backup restarts slowly, it may serve no stale read in that run.
    flags = sized("--seeds 2 --no-shrink", "")
    assert pages.follow("tutorial.md", tmp_path, sized(call, None), campaign_flags=flags) == 4
