"""Stored campaigns."""

from __future__ import annotations

import msgspec

from harness.campaigns.gate import Gate, judge
from harness.campaigns.journal_entry import figures

CAUGHT = {"expect": "invalid", "verdict": "invalid", "caught": True, "cell": 9}


def store(directory, runs, *, has_codes=True):
    """Write a finished campaign, and return its judgement."""
    judgement = judge(Gate(), runs, [], 0)
    gate = {"passed": judgement.passed, "lines": judgement.lines}
    if has_codes:
        gate["codes"] = judgement.codes
    state = {"name": "c", "code": judgement.code, "gate": gate, "runs": runs, "trend": [figures(runs)]}
    (directory / "campaign.json").write_bytes(msgspec.json.encode(state))
    return judgement
