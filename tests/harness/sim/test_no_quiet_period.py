"""A run without a quiet period accuses no sound cluster."""

from __future__ import annotations

from harness.planning.spec import RunSpec
from harness.running.run import execute
from workloads.invocation import Invocation


def test_followers_that_lag_by_a_heartbeat_are_not_left_behind(tmp_path):
    last = Invocation(at_us=700_000, client=0, f="write", key=0, value=1)
    spec = RunSpec(operations=[last], nodes=3, time_limit=1, quiet=0)
    results = execute(spec, tmp_path, report=False).results
    assert [result.checker for result in results if result.verdict == "invalid"] == []
