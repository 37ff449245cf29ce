"""The summaries of simulated failures agree with an independent reading of their records."""

from __future__ import annotations

import re
from itertools import islice
from pathlib import Path

import pytest
from msgspec.structs import replace

from harness.diagnosis.case import of_run
from harness.gating.simulated.cause.mixtures import entry_files, mirror
from harness.gating.simulated.mutation.survey import shuffled
from harness.hunting.preparing.preparation import prepare
from harness.hunting.simulating.execute_short_runs import batch
from harness.planning.other_version import in_version
from harness.planning.spec import RunSpec
from harness.running.run import execute
from harness.storage import run_reader
from harness.storage.steps_file import read_steps
from nemeses.fault import Fault
from splitbrain_loader.names import ROOT
from tests.harness.diagnosis.audit import Audit
from tests.harness.diagnosis.runs import MS, summary
from tests.harness.report.stepped import reported

MUTANTS = 2
CRASHES = {"shape": "crash-on-send", "how": "power-loss", "down_ms": 0, "nth": 3, "when": "unsynced"}
CUTS = {"shape": "isolate", "down_ms": 600, "nth": 8}
RUNS = {
    "lost appends": ("benchmarks/protocols/chain.py", "forward-before-sync", "txn-list-append", 4, CRASHES),
    "an outage": ("benchmarks/protocols/in_sync_replicas.py", "fetch-before-sync", "register", 4, CRASHES),
    "a stale read": ("raft", "short-read-quorum", "register", 3, CUTS),
}


def failing_run(folder: Path, name: str) -> Path:
    """Run a planted bug under a repeating trap, with one seed after another until it fails."""
    system, bug, workload, nodes, trap = RUNS[name]
    parameters = {key: value for key, value in trap.items() if key != "shape"} | {
        "message": "any",
        "times": 20,
    }
    fault = Fault(
        start_ms=0, stop_ms=2000, family="step", shape=trap["shape"], target="all", parameters=parameters
    )
    for seed in range(1, 30):
        spec = RunSpec(system=system, bug=bug, workload=workload, nodes=nodes, faults=[fault], seed=seed)
        spec.time_limit, spec.quiet = 1, 0
        (run := folder / str(seed)).mkdir()
        if execute(spec, run, report=False).verdict == "invalid":
            return run
    raise AssertionError(f"{bug} was not found")


@pytest.mark.parametrize(
    "name", ["lost appends", "a stale read", pytest.param("an outage", marks=pytest.mark.nightly)]
)
def test_every_event_is_in_the_record(tmp_path, name):
    run = failing_run(tmp_path, name)
    told = summary(run)
    assert 3 <= len(told.events) <= 5
    audit = Audit(run)
    assert audit.unsupported(told) == []
    for at, event in enumerate(told.events):
        for false in (
            replace(event, time=event.time + MS),
            replace(event, text=re.sub(r"\b(n|server)\d", "n9", event.text)),
        ):
            if false != event and "last" not in event.text:
                events = [*told.events[:at], false, *told.events[at + 1 :]]
                assert audit.unsupported(replace(told, events=events)), false
    assert any(event.link.startswith("#fault") for event in told.events)
    assert not re.search(r'\d\.\d{4}|\{"', "\n".join(told.lines()))


@pytest.mark.nightly
@pytest.mark.parametrize(
    "command",
    [
        "test --bug short-read-quorum --nodes 3 --nemesis partition,clock --time-limit 3 --seed 3",
        "test --system gossip --workload register --nodes 3 --time-limit 1 --seed 1",
        "hunt --bug always-truncates",
        "hunt --bug index-before-term",
        "hunt --system gossip --bug early-collection",
    ],
)
def test_a_summary_is_true_before_and_after_shrinking(call, command):
    hunting = ["--first", "--no-shrink", "--seed", "1", "--jobs", "1"] if command.startswith("hunt") else []
    assert call(*command.split(), *hunting).code == 1
    assert call("shrink", "latest", "--jobs", "1", "--minutes", "0.15").code == 0
    (minimized,) = Path("store/latest").resolve().rglob("shrunk")
    for run in (minimized.parent, minimized):
        assert Audit(run).unsupported(summary(run)) == []
    assert Audit(minimized).unsupported_size(of_run(run_reader.read(minimized)).size) == []


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("system", "functions"),
    [
        ("raft", ["_on_vote", "_advance_commit", "_first_new", "_send_heartbeats"]),
        ("gossip", ["is_news", "apply", "_last", "_watch"]),
        ("bft", ["_like"]),
    ],
)
def test_the_reports_of_generated_mutants_are_true(tmp_path, system, functions):
    failures = list(islice(failing_mutants(tmp_path, system, functions), MUTANTS))
    assert len(failures) == MUTANTS
    for number, spec in enumerate(failures):
        (run := tmp_path / f"run{number}").mkdir()
        reported(spec, run)
        audit = Audit(run)
        assert audit.unsupported(summary(run)) == []
        assert audit.misplaced(read_steps(run).steps) == []


def failing_mutants(directory, system, functions):
    """Yield a failing run for each mutant of these functions that a few short runs expose."""
    space = prepare(RunSpec(system=system)).space
    for number, mutant in enumerate(shuffled(space.base, functions, 1)):
        tree = directory / f"mutant{number}"
        files = {file: file.read_bytes() for file in entry_files(space.base)}
        mirror(ROOT, tree, files | {Path(mutant.trigger.file): mutant.source()})
        made = batch(replace(space, base=in_version(space.base, str(tree))), range(1, 7), first=True)
        yield from (run.spec for run, _ in made.failed[:1])
