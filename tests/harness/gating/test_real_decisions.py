"""The gate's decisions about real systems, on scripted runs."""

import math
from contextlib import nullcontext
from itertools import chain, cycle, repeat
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.comparing.sides import WORST_UNANSWERED
from harness.diagnosis.identity import Identity
from harness.executing.admission import Admission
from harness.executing.entries.journal_entry import FaultEffects
from harness.gating.answers import Answer, Finding, Inquiry
from harness.gating.attribution import BASE, CHANGE
from harness.gating.output import reports
from harness.gating.real.asking import costs
from harness.gating.real.asking.deployment import Deployments, mixed_exceptions
from harness.gating.real.executing.runs import RealRun, Runs
from harness.gating.real.failures.findings import report_cases
from harness.gating.real.failures.repetitions import Attribution
from harness.gating.real.questions import RealQuestions
from harness.gating.real.shared_state import Bench
from harness.gating.real.versions.system_and_budget import Choices, Subject
from harness.gating.results.decision import CORRECT, Section
from harness.gating.simulated.upgrades.deployment import MIXED_VERSIONS_KEY
from harness.gating.versions import acceptance
from harness.gating.versions.change import Change
from harness.hunting.preparing.preparation import Prepared
from harness.hunting.search_space.space import SearchSpace
from harness.planning.spec import RunSpec
from harness.running.recording.resource_use import Use
from nemeses.fault import Fault
from tests.text import mentions

LOST, STALE = "set-full:lost", "linearizability:nonlinearizable"
SPEC = RunSpec(name="kv", bin="/bin/true", env="process")


class Scripted:
    """Stands in for ``Runs``. ``script`` gets "base", "change" or the upgrade's variant, and returns fields.

    No run has a verdict in the search for a frequent schedule, which test_rare_failures.py covers.
    """

    until = math.inf

    def __init__(self, script, most=math.inf):
        self.script, self.most, self.ended = script, most, []
        self.admission = Admission(1)

    def stop(self):
        self.admission.is_closed = True

    def has_time(self):
        return len(self.ended) < self.most

    def pairs_that_fit(self, _ended):
        return 1

    def execute(self, specs, *_order, **_options):
        if "search-1" in specs:
            return [RealRun(spec, unknown="not scripted") for spec in specs.values()]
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
        return RealRun(
            spec, **self.script(variants[0] if variants else "base" if spec.upgrade_from else "change")
        )


def bench_of(script, accepted=(), most=math.inf):
    subject, runs = Subject(SPEC, "/"), Scripted(script, most)
    return Bench(
        subject, Prepared(SearchSpace(SPEC, ["g-set"], {})), runs, Attribution(subject, runs, accepted, str)
    )


def failing(**patterns):
    """In a pattern, L and S are the two anomalies, B is both, and ? no verdict. Its last letter repeats."""
    letters = {name: chain(pattern, repeat(pattern[-1])) for name, pattern in patterns.items()}
    fields = {
        key: {"anomalies": signs}
        for key, signs in {"L": [LOST], "S": [STALE], "B": [STALE, LOST], ".": []}.items()
    }
    return lambda name: fields.get(next(letters.get(name, repeat("."))), {"unknown": "no time"})


def attributed(bench, *anomalies, **fields):
    bench.examine(RealRun(SPEC, anomalies=anomalies or [LOST], **fields))
    answer = Answer(summary="")
    report_cases(bench.attribution, bench.cases, answer)
    return answer


def inquiry(until=math.inf):
    return Inquiry(SPEC, "/", 1, 1, Path(), until, str)


@pytest.mark.parametrize(
    ("base", "change", "verdict", "if_accepted"),
    [
        (".", "L", "invalid", "invalid"),
        ("L.", "L", "invalid", "invalid"),
        ("S", "L", "invalid", "invalid"),
        (".", "L.L.L.L.L.L.L.L.", "invalid", "invalid"),
        ("L", "L", "valid", "valid"),
        ("....L.", "L.", "valid", "valid"),
        (".", ".", "unknown", "valid"),
        (".", ".L.", "unknown", "valid"),
        ("?", "L", "unknown", "unknown"),
    ],
)
def test_attribution(base, change, verdict, if_accepted):
    assert attributed(bench_of(failing(base=base, change=change))).verdict == verdict
    assert attributed(bench_of(failing(base=base, change=change), [LOST])).verdict == if_accepted


def test_an_old_failure_hides_no_new_one():
    [finding] = attributed(bench_of(failing(base="S", change="B")), STALE, LOST).findings
    assert finding.stops
    assert finding.anomalies == [LOST]
    bench = bench_of(failing(base="LLLLLL.", change="L"))
    assert [attributed(bench).verdict for _ in range(2)] == ["valid", "invalid"]


def test_a_base_that_always_fails_needs_one_pair_for_each_further_failure():
    bench = bench_of(failing(base="L", change="L"))
    for pairs in (6, 7):
        assert attributed(bench).verdict == "valid"
        assert len(bench.runs.ended) == 2 * pairs


def test_failures_with_one_anomaly_are_counted_together():
    bench = bench_of(failing(base=".", change=("L.L.L.L." + "." * 32) * 4))
    verdicts = [attributed(bench).verdict for _ in range(4)]
    assert (verdicts[0], verdicts[-1]) == ("unknown", "invalid")
    assert len(set(bench.cases)) == 1


def test_pairs_that_run_at_once_are_all_counted():
    bench = bench_of(failing(change="L"))
    bench.runs.pairs_that_fit = lambda _: 3
    assert attributed(bench).verdict == "invalid"
    [case] = bench.cases
    assert (case.total.failed[BASE], case.total.failed[CHANGE], case.total.rounds) == (0, 6, 6)


def light(**fields):
    spec = RunSpec(env="process", nodes=3, upgrade_from=fields.pop("upgrade_from", None))
    return RealRun(spec, entry=SimpleNamespace(use=Use(60, 1, 1)), **fields)


@pytest.mark.parametrize(("without_verdict", "pairs"), [(2, 5), (3, 1)])
def test_only_many_runs_without_a_verdict_leave_a_single_pair(without_verdict, pairs):
    runs = Runs(Admission(10), Path(), math.inf)
    ended = [light(unknown="too slow" * (number < without_verdict)) for number in range(10)]
    assert runs.pairs_that_fit(ended) == pairs


@pytest.mark.parametrize(("crash", "pairs"), [("", 1), ("log not found", 5)])
def test_a_starved_base_slows_only_the_repetitions_of_an_outage(crash, pairs):
    runs = Runs(Admission(10), Path(), math.inf)
    starved_base = light(upgrade_from="/", is_doubtful=True)
    assert runs.pairs_that_fit([light(**crashed(crash)), starved_base]) == pairs


def crashed(reason, sign="progress:dead-node"):
    return {"anomalies": [sign], "failures": [Identity(sign, crash=reason)]}


@pytest.mark.parametrize(
    ("of_base", "verdict"),
    [
        (crashed("OSError: disk full"), "valid"),
        (crashed("OSError: disk full", "startup:panic"), "valid"),
        (crashed("KeyError: term"), "unknown"),
        (crashed(""), "unknown"),
    ],
)
def test_a_rare_crash_is_old_only_if_the_base_crashed_for_that_reason(of_base, verdict):
    bench = bench_of(failing())
    bench.attribution.saw_on_base(RealRun(SPEC, **of_base))
    failures = crashed("OSError: disk full")["failures"]
    assert attributed(bench, failures[0].sign, failures=failures).verdict == verdict


@pytest.mark.parametrize(("reason", "origin"), [("OSError: disk full", "old"), ("KeyError", "undecided")])
def test_a_constant_crash_of_the_base_explains_only_itself(reason, origin):
    bench = bench_of(lambda _: crashed("OSError: disk full"))
    bench.examine(RealRun(SPEC, **crashed(reason)))
    assert list(map(bench.attribution.origin, bench.cases)) == [origin]


def test_a_crash_whose_reason_varies_is_still_new():
    reasons = map(chr, range(ord("g"), ord("z")))
    bench = bench_of(lambda name: crashed(f"panic {next(reasons) * 5}") if name == "change" else {})
    bench.examine(RealRun(SPEC, **crashed("panic")))
    assert bench.has_new_failure


@pytest.mark.parametrize(("accepted", "verdict"), [([], "unknown"), ([LOST], "valid")])
def test_a_failure_of_both_is_undecided_if_the_base_lacks_its_own_files(accepted, verdict):
    bench = bench_of(failing(base="L", change="L"), accepted)
    bench.attribution.shared = ["requirements.txt"]
    answer = attributed(bench)
    [finding] = answer.findings
    assert (answer.verdict, finding.key) == (verdict, acceptance.OF_THE_BASE + LOST)
    assert mentions(finding.text, "requirements.txt", "--build")


@pytest.mark.parametrize(
    ("reason", "verdict"), [("IndexError: entry 52", "valid"), ("KeyError: term", "unknown")]
)
def test_a_line_accepts_a_rare_crash_only_for_its_reason(reason, verdict):
    def answer(crash, accepted=()):
        [failure] = crashed(crash)["failures"]
        return attributed(bench_of(failing(), accepted), failure.sign, failures=[failure])

    [suggested] = answer("IndexError: entry 7").findings
    assert answer(reason, [suggested.key.removeprefix(acceptance.OF_THE_BASE)]).verdict == verdict


@pytest.mark.parametrize(("base", "is_elsewhere"), [(".", True), ("L", False)])
def test_a_finding_says_if_the_base_failed_only_outside_the_repetitions(base, is_elsewhere):
    bench = bench_of(failing(base=base))
    bench.attribution.saw_on_base(RealRun(SPEC, anomalies=[LOST]))
    answer = attributed(bench)
    [finding] = answer.findings
    assert answer.verdict == "valid"
    assert ("another run" in finding.text) == is_elsewhere


def test_a_failure_of_the_base_makes_a_pass_weak():
    assert attributed(bench_of(failing(base="L", change="L"))).weak
    assert attributed(bench_of(failing(), [LOST])).weak
    assert attributed(bench_of(failing()), is_doubtful=True).weak


@pytest.mark.parametrize("pairs", range(5))
def test_no_line_accepts_a_failure_that_looked_new_when_time_ran_out(pairs):
    answer = attributed(bench_of(failing(change="L"), [LOST], 2 * pairs))
    assert (answer.verdict, answer.findings[0].key) == ("unknown", "")


def test_a_side_effect_that_the_base_lacks_matters_if_it_recurs():
    for change, verdict in (("S", "valid"), ("SSSSSSBS", "unknown"), ("B", "invalid")):
        bench = bench_of(failing(base="S", change=change))
        assert attributed(bench, STALE, LOST, side_effects=[LOST]).verdict == verdict


@pytest.mark.parametrize(("base", "counted", "is_named"), [("S", LOST, True), (".", STALE, False)])
def test_the_counts_of_a_side_effect_name_it(base, counted, is_named):
    def outcome(name):
        result = failing(base=base, change="B")(name)
        return {**result, "side_effects": [LOST]} if name == "change" else result

    [finding] = attributed(bench_of(outcome), STALE, LOST, side_effects=[LOST]).findings
    assert finding.anomalies == [counted]
    assert (counted in finding.proof) == is_named


def test_a_starved_run_is_excused_only_if_it_never_recurs():
    assert attributed(bench_of(failing()), is_doubtful=True).verdict == "valid"
    assert attributed(bench_of(failing()), is_doubtful=True, outlasts_slowdown=True).verdict == "unknown"
    assert attributed(bench_of(failing(change="L.")), is_doubtful=True).verdict == "unknown"


def test_the_suggested_line_still_counts_once_it_is_in_the_base(tmp_path):
    section = Section("kv", CORRECT, attributed(bench_of(failing())))
    line = list(reports.console_lines(section))[-1].partition(".txt: ")[2].replace("REASON", "it is known")
    (tmp_path / acceptance.FILE).write_text(f"{line}\nkv cpu up to 50% because of checksums\n")
    lines = acceptance.read_unexpired(Change(tmp_path, tmp_path))
    assert len(lines) == 1
    assert acceptance.old_failures(lines, "kv") == {LOST}
    assert not acceptance.old_failures(lines, "other")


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
    deployments.run(inquiry())
    answer = deployments.answer([])
    assert [one.key for one in answer.findings if one.stops] == keys
    assert not answer.undecided


def test_an_upgrade_is_no_incompatibility_if_the_new_version_fails_alone_once():
    deployments = Deployments(bench_of(failing(canary="L", change=".L.")))
    deployments.run(inquiry())
    assert [(one.stops, one.key) for one in deployments.answer([]).findings] == [(True, "")]


def test_each_workload_that_the_user_names_is_upgraded():
    bench = bench_of(failing())
    names = ["g-set", "register", "g-counter"]
    bench.subject.choices = Choices(workloads=names)
    bench.prepared = Prepared(SearchSpace(SPEC, names, {}))
    deployments = Deployments(bench)
    deployments.run(inquiry())
    assert {run.spec.workload for run in bench.runs.ended} == set(names)
    assert mentions(deployments.answer([]).summary, *names)


@pytest.mark.parametrize(("pattern", "verdict"), [("?.", "valid"), ("?", "unknown")])
def test_an_upgrade_without_a_verdict_gets_one_more_try(pattern, verdict):
    deployments = Deployments(bench_of(failing(rolling=pattern)))
    deployments.run(inquiry())
    assert deployments.answer([]).verdict == verdict


@pytest.mark.parametrize(("recurs", "verdict"), [(False, "valid"), (True, "invalid")])
def test_an_upgrade_that_failed_without_cpu_is_attributed_like_any_other_failure(recurs, verdict):
    failures = chain([True], repeat(recurs))
    starved = {"anomalies": [LOST], "is_doubtful": True}
    deployments = Deployments(
        bench_of(lambda name: starved if name in ("rolling", "mixed") and next(failures) else {})
    )
    deployments.run(inquiry())
    answer = deployments.answer([])
    assert (answer.verdict, len(answer.findings), bool(answer.weak)) == (verdict, 1, not recurs)


def test_a_new_failure_ends_the_other_questions():
    bench = bench_of(failing(change="L", canary="?"))
    deployments = Deployments(bench)
    deployments.run(inquiry())
    assert not bench.runs.admission.is_closed
    assert attributed(bench).verdict == "invalid"
    assert bench.runs.admission.is_closed
    assert deployments.answer([]).skipped


@pytest.mark.parametrize("effective", [0, 1])
def test_the_summary_names_skipped_runs_and_partitions_without_effect(effective):
    entry = SimpleNamespace(fault_effects={"partition": FaultEffects(effective=effective, ineffective=1)})
    deployments = Deployments(bench_of(lambda _: {"entry": entry}))
    deployments.run(inquiry())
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
    deployments.run(inquiry())
    [finding] = deployments.answer([]).findings
    assert finding.key == ("" if is_a_bug else "rollback")
    assert (sum(bool(run.anomalies) for run in bench.runs.ended) > 1) == is_a_bug


@pytest.mark.parametrize(
    ("rollback", "keys"), [(".", [MIXED_VERSIONS_KEY]), ("S", [MIXED_VERSIONS_KEY, "rollback"])]
)
def test_an_accepted_break_hides_no_failed_rollback(rollback, keys):
    deployments = Deployments(bench_of(failing(rolling="L", rollback=rollback)), [MIXED_VERSIONS_KEY])
    deployments.run(inquiry())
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

    return costs.answer(inquiry(0), bench_of(script, most=most), tolerances)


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


def test_costs_that_are_still_open_do_not_pass():
    assert compared("cpu", [1.5], most=12).verdict == "unknown"
    assert compared("cpu", [1], most=4).verdict == "unknown"
    assert compared("cpu", [1.5], most=12, cpu=100).verdict == "valid"


@pytest.mark.parametrize(("figures", "verdict"), [({"latency_p50": 1.0}, "valid"), ({}, "unknown")])
def test_an_earlier_pair_counts_and_only_served_pairs_pass(figures, verdict):
    bench, asked = bench_of(lambda _: {"figures": figures}), inquiry(0)
    costs.add_pair(bench, asked.seed)
    assert costs.answer(asked, bench, {}).verdict == verdict
    assert [change.spec.seed - asked.seed for _, change in bench.without_faults] == [*range(costs.PAIRS_MIN)]


@pytest.mark.parametrize(("limit", "ends"), [(40, True), (60, False)])
def test_the_gate_goes_on_only_after_an_accepted_failure(limit, ends):
    lines = [acceptance.Acceptance("kv", "cpu", limit, "of checksums")]
    questions = RealQuestions(Subject(SPEC, "/"), 1, Path(), lines, str)
    bench = bench_of(failing())
    bench.is_rejected = questions._stops_change(compared("cpu", [1.5]))
    assert costs.answer(inquiry(0), bench, {}).skipped == ends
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
    hunt = SimpleNamespace(run=lambda _: None, await_first_turn=first_turn)
    questions._hunt_and_compare(hunt, bench, Deployments(bench), {})
    assert seen == order
    assert bench.runs.admission.is_closed


def test_a_failed_upgrade_is_skipped_once_another_run_has_shown_a_new_failure():
    bench = bench_of(failing(change="L", rollback="L"))
    attributed(bench)
    deployments = Deployments(bench)
    deployments.run(inquiry())
    assert deployments.answer([]).skipped
