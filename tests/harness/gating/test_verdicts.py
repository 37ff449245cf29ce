"""Which lacks leave a gate without a pass, which make it "Not tested", and which are only its scope."""

from pathlib import Path
from unittest.mock import Mock

import pytest

from harness.doctor.rows import Row, Status, conclusion
from harness.gating.answers import Answer
from harness.gating.costs.results import describe, ranked
from harness.gating.real.asking import change_coverage
from harness.gating.real.executing.runs import RealRun
from harness.gating.real.versions.system_and_budget import Choices
from harness.gating.results import skipped
from harness.gating.results.decision import TESTED, Section
from harness.gating.scope import scope_of
from harness.gating.simulated.costs import paired_runs, performance
from harness.gating.simulated.measuring.scenarios import Measurements
from harness.gating.simulated.measuring.setups import CostSetup
from harness.gating.unexecuted_statements import statements
from harness.planning.spec import RunSpec
from tests.harness.gating.projects import REFACTORED, project
from tests.text import mentions

__all__ = ["project"]  # fixtures


def test_a_generated_module_that_both_versions_share_rules_out_a_pass():
    answer = Answer(summary="")
    skipped.add_generator_inputs(answer, [])
    assert answer.verdict == "valid"
    skipped.add_generator_inputs(answer, [Path("wire.proto")])
    assert answer.verdict == "unknown"
    assert mentions(answer.undecided, "wire.proto", ".gitignore")


@pytest.mark.needs("git")
def test_without_measured_lines_a_change_is_tested_if_a_node_read_one_of_its_files(project, tmp_path_factory):
    names = ("server.js", "tool.js")
    project.commit("", **dict.fromkeys(names, "old"))
    for name in names:
        Path(name).write_text("new")
    [subject] = scope_of("main", [RunSpec(bin="sh", env="process")], None, Choices(), [], str).subjects
    tried, runs = Mock(workloads={}, shapes={}, limitations=[]), tmp_path_factory.mktemp("runs")
    words = []
    for name in ("protocol.py", *names):
        subject.evidence.by_nodes["new"].add(Path(subject.spec.version, name))
        answer = change_coverage.answer(subject, tried, [], runs, required=False)
        words.append(Section("kv", TESTED, answer).word)
    assert words == ["not tested", "warning", "not checked"]


@pytest.mark.needs("git")
@pytest.mark.parametrize(("other", "verdict"), [("server.js", "unknown"), (".gitignore", "valid")])
def test_a_line_that_ran_does_not_excuse_code_that_was_not_measured(project, monkeypatch, other, verdict):
    project.edit(REFACTORED)
    Path(other).write_text("new")
    [subject] = scope_of("main", [RunSpec(bin="sh", env="process")], None, Choices(), [], str).subjects
    monkeypatch.setattr(subject.marks, "executed", lambda _: set(statements(subject.marks.edits)))
    tried, runs = Mock(workloads={}, shapes={}, limitations=[]), [RealRun(subject.marked(subject.spec))]
    assert change_coverage.answer(subject, tried, runs, Path(), required=True).verdict == verdict
    assert change_coverage.answer(subject, tried, runs, Path(), required=False).verdict == "valid"


def simulated(measurements):
    """Return what a trial leaves undone, and its row, if the time runs out after these runs of the change."""
    base = Measurements({("latency_p50", ""): 0.01}, stall="", digest=1)
    pairs = {number: (base, change) for number, change in enumerate(measurements)}
    setup = CostSetup("steady load", RunSpec())
    trial = performance._ShortTrial(setup, performance._short_pair, {}, pairs, peers=[], field_bytes=0)
    trial.peers.append(trial)
    trial.look(last=True)
    ranking = ranked(trial.results.values())
    return paired_runs.undecided([trial], ranking), describe(ranking)


def took(*latencies):
    return [Measurements({("latency_p50", ""): latency}, stall="", digest=2) for latency in latencies]


def test_a_noisy_simulated_cost_is_scope_unlike_a_steady_rise_or_a_new_stall():
    undone, row = simulated(took(0.009, 0.015) * 3)
    assert undone is None
    assert mentions(row, "could hide", "50%", "latency")
    steady, _ = simulated(took(0.015) * 6)
    assert mentions(steady.text, "latency", "--minutes")
    stalled, _ = simulated([*took(0.01) * 5, Measurements({}, stall="n1 crashed", digest=3)])
    assert mentions(stalled.text, "--minutes")


@pytest.mark.parametrize(("has_system", "code"), [(True, 2), (False, 0)])
def test_the_doctor_is_inconclusive_if_the_gate_would_lack_a_fault(has_system, code):
    assert conclusion([Row("faults", Status.MISSING, "no root")], has_system=has_system)[0] == code
