"""The warnings of a campaign's valid runs."""

from __future__ import annotations

import re

import pytest

from checkers.liveness.availability import MOSTLY_DOWN
from harness.campaigns.results.campaign_limitations import limitations
from harness.campaigns.results.hunt_coverage import Reason, ShortRuns, Tried
from harness.executing.entries.journal_entry import Entry
from harness.executing.entries.workload_totals import CheckedScope
from harness.limitations import Kind
from harness.planning.long_fault import Remedy


def valid(number: int, why: str, reason: str) -> Entry:
    return Entry(
        number=number,
        cell=0,
        group="",
        expect="valid",
        folder=f"runs/{number}",
        seed=number,
        system="raft",
        bug=None,
        workload="lease",
        nemesis=[],
        env="sim",
        verdict="valid",
        why=why,
        reason=reason,
    )


def test_warnings_are_merged_by_their_reason_and_not_by_their_text():
    entries = [
        valid(1, "one", "no-takeover"),
        valid(2, "one", "no-lease-contention"),
        valid(3, "other", "no-takeover"),
        valid(4, "", ""),
    ]
    assert [re.findall(r"\b\d+ valid|runs/\d+|one$", one.line) for one in limitations(entries)] == [
        ["2 valid", "runs/1", "one"],
        ["1 valid", "runs/2", "one"],
    ]


@pytest.mark.parametrize(("odd", "kinds"), [(1, set()), (20, {Kind.CHECKER_WARNING})])
def test_a_hunt_warns_of_runs_that_tested_little_only_if_they_are_many(odd, kinds):
    short = ShortRuns(valid=100, unknowns={"sessions": Reason(odd, 1, "no key was read twice")})
    runs = [valid(number, "hardly served", MOSTLY_DOWN) for number in range(odd)]
    assert {one.kind for one in limitations(runs, Tried(workloads={}, shapes={}, short=short))} == kinds


@pytest.mark.parametrize(
    ("env", "long", "warns"),
    [("process", 0, True), ("process", 1, True), ("process", 2, False), ("sim", 0, False)],
)
def test_a_real_hunt_warns_if_hardly_any_fault_was_long(env, long, warns):
    runs = [valid(number, "", "") for number in range(15)]
    for run in runs:
        run.env, run.longer_faults = env, Remedy("faults", 50)
        run.scope = CheckedScope(short_faults=run.number >= long, long_fault=run.number < long)
    found = limitations(runs, Tried(workloads={}, shapes={}))
    assert [(one.kind, ":50s" in one.remedy) for one in found] == [(Kind.FAULTS_SHORT, True)] * warns
