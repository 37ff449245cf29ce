"""Each workload provokes the bugs that the reference says it finds."""

from __future__ import annotations

import re

import pytest

from tests.workloads.guarantees.claims import CASES, CLAIMS, Case
from workloads.registry import WORKLOADS

SAMPLE = {
    "store/compares-nothing/1",
    "kafka/forgets-commits-when-idle/1",
    "or-sets/repeats:remove/1",
    "mv-register/drops:write/1",
    "lock/acknowledges:use/1",
    "election/frees-successor:resign/1",
    "lease/frees-successor:release/1",
    "lease/accepts-until-replaced:use/3",
    "lease/has-one-error-code/1",
}
"""cases that need a request which the workload sends on purpose"""


@pytest.mark.parametrize("name", WORKLOADS)
def test_every_claim_of_the_reference_has_a_bug(name):
    [sentence] = re.findall(r"[Ff]inds ([^.]+)\.", WORKLOADS[name].doc)
    claims = re.split(r",? and |,? or |, ", sentence)
    assert set(claims) == CLAIMS.get(name, {}).keys(), "add a row to claims.py"
    assert all(bugs and all(bug.anomaly for bug in bugs) for bugs in CLAIMS[name].values())


def test_the_sample_names_cases():
    assert {case.name for case in CASES} >= SAMPLE


@pytest.mark.parametrize(
    "case",
    [
        pytest.param(case, id=case.name, marks=() if case.name in SAMPLE else pytest.mark.nightly)
        for case in CASES
    ],
)
def test_a_default_run_fails_exactly_if_the_service_has_a_bug(case: Case):
    trial = case.run()
    assert case.is_right(trial), f"expected {case.bug.anomaly or 'a valid run'}, got {trial}"
