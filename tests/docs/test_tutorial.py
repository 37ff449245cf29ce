"""docs/tutorial.md, with shorter campaigns unless samples are large."""

from __future__ import annotations

from pathlib import Path

from tests.command_line import Call
from tests.docs import pages
from tests.sample_size import sized


def test_the_page(tmp_path: Path, call: Call) -> None:
    # One seed may miss the bug: if the killed backup restarts slowly, it may serve no stale read in that run.
    # In a store of its own, the second campaign does not replay the failure of the first.
    flags = sized(("--seeds 1 --store fixed", "--seeds 2 --no-shrink"), ("", ""))
    assert pages.follow("tutorial.md", tmp_path, sized(call, None), campaign_flags=flags) == 4
