"""A hunt passes only if it has done its work. Each reason against a pass has a neighbour that passes."""

from __future__ import annotations

import itertools
import re
import time
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

import splitbrain
from checkers.result import Result
from harness.cli import hunt
from harness.executing.time_and_memory_limits import SpentError
from harness.hunting.preparing import preparation
from harness.hunting.preparing.workload_trials import Trials
from harness.hunting.scheduling import scheduler, simulated_scheduler
from harness.hunting.scheduling.real_scheduler import RealScheduler
from harness.hunting.search_space.missing_faults import FaultObstacle
from harness.running.run import Recording
from tests.harness.campaigns.fakes import install
from tests.harness.hunting.scripted_hunts import SPACE, client, hunted  # noqa: F401
from tests.text import mentions

SIMULATED = ("hunt", "--workload=register", "--nodes=3", "--runs=0", "--seed=1", "--jobs=1")


@pytest.fixture
def real(call, monkeypatch):
    """Return a function that hunts scripted clusters, whose runs take their planned time on a fake clock."""
    passed_s = []
    monkeypatch.setattr(
        scheduler, "time", SimpleNamespace(monotonic=lambda: time.monotonic() + sum(passed_s))
    )

    def run(*flags, judge=lambda _: "valid", **named):
        install(monkeypatch, lambda spec: passed_s.append(spec.time_limit) or judge(spec))
        code, out = hunted(call, monkeypatch, "--clusters=1", *flags, **named)
        *_, result = (line for line in out.splitlines() if not line.startswith(("report:", "next:")))
        return code, result

    return run


def test_too_few_minutes_are_inconclusive_and_those_that_it_names_suffice(real):
    code, result = real("--minutes=0.4")
    assert (code, mentions(result, "inconclusive", "first pass", "--minutes")) == (2, True)
    assert real("--minutes", re.search(r"about (\d+)", result)[1])[0] == 0


def test_too_few_runs_are_inconclusive_and_those_that_it_names_suffice(real):
    code, result = real("--runs=2")
    assert (code, mentions(result, "inconclusive", "first pass")) == (2, True)
    assert real("--runs", re.search(r"--runs to (\d+)", result)[1])[0] == 0


def test_the_default_budget_grows_to_fit_the_first_pass(real, monkeypatch):
    monkeypatch.setattr(hunt, "MINUTES", 0.1)
    found = Trials(pending=[], served=[*SPACE.workloads, "g-counter"])
    monkeypatch.setattr("harness.hunting.scheduling.real_scheduler.try_pending", lambda *_: found)
    assert real(pending=("g-counter",))[0] == 0
    assert list(Path("store/latest/runs").glob("*g-counter-kill*"))


def test_a_workload_whose_trial_was_never_made_belongs_to_the_first_pass(real, monkeypatch):
    cut_off = Trials(pending=["g-counter"], served=SPACE.workloads)
    monkeypatch.setattr("harness.hunting.scheduling.real_scheduler.try_pending", lambda *_: cut_off)
    code, result = real("--minutes=3", pending=("g-counter",))
    assert (code, "first pass" in result) == (2, True)


def test_a_fault_that_root_would_enable_must_run_or_be_skipped(real):
    lacking = replace(SPACE, missing={"link": FaultObstacle("no root", ("run as root",))})
    code, result = real("--runs=12", space=lacking)
    assert (code, mentions(result, "as root", "--promise skip_faults=link")) == (2, True)
    assert real("--runs=12")[0] == 0


@pytest.mark.parametrize(("unknown_runs", "code"), [(1, 0), (99, 2)])
def test_a_fault_type_needs_a_run_with_a_verdict(real, unknown_runs, code):
    tries = itertools.count()

    def judge(spec):
        has_clock = any(name.startswith("clock") for name in spec.disturbances())
        return "unknown" if has_clock and next(tries) < unknown_runs else "valid"

    found, result = real("--runs=14", judge=judge)
    assert (found, "clock" in result) == (code, code == 2)


@pytest.mark.parametrize(("checker", "code"), [("linearizability", 0), ("run", 2)])
def test_one_run_that_the_client_ended_keeps_a_hunt_from_passing(real, monkeypatch, checker, code):
    def result(verdict, _checker, *rest):
        return Result(verdict, checker, *rest)

    runs = itertools.count()
    monkeypatch.setattr("tests.harness.campaigns.fakes.Result", result)
    assert real("--runs=14", judge=lambda _: "unknown" if next(runs) == 12 else "valid")[0] == code


def interrupt(*_, **__):
    raise KeyboardInterrupt


def test_an_interrupted_hunt_does_not_pass_even_after_its_first_pass(real, monkeypatch):
    new_work = RealScheduler.new_work
    monkeypatch.setattr(
        RealScheduler, "new_work", lambda self, s: (interrupt if self.runs == 12 else new_work)(self, s)
    )
    code, result = real("--runs=20")
    assert (code, mentions(result, "interrupted", "12 valid")) == (2, True)


def test_a_hunt_that_is_interrupted_while_it_prepares_is_inconclusive(call, monkeypatch):
    monkeypatch.setattr(preparation, "prepare", interrupt)
    assert call(*SIMULATED).code == 2


@pytest.fixture
def brief_pass(monkeypatch, request):
    request.getfixturevalue("no_code_coverage")
    monkeypatch.setattr(simulated_scheduler, "RUNS_MIN", 4)


@pytest.mark.usefixtures("brief_pass")
def test_a_simulated_hunt_needs_its_least_number_of_runs(call):
    called = call(*SIMULATED, "--short-runs=3")
    assert (called.code, mentions(called.out, "--short-runs to 4")) == (2, True)
    assert call(*SIMULATED, "--short-runs=4").code == 0


@pytest.mark.usefixtures("brief_pass")
def test_python_gets_an_unknown_outcome_with_the_reason():
    outcome = splitbrain.hunt(runs=2, workload="register", nodes=3, time_limit=2, rate=20)
    with pytest.raises(AssertionError, match="first pass"):
        outcome.assert_valid()


@pytest.mark.usefixtures("brief_pass")
def test_one_aborted_run_keeps_a_hunt_from_passing(call, monkeypatch):
    make, runs = Recording.make_and_check, itertools.count()

    def abort_one(recording, on_progress):
        if recording._directory is None and next(runs) == 5:
            raise SpentError("out of time")
        return make(recording, on_progress)

    monkeypatch.setattr(Recording, "make_and_check", abort_one)
    called = call(*SIMULATED, "--short-runs=6")
    assert (called.code, mentions(called.out, "out of time", "seed 6")) == (2, True)
