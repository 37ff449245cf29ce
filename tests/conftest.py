"""Shared by all tests: in continuous integration only tests marked ``external`` may be skipped."""

from __future__ import annotations

import os
from collections.abc import Iterator
from typing import Any

import pytest
from hypothesis import HealthCheck, settings

from tests.command_line import call

__all__ = ["call"]

# a busy machine is no defect, so Hypothesis sets no deadline
settings.register_profile("house", deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.load_profile("house")

STRICT = os.environ.get("SPLITBRAIN_NO_SKIPS") == "1"


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Iterator[None]:
    """Turn a skip without that mark into a failure if ``SPLITBRAIN_NO_SKIPS=1``: something is not installed."""
    outcome: Any = yield
    report: pytest.TestReport = outcome.get_result()
    external = item.get_closest_marker("external") is not None
    if external:
        report.user_properties.append(("external", item.nodeid))
    if STRICT and report.skipped and not external and not hasattr(report, "wasxfail"):
        reason = report.longrepr[2] if isinstance(report.longrepr, tuple) else report.longrepr
        report.outcome = "failed"
        report.longrepr = f"{item.nodeid}: nothing may be skipped here: {reason}"


def pytest_terminal_summary(terminalreporter: Any) -> None:
    """List the tests that need other people's programs or files, with their results."""
    rows = sorted(
        f"{status}: {report.nodeid}"
        for status in ("passed", "failed", "skipped")
        for report in terminalreporter.stats.get(status, [])
        if any(name == "external" for name, _ in getattr(report, "user_properties", []))
        and (report.when == "call" or status == "skipped")
    )
    if rows:
        terminalreporter.write_line(f"external tests: {len(rows)}")
        for row in rows:
            terminalreporter.write_line(f"  {row}")
