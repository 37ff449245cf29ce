"""docs/tutorial-campaign.md. ``make test`` only simulates its own two campaigns, briefly."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.command_line import Call
from tests.docs import pages

PAGE = "tutorial-campaign.md"
VARYING = pages.REAL_RUNS | {
    r"(?m)^tolerated: .*\n": "",  # depends on where the faults fall
    r"(?m)^(Linearizability violation|Stale read)\b.*": "ANOMALY",
    # A failure that shrinking had no time to move into simulation is not retried there.
    r"(?m)^recurred, .*\n| \+ up to .* of known failures": "",
}


@pytest.mark.parametrize(("name", "code"), [("three.yaml", 0), ("byzantine.yaml", 1)])
def test_the_campaigns_in_simulation(tmp_path: Path, call: Call, name: str, code: int) -> None:
    pages.write(PAGE, tmp_path)
    called = call("run", name, "--jobs", "1", "--no-shrink")
    assert called.code == code, called.out
    assert pages.warnings(called.out) == []


@pytest.mark.nightly
@pytest.mark.needs("docker")
def test_the_page(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SPLITBRAIN_STORE", "store")
    pages.write(PAGE, tmp_path)
    assert pages.follow(PAGE, tmp_path, varying=VARYING) == 4
