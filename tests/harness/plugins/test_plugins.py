"""Protocols of others: all that the harness knows of them is their description."""

from __future__ import annotations

import re
from contextlib import nullcontext
from pathlib import Path

import pytest

from checkers.result import Result
from harness.diagnosis.case import of_run
from harness.diagnosis.faults import faults
from harness.errors import UsageError
from harness.planning.spec import RunSpec
from harness.running.run import Outcome, execute
from harness.storage.run_reader import read
from nemeses.fault import Fault
from nemeses.schedule import Schedule
from nodes.description import System
from nodes.raft.system import SYSTEM as RAFT
from nodes.systems import SYSTEMS, completed
from tests.harness.live.engines import held_engine
from tests.harness.plugins.chair import SYSTEM as CHAIR
from tests.harness.plugins.installed import as_processes, package
from tests.harness.plugins.variants import BY_HAND, STORMY, TWO_LEADERS
from tests.sample_size import seeds

MEMORY = "memory = tests.harness.plugins.chair:Memory"


@pytest.fixture
def monitor(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The chair's own checker."""
    monkeypatch.syspath_prepend(str(package(tmp_path / "package", checkers=MEMORY)))


def played(monkeypatch: pytest.MonkeyPatch, system: System, folder: Path, **spec: object) -> Outcome:
    monkeypatch.setitem(SYSTEMS, system.name, completed(system))
    return execute(RunSpec(system=system.name, **spec), folder, report=False)  # type: ignore[arg-type]


# --- not Raft -------------------------------------------------------------------------------------------------


def doubtful(judged: dict[str, Result]) -> set[str]:
    """List the checkers that do not call the run valid."""
    return {name for name, result in judged.items() if result.verdict != "valid"}


@pytest.mark.usefixtures("monitor")
def test_leaders_are_who_the_description_says(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    outcome = played(monkeypatch, CHAIR, tmp_path / "run", nemesis=["kill:leader"], time_limit=6.0)
    judged = {r.checker: r for r in outcome.results}
    assert doubtful(judged) == {"takeover"}
    assert judged["elections"].coverage["leader_changes"] == outcome.summary["leader_changes"] > 0
    history = (tmp_path / "run" / "history.jsonl").read_text()
    assert '"targets":["n0"]' in history
    assert "no leader known" not in history


@pytest.mark.usefixtures("monitor")
def test_its_planted_bug_is_caught(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    outcome = played(monkeypatch, CHAIR, tmp_path / "run", nemesis=["kill:leader"], bug="forgetful")
    found = {(r.checker, a.type) for r in outcome.results for a in r.anomalies}
    assert found >= set(CHAIR.bugs["forgetful"].caught_by)


@pytest.mark.nightly
def test_the_same_as_processes(tmp_path: Path) -> None:
    flags = ("--nemesis", "kill:leader", "--time-limit", "4", "--interval", "2", "--nodes", "3")
    patient = ("--option", 'checker={"patience_s": 60}')  # a restart can take seconds on a busy machine
    chair = "chair = tests.harness.plugins.chair:SYSTEM"
    code, judged = as_processes(tmp_path, "chair", *flags, *patient, systems=chair, checkers=MEMORY)
    # whether another member takes the chair depends on how long the first one takes to start again
    assert doubtful(judged) <= {"takeover"}, {name: r.why for name, r in judged.items()}
    assert code == (2 if doubtful(judged) else 0)
    assert judged["elections"].coverage["leader_changes"] >= 1
    assert judged["memory"].coverage["starts"] > 1


def test_a_monitor_that_is_no_checker(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # Another test may have validated this system while the checker was installed.
    monkeypatch.setattr("harness.planning.system_registry._described", {})
    with pytest.raises(UsageError, match=r"chair.*monitor 'memory'"):
        played(monkeypatch, CHAIR, tmp_path / "run")


@pytest.mark.nightly
def test_faults_of_others(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    lonely = "lonely = tests.harness.plugins.lonely:FAMILY"
    monkeypatch.syspath_prepend(str(package(tmp_path / "package", nemeses=lonely)))
    outcome = played(monkeypatch, RAFT, tmp_path / "run", nemesis=["lonely"], time_limit=4.0)
    assert outcome.verdict == "valid"
    assert outcome.summary["bite"]["lonely"]["bit"] > 0


# --- a family of faults that needs a new ability of nodes -------------------------------------------------------

TWICE = {
    "nemeses": "twice = tests.docs.twice:FAMILY",
    "lies": "twice = tests.docs.twice:TWICE",
}


def told(folder: Path) -> list[tuple[str, str, str]]:
    """Return what a run's report says of the family's faults: what they did, what was seen, whether they bit."""
    found = faults(of_run(read(folder)))
    return [(f.phrase.clause, f.seen, f.bite) for f in found if f.family == "twice"]


def fault(family: str, shape: str, start_ms: int, stop_ms: int) -> Fault:
    return Fault(start_ms=start_ms, stop_ms=stop_ms, family=family, shape=shape, target=("n1",))


# the second comes to a dead node
THREE = [
    fault("twice", "one", 500, 1500),
    fault("kill", "explicit", 2000, 4500),
    fault("twice", "one", 3000, 4000),
]


@pytest.mark.nightly
@pytest.mark.parametrize(
    "env",
    [
        "sim",
        "process",
        pytest.param("docker", marks=pytest.mark.needs("docker")),
    ],
)
def test_a_family_of_others_bites_is_hidden_and_speaks_for_itself(
    tmp_path: Path,
    tmp_path_factory: pytest.TempPathFactory,
    monkeypatch: pytest.MonkeyPatch,
    env: str,
) -> None:
    Schedule(faults=THREE).dump(tmp_path / "schedule.yaml")
    flags = ("--schedule", str(tmp_path / "schedule.yaml"), "--time-limit", "5", "--nodes", "3")
    with held_engine(tmp_path_factory) if env == "docker" else nullcontext():
        code, judged = as_processes(tmp_path, "raft", *flags, env=env, **TWICE)
    assert code == 0, {name: r.why for name, r in judged.items()}
    row = judged["bite"].coverage["families"]["twice"]
    assert (row["bit"], row["hidden"], row["did_not_bite"]) == (1, 1, 0)
    run = tmp_path / "store" / "latest"
    assert told(run)[0][0] == "n1 suffered twice", "it is not installed here"
    monkeypatch.syspath_prepend(str(tmp_path / "package"))
    (clause, seen, bite), (_, _, hidden) = told(run)
    assert (clause, bite, hidden) == ("n1 answered twice", "bit", "hidden")
    assert re.fullmatch(r"n1 repeated \d+ answers", seen)


def test_a_way_to_lie_that_no_node_knows_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(str(package(tmp_path / "package", nemeses=TWICE["nemeses"])))
    with pytest.raises(UsageError, match=r"unknown .*'twice'.*equivocate"):
        played(monkeypatch, RAFT, tmp_path / "run", nemesis=["twice"], time_limit=4.0)


# --- made from Raft -------------------------------------------------------------------------------------------


def test_a_variant_of_raft_has_all_that_raft_has() -> None:
    old = completed(BY_HAND)
    assert (old.name, old.build, old.requests) == ("by-hand", BY_HAND.build, BY_HAND.requests)
    assert (old.monitors, old.bugs, old.roles) == (RAFT.monitors, RAFT.bugs, RAFT.roles)
    assert completed(CHAIR) is CHAIR


@pytest.mark.parametrize("system", [TWO_LEADERS, BY_HAND], ids=lambda system: system.name)
def test_defects_that_only_monitors_see(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, system: System
) -> None:
    for seed in seeds(30, first=7 if system is BY_HAND else 2):
        spec = {"nemesis": ["partition", "kill"], "seed": seed, "rate": 30.0}
        outcome = played(monkeypatch, system, tmp_path / str(seed), **spec)
        found = {r.checker: {a.type for a in r.anomalies} for r in outcome.results if r.verdict == "invalid"}
        if found.keys() <= {*RAFT.monitors, "invariants"} and "SingleVote" in found.get(
            "raft-invariants", ()
        ):
            return
    raise AssertionError("clients saw it each time, or nobody did")


# --- a system that never comes to rest ------------------------------------------------------------------------


@pytest.mark.nightly
def test_a_storm_ends_the_run_and_says_who(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    spec = {"nemesis": ["partition", "link"], "workload": "txn-list-append", "time_limit": 8.0}
    spec |= {"nodes": 3, "rate": 50.0, "seed": 1}
    outcome = played(monkeypatch, STORMY, tmp_path / "1", **spec)
    assert outcome.verdict == "invalid"
    storm = outcome.results[0]
    assert storm.checker == "storm"
    assert "sent append_entries to n" in storm.why
    later = [r for r in outcome.results if r.checker in ("progress", "elections", "startup")]
    assert all(r.verdict != "invalid" for r in later)
    assert played(monkeypatch, STORMY, tmp_path / "2", **spec).results[0] == storm


@pytest.mark.nightly
def test_a_storm_of_processes_ends(tmp_path: Path) -> None:
    flags = ("--nemesis", "partition,link", "--workload", "txn-list-append", "--time-limit", "10")
    code, judged = as_processes(
        tmp_path, "stormy", *flags, systems="stormy = tests.harness.plugins.variants:STORMY"
    )
    assert code == 1
    assert judged["raft-invariants"].verdict == "invalid"


def test_an_exception_in_an_installed_family_names_its_file(tmp_path, monkeypatch):
    directory = package(tmp_path / "package", nemeses="broken = broken_family:FAMILY")
    (directory / "broken_family.py").write_text(
        "from splitbrain.faults import Family, Shape\n"
        "FAMILY = Family('broken', 'fails', (Shape('one', 'one node', 1),), lambda *_: 1 / 0)\n"
    )
    monkeypatch.syspath_prepend(str(directory))
    outcome = played(monkeypatch, RAFT, tmp_path / "run", nemesis=["broken"], time_limit=4.0)
    assert outcome.verdict == "unknown"
    assert any("broken_family.py: `applied` raised ZeroDivisionError" in r.why for r in outcome.results)
