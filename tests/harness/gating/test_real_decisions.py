"""The gate's decisions about real systems, on scripted runs."""

import math
from contextlib import nullcontext
from dataclasses import replace
from itertools import chain, cycle, repeat
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import MagicMock, Mock

import pytest

from checkers.result import Result
from harness.campaigns.calibration.observed_failures import ObservedFailure
from harness.campaigns.results import campaign_limitations
from harness.comparing.sides import WORST_UNANSWERED
from harness.diagnosis.fault_types import types_in
from harness.diagnosis.identity import Identity
from harness.errors import UsageError
from harness.executing.admission import Admission
from harness.executing.entries.journal_entry import FaultEffects
from harness.gating.answers import Answer, Finding
from harness.gating.budget import Budget
from harness.gating.change_hunt import ChangeHunt
from harness.gating.failure_findings import report_cases
from harness.gating.known_failures import BaseHistory
from harness.gating.real.asking import costs
from harness.gating.real.asking.deployment import Deployments, mixed_exceptions
from harness.gating.real.executing import runs as real_runs
from harness.gating.real.executing.runs import RealRun
from harness.gating.real.questions import RealQuestions
from harness.gating.real.shared_state import Bench
from harness.gating.real.versions.system_and_budget import Choices, Subject
from harness.gating.versions import acceptance
from harness.gating.versions.acceptance import MIXED_VERSIONS_KEY
from harness.hunting.preparing.preparation import Prepared
from harness.hunting.search_space.space import SearchSpace
from harness.limitations import Kind, Limitation
from harness.planning.spec import RunSpec
from nemeses.fault import Fault
from tests.text import mentions

LOST, STALE = "set-full:lost", "linearizability:nonlinearizable"
SPEC = RunSpec(name="kv", bin="/bin/true", env="process")


class Scripted:
    """Stands in for ``Runs``. ``script`` gets "base", "change" or the upgrade's variant, and returns fields."""

    until = math.inf
    directory = Path()

    def __init__(self, script, most=math.inf):
        self.script, self.most, self.ended = script, most, []
        self.admission = Admission(1)

    def stop(self):
        self.admission.is_closed = True

    def has_time(self):
        return len(self.ended) < self.most

    def execute(self, specs, *_order, **_options):
        found = list(map(self._run, specs.values()))
        self.ended += found
        return found

    def _run(self, spec):
        if spec.nemesis:
            family, shape = spec.nemesis[0].split(":")
            spec.nemesis, spec.faults = (
                [],
                [Fault(start_ms=1, stop_ms=2, family=family, shape=shape, target="all")],
            )
        variants = [fault.shape for fault in spec.faults if fault.family == "upgrade"]
        run = RealRun(
            spec, **self.script(variants[0] if variants else "base" if spec.upgrade_from else "change")
        )
        faults = tuple(types_in(spec.faults))
        return replace(run, failures=[Identity(failure.sign, faults=faults) for failure in run.failures])


def bench_of(script, most=math.inf):
    prepared = Prepared(SearchSpace(SPEC, ["g-set"], {}))
    return Bench.of(Subject(SPEC, "/"), prepared, Scripted(script, most), BaseHistory(), Budget())


def failing(**patterns):
    """In a pattern, L and S are the two anomalies, B is both, and ? no verdict. Its last letter repeats."""
    letters = {name: chain(pattern, repeat(pattern[-1])) for name, pattern in patterns.items()}
    fields = {
        key: {"failures": [Identity(sign) for sign in signs]}
        for key, signs in {"L": [LOST], "S": [STALE], "B": [STALE, LOST], ".": []}.items()
    }
    return lambda name: fields.get(next(letters.get(name, repeat("."))), {"unknown": "no time"})


def attributed(bench):
    bench.examine(RealRun(SPEC, failures=[Identity(LOST)]))
    answer = Answer(summary="")
    report_cases(bench.attribution, bench.attribution.cases, answer)
    return answer


@pytest.mark.parametrize(("runs", "may_be_old"), [(2, True), (math.inf, False)])
def test_a_failure_may_be_accepted_as_old_if_the_base_was_hardly_asked(runs, may_be_old):
    [finding] = attributed(bench_of(failing(change="L"), runs)).findings
    assert finding.stops
    assert finding.may_be_old == may_be_old


@pytest.mark.parametrize(
    ("lacking", "effective", "is_checked"),
    [
        (["bite"], 1, True),
        (["bite", "stats"], 1, True),
        (["bite"], 0, False),
        (["bite", "set-full"], 1, False),
    ],
)
def test_a_run_without_a_verdict_counts_only_if_its_history_was_checked(lacking, effective, is_checked):
    entry = SimpleNamespace(fault_effects={"disk": FaultEffects(effective=effective)})
    results = [Result("valid", "progress"), *(Result("unknown", name) for name in lacking)]
    assert real_runs._only_fell_short_of_plan(entry, results) == is_checked


@pytest.mark.parametrize(
    ("broken", "keys"),
    [
        ("", []),
        ("canary", ["mixed-versions"]),
        ("rollback", ["rollback"]),
        ("canary rolling rollback change", [""]),
        ("canary rolling rollback change base", []),  # data
    ],
)
def test_only_an_incompatibility_can_be_accepted(broken, keys):
    deployments = Deployments(bench_of(failing(**dict.fromkeys(broken.split(), "L"))))
    deployments.run(1)
    answer = deployments.answer([])
    assert [one.key for one in answer.findings if one.stops] == keys
    assert not answer.undecided


def test_an_upgrade_is_no_incompatibility_if_the_new_version_fails_alone_once():
    deployments = Deployments(bench_of(failing(canary="L", change=".L.")))
    deployments.run(1)
    assert [(one.stops, one.key) for one in deployments.answer([]).findings] == [(True, "")]


def test_each_workload_that_the_user_names_is_upgraded():
    bench = bench_of(failing())
    names = ["g-set", "register", "g-counter"]
    bench.subject.choices = Choices(workloads=names)
    bench.prepared = Prepared(SearchSpace(SPEC, names, {}))
    deployments = Deployments(bench)
    deployments.run(1)
    assert {run.spec.workload for run in bench.runs.ended} == set(names)
    assert mentions(deployments.answer([]).summary, *names)


@pytest.mark.parametrize(("pattern", "verdict"), [("?.", "valid"), ("?", "unknown")])
def test_an_upgrade_without_a_verdict_gets_one_more_try(pattern, verdict):
    deployments = Deployments(bench_of(failing(rolling=pattern)))
    deployments.run(1)
    assert deployments.answer([]).verdict == verdict


@pytest.mark.parametrize(("recurs", "verdict"), [(False, "valid"), (True, "invalid")])
def test_an_upgrade_that_failed_without_cpu_is_attributed_like_any_other_failure(recurs, verdict):
    failures = chain([True], repeat(recurs))
    starved = {"failures": [Identity(LOST)], "is_doubtful": True}
    deployments = Deployments(
        bench_of(lambda name: starved if name in ("rolling", "mixed") and next(failures) else {})
    )
    deployments.run(1)
    answer = deployments.answer([])
    assert (answer.verdict, len(answer.findings)) == (verdict, 1)


def test_a_new_failure_ends_the_other_questions():
    bench = bench_of(failing(change="L", canary="?"))
    deployments = Deployments(bench)
    deployments.run(1)
    assert not bench.runs.admission.is_closed
    assert attributed(bench).verdict == "invalid"
    assert bench.runs.admission.is_closed
    assert deployments.answer([]).skipped


@pytest.mark.parametrize("effective", [0, 1])
def test_the_summary_names_skipped_runs_and_partitions_without_effect(effective):
    entry = SimpleNamespace(fault_effects={"partition": FaultEffects(effective=effective, ineffective=1)})
    deployments = Deployments(bench_of(lambda _: {"entry": entry}))
    deployments.run(1)
    summary = deployments.answer([]).summary
    assert "not tested" in summary
    assert ("no effect" in summary) == (not effective)


def test_only_the_exceptions_of_mixed_clusters_are_reported(tmp_path):
    def logging(name, *errors):
        (node := tmp_path / name / "nodes/n0").mkdir(parents=True)
        traces = (f'Traceback (most recent call last):\n  File "a.py", line 1\n{error}\n' for error in errors)
        (node / "stderr.log").write_text("".join(traces))
        return [RealRun(SPEC, tmp_path / name)]

    mixed = logging("mixed", "KeyError: 'term'", "EOFError: closed", "KeyError: 'term'")
    [finding] = mixed_exceptions(mixed, logging("alone", "EOFError: closed"))
    assert mentions(finding.text, "KeyError", "2 times")


@pytest.mark.parametrize(("change", "is_a_bug"), [(".", False), ("L", True)])
def test_an_accepted_break_is_repeated_only_if_the_new_version_fails_alone(change, is_a_bug):
    bench = bench_of(failing(rollback="L", change=change))
    deployments = Deployments(bench, ["rollback"])
    deployments.run(1)
    assert [finding.key for finding in deployments.answer([]).findings] == ["rollback"] * (not is_a_bug)
    assert bench.has_new_failure == is_a_bug
    assert (sum(bool(run.failures) for run in bench.runs.ended) > 1) == is_a_bug


@pytest.mark.parametrize(
    ("rollback", "keys"), [(".", [MIXED_VERSIONS_KEY]), ("S", [MIXED_VERSIONS_KEY, "rollback"])]
)
def test_an_accepted_break_hides_no_failed_rollback(rollback, keys):
    deployments = Deployments(bench_of(failing(rolling="L", rollback=rollback)), [MIXED_VERSIONS_KEY])
    deployments.run(1)
    assert [one.key for one in deployments.answer([]).findings] == keys


def compared(metric, factors, most=math.inf, **tolerances):
    """The machine's load triples between pairs. The question has no time of its own left."""
    loads, factors = cycle([1, 1, 3, 3]), cycle(factors)

    def script(name):
        figures = dict.fromkeys(
            ("cpu", "bytes", "latency_p50", "latency_p99", WORST_UNANSWERED), 5.0 * next(loads)
        )
        figures[costs.SOURCES.get(metric, metric)] *= next(factors) if name == "change" else 1
        return {"figures": figures}

    return costs.answer(bench_of(script, most=most), 1, 0, tolerances)


@pytest.mark.nightly_except("latency_p50-factors2-invalid", "latency_p50-factors3-valid")
@pytest.mark.parametrize(
    ("metric", "factors", "verdict"),
    [
        ("cpu", [1.4, 1.6], "invalid"),
        ("bytes", [1.2], "invalid"),
        ("latency_p50", [1.5], "invalid"),
        ("latency_p50", [1.2], "valid"),
        ("latency_p99", [9], "valid"),
        ("cpu", [2, 1, 0.9, 1, 1, 1], "valid"),
        ("unanswered", [2], "invalid"),
    ],
)
def test_costs(metric, factors, verdict):
    answer = compared(metric, factors)
    assert answer.verdict == verdict
    assert [one.key for one in answer.findings] == [metric] * (verdict == "invalid")
    assert "syncs" in answer.summary.partition("not measured")[2]
    assert "syncs" not in [row[0] for row in answer.table]


@pytest.mark.parametrize("factors", [[0.6, 1.7], [0.9, 1.7, 1.7]], ids=["level", "looks-worse"])
def test_a_noisy_cost_blocks_nothing_and_its_row_says_what_it_could_hide(factors):
    answer = compared("cpu", factors, most=16)
    assert (answer.verdict, answer.warnings) == ("valid", [])
    assert mentions(answer.brief, "could hide", "70% in CPU")
    assert "undecided, up to +70%" in [row[-1] for row in answer.table]
    assert "hide" not in compared("cpu", [1], most=16).brief


def test_too_few_pairs_do_not_pass_nor_does_a_steady_rise_that_lacks_pairs_for_a_proof():
    assert compared("cpu", [1.5], most=12).verdict == "unknown"
    assert compared("cpu", [1], most=4).verdict == "unknown"
    assert compared("cpu", [1.5], most=12, cpu=100).verdict == "valid"


@pytest.mark.parametrize(("figures", "verdict"), [({"latency_p50": 1.0}, "valid"), ({}, "unknown")])
def test_an_earlier_pair_counts_and_only_served_pairs_pass(figures, verdict):
    bench = bench_of(lambda _: {"figures": figures})
    costs.add_pair(bench, 0)
    assert costs.answer(bench, 0, 0, {}).verdict == verdict
    assert [change.spec.seed for _, change in bench.without_faults] == [*range(costs.PAIRS_MIN)]


@pytest.mark.parametrize("base_starts", [True, False])
def test_the_hunt_follows_up_only_what_a_preparation_saw_on_the_change(base_starts, monkeypatch):
    seen = [ObservedFailure(why="a stale read", spec=SPEC, history=[])]

    def prepare(spec, *_, **__):
        if spec.version and not base_starts:
            raise UsageError("no node started")
        return Prepared(SearchSpace(spec, ["g-set"], {}, observed_failures=seen))

    monkeypatch.setattr("harness.gating.real.questions.prepare", prepare)
    prepared = RealQuestions(Subject(SPEC, "/"), 1, Path(), [], str)._prepare_for_change()
    assert prepared.space.observed_failures == ([] if base_starts else seen)


@pytest.mark.parametrize(("limit", "ends"), [(40, True), (60, False)])
def test_the_gate_goes_on_only_after_an_accepted_failure(limit, ends):
    lines = [acceptance.Acceptance("kv", "cpu", limit, "of checksums")]
    questions = RealQuestions(Subject(SPEC, "/"), 1, Path(), lines, str)
    bench = bench_of(failing())
    bench.is_rejected = questions._stops_change(compared("cpu", [1.5]))
    assert costs.answer(bench, 1, 0, {}).skipped == ends
    assert bool(bench.runs.ended) != ends


@pytest.mark.parametrize(("clusters", "order"), [(2, ["hunt", "costs", "hunt"]), (8, ["costs", "hunt"])])
def test_a_slowdown_ends_the_gate_only_after_the_first_turn_of_the_hunt(monkeypatch, clusters, order):
    def first_turn():
        assert not bench.has_failed
        seen.append("hunt")

    def slower(*_):
        seen.append("costs")
        return Answer(summary="", findings=[Finding(text="slower")])

    seen, bench = [], bench_of(failing())
    bench.runs.admission, bench.runs.stopping_on_error = Admission(clusters), nullcontext
    questions = RealQuestions(Subject(SPEC, "/"), 1, Path(), [], str)
    monkeypatch.setattr(questions, "_run_upgrades", lambda *_: None)
    monkeypatch.setattr(questions, "_compare_costs", slower)
    hunt = SimpleNamespace(run=lambda _: None, first_turn=SimpleNamespace(wait=first_turn))
    questions._hunt_and_compare(hunt, bench, Deployments(bench), {})
    assert seen == order
    assert bench.runs.admission.is_closed


def test_a_failed_upgrade_is_skipped_once_another_run_has_shown_a_new_failure():
    bench = bench_of(failing(change="L", rollback="L"))
    attributed(bench)
    deployments = Deployments(bench)
    deployments.run(1)
    assert deployments.answer([]).skipped


@pytest.mark.parametrize(
    ("fields", "stops", "gives_up"),
    [
        ({"failures": [Identity(STALE)]}, True, False),
        ({"failures": [Identity("progress:unavailable")]}, False, True),
        ({"unknown": "no start"}, False, True),
        ({}, False, False),
    ],
    ids=["wrong result", "outage", "no verdict", "valid"],
)
def test_tracing_excuses_an_outage_but_no_wrong_result(tmp_path, fields, stops, gives_up):
    bench = bench_of(lambda version: fields if version == "change" else {})
    subject = Mock(seconds=600, evidence=MagicMock(), marked=lambda spec: spec)
    RealQuestions(subject, 1, tmp_path, [], print)._set_up_breakpoints(bench)
    assert bench.has_failed == stops
    assert subject.watch.give_up.called == gives_up


def test_steering_and_a_checker_that_cannot_apply_are_scope_and_no_warning(monkeypatch):
    steered, skipped = (Limitation(Kind.UNTRIED, text) for text in ("3 runs left out kill", "no g-set"))
    lacks = [steered, skipped, Limitation(Kind.INAPPLICABLE, "convergence")]
    monkeypatch.setattr(campaign_limitations, "limitations", lambda *_: lacks)
    hunt = Mock(_doubts=list, _scheduler=Mock(less_tested=lambda: [steered]))
    hunt.runner.state.tried.by_workload = {}
    answer = ChangeHunt.begin_answer(hunt, "", "", may_pass=True)
    assert answer.warnings == [skipped]
    assert [one.subject for one in answer.limitations] == [one.subject for one in lacks]
