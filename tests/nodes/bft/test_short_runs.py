"""Short runs of Tendermint in which the Byzantine nodes say anything that their keys allow."""

from __future__ import annotations

from itertools import islice

import pytest
from msgspec.structs import replace

from harness.diagnosis.severity import signatures
from harness.hunting.recipes.simulated.short_runs import FRESH_RECIPES, short_run
from harness.hunting.search_space.space import search_space
from harness.hunting.simulating.execute_short_runs import batch
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import Recording
from nodes.bft.bugs import BUGS
from nodes.bft.ledger import Ledger
from tests.sample_size import seeds, sized

SEEDS_MAX = 5000
FIRST = {"votes-counted-twice": 7, "unproved-valid-round": 363}


@pytest.fixture(autouse=True)
def only_fresh_runs(monkeypatch):
    monkeypatch.setattr("harness.hunting.simulating.execute_short_runs.RECIPES", FRESH_RECIPES)


def improvised(bug=None, first=0, **stated):
    """Execute those short runs that have the fault ``byzantine:improvise``, and yield their results."""
    space = replace(search_space(RunSpec(system="bft", bug=bug, **stated)), stated=frozenset(stated))
    for seed in seeds(SEEDS_MAX, first):
        if any(fault.shape == "improvise" for fault in short_run(space, seed).faults):
            yield batch(space, range(seed, seed + 1))


def anomalies(spec):
    recording = Recording(make_plan(spec), None)
    recording.make(None)
    return set(signatures(recording.results()))


@pytest.mark.nightly_except("5")
@pytest.mark.parametrize(
    ("nodes", "runs"), [(4, sized(12, 400)), (5, sized(5, 100)), (7, sized(2, 100))], ids=["4", "5", "7"]
)
def test_honest_nodes_agree_never_look_guilty_and_make_progress(nodes, runs):
    made = list(islice(improvised(nodes=nodes), runs))
    assert not [failure for one in made for failure in one.failed]
    assert sum(one.totals.valid for one in made) >= runs / 2
    assert any("byzantine:improvise" in one.totals.shapes for one in made)


@pytest.mark.parametrize(
    "bug",
    [
        "votes-counted-twice",
        "unproved-valid-round",
        pytest.param("lock-ignored", marks=pytest.mark.nightly),
        pytest.param("hidden-lock", marks=pytest.mark.nightly),
        pytest.param("stale-unlock", marks=pytest.mark.nightly),
    ],
)
def test_short_runs_catch_a_weakened_rule(bug):
    expected = {f"{checker}:{anomaly}" for checker, anomaly in BUGS[bug].caught_by}
    runs = improvised(bug, FIRST.get(bug, 0))
    assert any(expected & anomalies(run.spec) for made in runs for run, _ in made.failed)


def test_short_runs_catch_a_request_that_is_accepted_twice_in_one_batch(monkeypatch):
    def is_valid(ledger, batch, *rest, strict=Ledger.is_valid):
        return strict(ledger, tuple({command.identity: command for command in batch}.values()), *rest)

    monkeypatch.setattr(Ledger, "is_valid", is_valid)
    assert any(made.failed for made in islice(improvised(first=113), 100))


def test_short_runs_catch_a_request_that_hosts_would_reject(monkeypatch):
    for module in ("core", "pool"):
        monkeypatch.setattr(f"nodes.bft.{module}.is_admissible", lambda _: True)
    assert any(made.failed for made in islice(improvised(first=155), 100))
