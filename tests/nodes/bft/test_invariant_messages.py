"""A violated invariant is explained without the protocol's internal values."""

from __future__ import annotations

from harness.planning.spec import RunSpec
from harness.running.run import execute


def test_the_lack_of_a_valid_round_is_not_shown_as_a_number(tmp_path):
    spec = RunSpec(system="bft", bug="short-quorum", nodes=4, time_limit=0.2, rate=20, seed=1)
    results = execute(spec, tmp_path, report=False).results
    text = " ".join(anomaly.explanation for result in results for anomaly in result.anomalies)
    assert "no valid round" in text
    assert "round -1" not in text
