"""Each planted bug of the campaigns is caught in simulation, by all that should see it, and told from its record."""

from __future__ import annotations

from itertools import groupby
from pathlib import Path

import pytest
from msgspec.structs import replace

from harness.campaigns.defining.campaign import Overrides, load, plan
from harness.executing.planned_run import Planned
from harness.hunting.search_space.space import search_space
from harness.hunting.simulating.execute_short_runs import batch
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import Recording, execute
from nodes.systems import OWN, SYSTEMS
from tests.harness.diagnosis.runs import assert_supported
from tests.sample_size import sized

CAMPAIGNS = (Path("planted-bugs"), Path("gossip-bugs"), Path("fleet-bugs"), Path("hybrid-bugs"))
FIRST = {
    "acknowledges-before-sync": 6,
    "death-without-incarnation": 3,
    "early-change": 14,
    "ignores-lag": 3,
    "index-before-term": 11,
    "no-checksums": 5,
    "no-sessions": 3,
    "reads-before-own-commit": 2,
    "trusts-one-reply": 2,
    "unchecked-block-time": 3,
    "vote-not-persisted": 3,
}
"""seeds that show a bug which most do not; where a change has moved them, the others are tried"""
EARLY = {
    "acknowledges-before-sync",
    "always-truncates",
    "answers-out-of-order",
    "commits-earlier-terms",
    "short-read-quorum",
}
"""bugs that show within three seconds, so that a shortened run is tried first"""
FEW_REQUESTS = {
    *("index-before-term", "reads-before-own-commit", "rot-as-torn-tail", "vote-not-persisted"),
    *("accuses-across-rounds", "lock-ignored", "short-quorum", "unchecked-signatures", "unverified-state"),
    "hidden-lock",
}
"""bugs that show with a fifth of the requests, so that such a run is tried first"""
REPEATED = {
    *("unproved-valid-round", "votes-counted-twice"),
    *("counts-learners", "no-sessions", "refutes-in-vain", "snapshot-without-members", "stale-unlock"),
}
"""bugs whose anomalies tests/nodes/bft/test_short_runs.py also requires, or another bug of the same protocol"""

HUNTS = [
    list(runs)
    for campaign in CAMPAIGNS
    for _, runs in groupby(plan(load(campaign), Overrides(), str(campaign)), lambda run: run.cell)
]
IN_CAMPAIGNS = {hunt[0].spec.bug for hunt in HUNTS if hunt[0].expect == "invalid"}
ONLY_HUNTED = [(name, bug) for name in OWN for bug in SYSTEMS[name].bugs if bug not in IN_CAMPAIGNS]


@pytest.mark.parametrize(
    "hunt",
    [
        pytest.param(hunt, id=hunt[0].spec.bug, marks=[pytest.mark.nightly] * (hunt[0].spec.bug in REPEATED))
        for hunt in HUNTS
        if hunt[0].expect == "invalid"
    ],
)
def test_a_planted_bug_is_caught(hunt: list[Planned], tmp_path: Path) -> None:
    first = FIRST.get(hunt[0].spec.bug or "", 1)
    missing = set(hunt[0].signs)
    specs = sorted((run.spec for run in hunt), key=lambda spec: (spec.seed != first, spec.seed))
    if specs[0].bug in EARLY:
        specs.insert(0, replace(specs[0], time_limit=sized(3.0, specs[0].time_limit)))
    if specs[0].bug in FEW_REQUESTS:
        specs.insert(0, replace(specs[0], rate=specs[0].rate / sized(5, 1)))
    for number, spec in enumerate(specs):
        results = execute(spec, tmp_path / str(number), report=False).results
        missing -= {f"{result.checker}:{anomaly.type}" for result in results for anomaly in result.anomalies}
        if not missing:
            if spec.bug in EARLY or sized(False, True):
                assert_supported(tmp_path / str(number))
            return
    raise AssertionError(f"nobody saw {missing}")


@pytest.mark.nightly
@pytest.mark.parametrize(("system", "bug"), ONLY_HUNTED)
def test_a_bug_without_a_campaign_is_told_from_its_record(call, system: str, bug: str) -> None:
    flags = ["--first", "--seed", "1", "--jobs", "1", "--minutes", "5"]
    assert call("hunt", "--system", system, "--bug", bug, *flags).code == 1
    (minimized,) = Path("store/latest").resolve().rglob("shrunk")
    for run in (minimized.parent, minimized):
        assert_supported(run)


@pytest.mark.parametrize("name", ["raft", "gossip"])
def test_a_planted_bug_keeps_the_settings_by_which_invariants_judge_it(name: str) -> None:
    system = SYSTEMS[name]

    def settings(bug: str | None) -> object:
        return system.build("n0", ("n0", "n1", "n2", "n3"), bug, {}).config

    assert [bug for bug in system.bugs if settings(bug) != settings(None)] == []


def test_short_runs_tell_a_lack_of_local_health_from_the_setting_that_turns_it_off() -> None:
    space = search_space(RunSpec(system="gossip", bug="no-local-health"))
    [(run, _)] = batch(space, range(1, 50), first=True).failed
    config = {**run.spec.options["config"], "lifeguard": False}
    for harmless in (
        replace(run.spec, bug=None),
        replace(run.spec, options={**run.spec.options, "config": config}),
    ):
        recording = Recording(make_plan(harmless), None)
        recording.make(None)
        assert [result for result in recording.results() if result.verdict == "invalid"] == []
