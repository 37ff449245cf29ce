"""Replays without each type of fault tell which ones a simulated failure depends on."""

from __future__ import annotations

from pathlib import Path

import pytest

from harness.errors import UsageError
from harness.planning.spec import RunSpec
from harness.running.run import execute
from harness.shrinking import experiments
from harness.shrinking.experiments import BUDGET_VARIABLE, SEEDS, experiment
from harness.storage.experiments import EXPERIMENTS_FILE, read_experiments
from nemeses.fault import Fault
from tests.text import mentions

CLOCK = Fault(
    start_ms=50, stop_ms=900, family="clock", shape="jump", target="one", parameters={"offset_ms": 5}
)
LIARS = Fault(start_ms=100, stop_ms=900, family="byzantine", shape="equivocate", target=("n1",))


@pytest.fixture(autouse=True)
def unlimited(monkeypatch):
    monkeypatch.setenv(BUDGET_VARIABLE, "600")


def failing(directory: Path, *faults: Fault, **fields) -> Path:
    fields = {"time_limit": 1, **fields}
    spec = RunSpec(system="gossip", nodes=3, rate=40, seed=1, faults=list(faults), **fields)
    assert execute(spec, directory, report=False).verdict == "invalid"
    return directory


def test_the_type_that_matters_remains_and_the_run_is_unchanged(tmp_path):
    run = failing(tmp_path, CLOCK, LIARS, workload="or-set")
    before = {path: path.read_bytes() for path in run.iterdir()}
    assert experiment(run)
    found = read_experiments(run)
    assert (sorted(found.types), found.remaining) == (["byzantine", "clock"], ["byzantine"])
    assert len({replay.seed for replay in found.without("byzantine")}) == SEEDS
    assert {path: path.read_bytes() for path in run.iterdir() if path.name != EXPERIMENTS_FILE} == before
    assert not experiment(run), "the stored result is used"


def test_no_type_remains_if_the_failure_needs_no_fault(tmp_path):
    run = failing(tmp_path, CLOCK, workload="register", checkers=["linearizability"])
    experiment(run)
    assert read_experiments(run).remaining == []


@pytest.mark.parametrize(
    ("fields", "until_s"),
    [
        ({"workload": "register", "checkers": ["linearizability"]}, 1),
        ({"workload": "or-set"}, None),  # only its final reads show the failure
    ],
)
def test_replays_end_early_only_if_the_failure_shows_by_then(tmp_path, monkeypatch, fields, until_s):
    monkeypatch.setattr(experiments, "REPLAY_S_MIN", 1)
    monkeypatch.setattr(experiments, "SEEDS", 1)
    monkeypatch.setattr(experiments, "moments", lambda _: [0])
    run = failing(tmp_path, LIARS, time_limit=1.1, **fields)
    experiment(run)
    found = read_experiments(run)
    assert (found.until_s, found.remaining) == (until_s, [] if until_s else ["byzantine"])


def test_no_replay_begins_after_the_time_limit(tmp_path, monkeypatch):
    run = failing(tmp_path, CLOCK, LIARS, workload="or-set")
    monkeypatch.setenv(BUDGET_VARIABLE, "0.002")
    experiment(run)
    found = read_experiments(run)
    assert found is None or len(found.replays) == 1


@pytest.mark.parametrize("given", ["soon", "-1", "nan"])
def test_a_malformed_time_limit_is_rejected(tmp_path, monkeypatch, given):
    monkeypatch.setenv(BUDGET_VARIABLE, given)
    with pytest.raises(UsageError, match=BUDGET_VARIABLE):
        experiment(tmp_path)


@pytest.mark.nightly
def test_the_console_names_the_liars_and_the_experiment_in_fifteen_lines(tmp_path, call):
    command = (
        "test --system gossip --workload or-set --nodes 3 --time-limit 2 --interval 1 --rate 30 --seed 1"
    )
    words = [*command.split(), "--nemesis", "clock,byzantine:equivocate", "--store", str(tmp_path)]
    called = call(*words)
    assert (called.code, len(called.out.splitlines()) <= 15) == (1, True)
    cause = next(line for line in called.out.splitlines() if line.startswith("Cause"))
    assert mentions(cause, "Byzantine", "replays")
    assert mentions(called.out, "exceeds", "tolerance")
    assert mentions((tmp_path / "latest/report.html").read_text("utf-8"), "Replays point to")
