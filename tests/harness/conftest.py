"""Fixtures that several directories of the harness's tests use."""

from __future__ import annotations

import pytest


@pytest.fixture
def no_code_coverage(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep hunts from measuring code coverage, which costs more than the runs of a small hunt."""
    monkeypatch.setattr(
        "harness.hunting.scheduling.simulated_scheduler.COVERAGE_INTERVAL", 1
    )  # no batch number leaves 1 over


@pytest.fixture
def no_first_pass(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let hunts pass after a few runs."""
    for scheduler in ("simulated_scheduler.SimulatedScheduler", "real_scheduler.RealScheduler"):
        monkeypatch.setattr(f"harness.hunting.scheduling.{scheduler}._is_first_pass_over", lambda _: True)
