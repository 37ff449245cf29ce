"""Fixtures that several directories of the harness's tests use."""

from __future__ import annotations

import pytest


@pytest.fixture
def no_code_coverage(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep hunts from measuring code coverage, which costs more than the runs of a small hunt."""
    monkeypatch.setattr(
        "harness.hunting.scheduling.simulated_scheduler.COVERAGE_INTERVAL", 1
    )  # no batch number leaves 1 over
