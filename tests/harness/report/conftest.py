"""The browser and the stored runs that the tests of a run's page share."""

from __future__ import annotations

import pytest

from harness.report import run_report
from tests.harness.report import chromium, stepped, synthetic
from tests.harness.report.node_logs import JSON_WARNING, TRACEBACK, write_log


@pytest.fixture(scope="package")
def page():
    with chromium.browser() as found:
        yield found


@pytest.fixture(scope="package")
def failed(tmp_path_factory):
    """Return a failed run with faults, roles and logs, and the path of its report."""
    directory = tmp_path_factory.mktemp("failed")
    run = synthetic.make(directory, "linearizability", 1000)
    chatter = [(2 + n / 100, f"served page {n}") for n in range(200)]
    write_log(
        directory, [(0.1, "listening"), *((0.55, line) for line in TRACEBACK), (1.6, JSON_WARNING), *chatter]
    )
    return run, run_report(directory)


@pytest.fixture(scope="package")
def raft(tmp_path_factory):
    """Return the report of a simulated failure with steps."""
    return stepped.reported(stepped.ROUNDS, tmp_path_factory.mktemp("raft"))
