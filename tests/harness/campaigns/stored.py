"""Stored campaigns."""

from __future__ import annotations

import msgspec

from harness.campaigns.criteria.pass_criteria import Gate, judge
from harness.campaigns.output.campaign_cards import describe_failures
from harness.campaigns.output.markdown_summary import summary
from harness.campaigns.runner import read_state
from harness.executing.entries.journal_entry import Entry, figures

CAUGHT = {"expect": "invalid", "verdict": "invalid", "caught": True, "cell": 9}


def store(directory, runs, *, has_codes=True, **fields):
    """Write a finished campaign, and return its judgement."""
    judgement = judge(Gate(), runs, [], 0)
    gate = {"passed": judgement.passed, "lines": judgement.lines}
    if has_codes:
        gate |= {"codes": judgement.codes, "runs": judgement.runs}
    write_state(directory, runs, **{"code": judgement.code, "gate": gate, "trend": [figures(runs)]} | fields)
    return judgement


def summary_of(directory, runs, **fields):
    """Write a finished campaign, and return its ``summary.md``."""
    store(directory, runs, **fields)
    state = read_state(directory)
    return summary(state, directory, describe_failures(state, directory))


def write_state(directory, runs, **fields):
    """Write ``campaign.json`` with the fields that every release has stored, and ``fields``."""
    state = {
        "name": "c", "file": "c.yaml", "state": "finished", "started": "20260101T000000Z", "seeds": "1",
        "digest": "", "code": 0, "gate": {"passed": True, "lines": ["met: invalid runs 0, at most 0"]},
        "figures": figures(msgspec.convert(runs, list[Entry])), "runs": runs, "baseline": [], "trend": [],
    }  # fmt: skip
    directory.mkdir(parents=True, exist_ok=True)
    (directory / "campaign.json").write_bytes(msgspec.json.encode(state | fields))
