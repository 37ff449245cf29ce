"""`make fleet-demo` shows what it says."""

from __future__ import annotations

import pytest

from harness.demos.fleet_board import work


@pytest.mark.nightly
def test_six_workers_do_forty_tasks_whoever_dies(capsys):
    assert work()
    assert "40 of 40" in capsys.readouterr().out
