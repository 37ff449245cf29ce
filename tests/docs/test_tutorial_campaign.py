"""docs/tutorial-campaign.md. ``make test`` only simulates its own campaign."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.command_line import Call
from tests.docs import pages

PAGE = "tutorial-campaign.md"
VARYING = pages.REAL_RUNS | {
    r"(?m)^tolerated: .*\n": "",  # depends on where the faults fall
}


def test_the_campaign_in_simulation(tmp_path: Path, call: Call) -> None:
    pages.write(PAGE, tmp_path)
    called = call("run", "three.yaml", "--jobs", "1", "--no-shrink")
    assert called.code == 0, called.out
    assert pages.warnings(called.out) == []


@pytest.mark.nightly
@pytest.mark.needs("docker")
def test_the_page(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SPLITBRAIN_STORE", "store")
    pages.write(PAGE, tmp_path)
    assert pages.follow(PAGE, tmp_path, varying=VARYING) == 3
