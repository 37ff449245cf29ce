"""The rule that decides whose failure it is, on scripted runs."""

import math
from collections import Counter
from itertools import chain, repeat
from pathlib import Path

import pytest
from msgspec.structs import replace

from benchmarks.detection.attribution import Situation, stopped
from harness.diagnosis.fault_types import types_in
from harness.diagnosis.identity import Identity
from harness.failures import accepted_lines, committed_records
from harness.failures.known import Known
from harness.failures.record import Record, Reproducer, Seen, failure_id
from harness.gating.answers import Answer
from harness.gating.attribution import Attribution
from harness.gating.budget import Budget
from harness.gating.failure_findings import report_cases
from harness.gating.known_failures import BaseHistory, KnownFailures
from harness.gating.output import summary
from harness.gating.results.decision import CORRECT, Section
from harness.gating.rounds import BASE, CHANGE, MIXED, UPGRADING, Backend, ObservedRun
from harness.planning.spec import RunSpec
from harness.storage.store import Store
from nemeses.fault import Fault
from tests.harness.gating.projects import git
from tests.sample_size import sized
from tests.text import mentions

LOST, STALE = "set-full:lost", "linearizability:nonlinearizable"
SETUP = RunSpec(name="kv", bin="kv", env="process")
ID = failure_id("kv", LOST)
GATES = sized(40, 1000)
RUN_S = 10


def under(*types):
    faults = [
        Fault(start_ms=1000 * number, stop_ms=1000 * number + 500, family=name, shape="one", target="one")
        for number, name in enumerate(types, 1)
    ]
    return replace(SETUP, faults=faults)


def run_of(spec, *signs, **fields):
    """Return a run whose failure followed all its faults."""
    failures = [Identity(signs[0], also=signs[1:], faults=tuple(types_in(spec.faults)))] if signs else []
    return ObservedRun(spec, failures=failures, **fields)


class Scripted(Backend):
    """Each arm is a function from a run's fault types to its anomalies, or a pattern whose last letter repeats."""

    def __init__(self, **arms):
        self.scripts = {arm: pattern(how) if isinstance(how, str) else how for arm, how in arms.items()}
        self.runs, self.elapsed_s, self.others = Counter(), 0.0, []

    def in_arm(self, spec, _arm):
        return spec

    def rounds_max(self, _spec):
        return 40

    def stronger(self, _run, _failure):
        return self.others

    def execute(self, specs, arms):
        self.runs.update([*arms] * len(specs))
        self.elapsed_s += RUN_S
        return [{arm: run_of(spec, *self._signs(arm, spec)) for arm in arms} for spec in specs]

    def _signs(self, arm, spec):
        return self.scripts[arm](types_in(spec.faults)) if arm in self.scripts else ()


def pattern(letters):
    remaining = chain(letters, repeat(letters[-1]))
    return lambda _types: {"L": [LOST], "S": [STALE], "B": [LOST, STALE], ".": []}[next(remaining)]


def after(fault):
    return lambda types: [LOST] * (fault in types)


def record(state="accepted", needs="kill", rate=(0, 0), **fields):
    reproducer = Reproducer(sign=LOST, faults=[needs], failed=rate[0], runs=rate[1], spec=under(needs))
    known = Record(id=ID, title="Lost", system="kv", key=LOST, needs=[[needs]], reproducer=reproducer)
    return replace(known, state=state, because="it is old" * (state == "accepted"), **fields)


def gate(backend, *records, seconds=math.inf, history=None):
    known = KnownFailures(SETUP, history or BaseHistory(), None if history else Known(records))
    clock = (lambda: backend.elapsed_s) if seconds < math.inf else (lambda: 0.0)
    return Attribution(backend, known, Budget(seconds, clock))


def answer_to(attribution, *runs):
    for run in runs or [run_of(under("kill"), LOST)]:
        attribution.examine(run)
    answer = Answer(summary="")
    report_cases(attribution, attribution.cases, answer)
    return answer


def offers(finding):
    return " ".join(action.text for action in summary.actions(Section("kv", CORRECT, None), finding))


@pytest.mark.parametrize(
    ("base", "change", "verdict", "if_accepted"),
    [
        (".", "L", "invalid", "invalid"),
        ("L.", "L", "invalid", "invalid"),
        ("S", "L", "invalid", "invalid"),
        ("L", "L", "valid", "valid"),
        ("....L.", "L.", "valid", "valid"),
        (".", ".", "invalid", "valid"),
        (".", ".L.", "invalid", "valid"),
    ],
)
def test_a_failure_stops_the_change_unless_the_base_has_it_about_as_often(base, change, verdict, if_accepted):
    assert answer_to(gate(Scripted(base=base, change=change))).verdict == verdict
    assert answer_to(gate(Scripted(base=base, change=change), record())).verdict == if_accepted


def test_a_failure_that_recurs_ends_the_gate_after_five_rounds():
    attribution = gate(Scripted(change="L"))
    [finding] = answer_to(attribution).findings
    assert (attribution.is_decided, attribution.backend.runs[BASE]) == (True, 5)
    assert mentions(finding.proof, "6 of 6", "none of 5")
    assert "accept" not in offers(finding)


def test_a_failure_of_both_versions_has_the_counts_of_each():
    backend = Scripted(base="L.", change="L")
    [finding] = answer_to(gate(backend)).findings
    rounds = backend.runs[BASE]
    assert mentions(finding.proof, f"{rounds} of {rounds}", f"1 of {rounds}")


def test_a_failure_that_recurs_nowhere_stops_the_change_but_not_the_hunt():
    attribution = gate(Scripted())
    [finding] = answer_to(attribution).findings
    assert (finding.stops, attribution.is_decided) == (True, False)
    assert "older" in finding.proof
    assert f"accept {ID}" in offers(finding)
    answer_to(attribution)
    assert attribution.is_decided


def test_a_later_run_of_the_base_can_still_show_it():
    attribution = gate(Scripted())
    assert answer_to(attribution).verdict == "invalid"
    attribution.saw_on_base(run_of(under("kill"), LOST))
    assert answer_to(attribution, run_of(SETUP)).verdict == "valid"


def test_the_base_may_show_it_under_a_stronger_schedule_only():
    backend = Scripted()
    backend.others = [replace(under("kill"), time_limit=29)]
    backend._signs = lambda _arm, spec: [LOST] * (spec.time_limit == 29)
    [finding] = answer_to(gate(backend)).findings
    assert finding.warns
    assert f"accept {ID}" in offers(finding)


def test_a_stronger_schedule_that_both_fail_hides_no_rise_under_the_own_one():
    backend = Scripted()
    backend.others = [replace(under("kill"), time_limit=29)]
    backend._signs = lambda arm, spec: (
        [LOST] * (spec.time_limit == 29 or (arm, backend.runs[BASE] > 2) == (CHANGE, True))
    )
    assert answer_to(gate(backend)).verdict == "invalid"


@pytest.mark.parametrize("records", [[], [record()]])
def test_an_old_failure_costs_one_comparison(records):
    attribution = gate(Scripted(base=after("kill"), change=after("kill")), *records)
    answer_to(attribution)
    runs = attribution.backend.runs.total()
    [finding] = answer_to(attribution, *[run_of(under("pause", "kill"), LOST)] * 20).findings
    assert attribution.backend.runs.total() == runs
    assert (finding.stops, bool(finding.accepted)) == (False, bool(records))


@pytest.mark.parametrize(("failed_runs", "verdict"), [(5, "invalid"), (500, "valid")])
def test_a_known_failure_is_compared_again_if_it_is_far_more_frequent_than_its_record(failed_runs, verdict):
    backend = Scripted(change=after("pause"))
    attribution = gate(backend, record(rate=(0, 5), failed_runs=failed_runs, runs=1000))
    assert answer_to(attribution).verdict == "valid"
    assert answer_to(attribution, *[run_of(under("pause", "kill"), LOST)] * 4).verdict == verdict


@pytest.mark.parametrize(
    ("rate", "base", "verdict"), [((5, 5), ".", "invalid"), ((5, 5), ".L.", "valid"), ((1, 99), ".", "valid")]
)
def test_a_known_failure_is_new_if_the_base_no_longer_has_it(rate, base, verdict):
    assert answer_to(gate(Scripted(base=base), record(rate=rate))).verdict == verdict


@pytest.mark.parametrize("is_accepted", [False, True])
@pytest.mark.parametrize(
    ("faults", "verdict"), [(["kill", "pause"], "invalid"), (["power-loss", "clock"], "valid")]
)
def test_an_old_loss_after_a_power_loss_covers_no_failure_after_a_kill(is_accepted, faults, verdict):
    backend = Scripted(base=after("power-loss"), change=after("power-loss"))
    attribution = gate(backend, *[record(needs="power-loss")] * is_accepted)
    answer = answer_to(attribution, run_of(under("pause", "power-loss"), LOST), run_of(under(*faults), LOST))
    assert answer.verdict == verdict
    assert attribution.known.known.records[ID].needs == [["power-loss"]]
    assert len({finding.failure for finding in answer.findings}) == 1 + (verdict == "invalid")


def test_the_base_does_not_show_a_failure_by_faults_that_came_after_it():
    early = ObservedRun(under("pause", "kill"), failures=[Identity(LOST, faults=("pause",))])
    assert answer_to(gate(Scripted(base=after("kill"), change=after("kill"))), early).verdict == "invalid"


@pytest.mark.parametrize(("cause", "verdict"), [("disk full", "valid"), ("KeyError", "invalid")])
def test_a_crash_of_the_base_explains_only_one_with_its_cause(cause, verdict):
    def crashed(cause):
        return ObservedRun(SETUP, failures=[Identity("startup:panic", crash="exited", cause=cause)])

    attribution = gate(Scripted())
    attribution.saw_on_base(crashed("disk full"))
    assert answer_to(attribution, crashed(cause)).verdict == verdict


@pytest.mark.parametrize(("change", "verdict"), [("L", "valid"), ("B", "invalid")])
def test_a_further_anomaly_of_an_old_failure_is_new_if_the_change_keeps_having_it(change, verdict):
    answer = answer_to(gate(Scripted(base="L", change=change)), run_of(under("kill"), LOST, STALE))
    assert [finding.anomalies for finding in answer.findings if finding.stops] == [[STALE]] * (
        verdict == "invalid"
    )
    assert answer.verdict == verdict


def harmless_then_lost(fault):
    """Return a run that breaks an invariant before any fault, and loses a write after one."""
    failure = Identity(LOST, invariants=("invariant harmless",), other_faults={LOST: (fault,)})
    return ObservedRun(under(fault), failures=[failure])


@pytest.mark.parametrize("is_accepted", [False, True])
@pytest.mark.parametrize(("on_base", "verdict"), [("kill", "valid"), ("power-loss", "invalid")])
def test_an_old_invariant_hides_no_loss_after_other_faults(is_accepted, on_base, verdict):
    key = "invariant harmless"
    harmless = replace(record(), id=failure_id("kv", key), key=key, needs=[[]], anomalies=[key])
    attribution = gate(Scripted(), *[harmless] * is_accepted)
    attribution.saw_on_base(harmless_then_lost(on_base))
    assert answer_to(attribution, harmless_then_lost("kill")).verdict == verdict


def test_a_failure_that_only_a_repetition_shows_is_examined_too():
    answer = answer_to(gate(Scripted(base="L", change="LS.")))
    assert [finding.anomalies for finding in answer.findings if finding.stops] == [[STALE]]


@pytest.mark.parametrize(("change", "verdict"), [(".", "valid"), ("..L.", "invalid")])
def test_a_failure_that_a_lack_of_cpu_may_explain_must_recur(change, verdict):
    starved = run_of(under("kill"), LOST, is_doubtful=True)
    assert answer_to(gate(Scripted(change=change)), starved).verdict == verdict


def test_a_dismissed_failure_counts_once_it_shows_with_enough_cpu():
    starved = run_of(under("kill"), LOST, is_doubtful=True)
    assert answer_to(gate(Scripted()), starved, run_of(under("kill"), LOST)).verdict == "invalid"


@pytest.mark.parametrize(("records", "verdict"), [([], "unknown"), ([record()], "valid")])
def test_a_base_that_lacks_its_own_files_shows_nothing(records, verdict):
    backend = Scripted(base="L", change="L")
    backend.shared = ["requirements.txt"]
    answer = answer_to(gate(backend, *records))
    assert answer.verdict == verdict
    assert ("requirements.txt" in answer.undecided) == (not records)


def test_the_return_of_a_fixed_failure_is_a_regression():
    [finding] = answer_to(gate(Scripted(change="L"), record("fixed"))).findings
    assert finding.stops
    assert mentions(finding.text, "Regression", ID)


@pytest.mark.parametrize(("faults", "verdict"), [(["kill"], "valid"), ([], "invalid")])
def test_a_line_of_an_earlier_release_accepts_a_failure_under_faults(tmp_path, faults, verdict):
    (tmp_path / accepted_lines.FILE).write_text(f"kv old:{LOST} because it is old\n")
    attribution = gate(Scripted(), *accepted_lines.read_all(tmp_path))
    assert answer_to(attribution, run_of(under(*faults), LOST)).verdict == verdict


@pytest.mark.parametrize(
    ("records", "base", "change", "verdict"),
    [
        ([], "..L", ".", "valid"),
        ([], "...L", ".", "invalid"),
        ([record()], ".", "L", "invalid"),
        ([record()], ".", "L.", "valid"),
    ],
)
def test_a_comparison_that_decides_the_verdict_gets_its_rounds_when_the_time_is_up(
    records, base, change, verdict
):
    backend = Scripted(base=base, change=change)
    assert answer_to(gate(backend, *records, seconds=RUN_S)).verdict == verdict
    assert backend.runs[BASE] <= 5


@pytest.mark.parametrize(("on_base", "verdict"), [("restart", "invalid"), ("kill", "valid")])
def test_an_accepted_loss_after_a_restart_does_not_excuse_a_frequent_new_one_after_a_kill(on_base, verdict):
    backend = Scripted(base=after(on_base), change=lambda _types: [LOST])
    old = record(needs="restart")
    old.reproducer = None
    assert answer_to(gate(backend, old)).verdict == verdict


def test_the_runs_of_a_stopped_change_cannot_widen_what_a_failure_needs():
    old = replace(record("open", needs="power-loss"), needs=None)
    attribution = gate(Scripted(change="L"), old)
    assert answer_to(attribution).verdict == "invalid"
    attribution.remember()
    remembered = attribution.known.known.records[ID]
    assert (remembered.failed_runs, remembered.examples) == (1, [])


@pytest.mark.parametrize(("change", "verdict"), [(".LLLL.L", "invalid"), (".LL.", "valid")])
def test_a_comparison_goes_on_if_the_base_fails_once_while_the_change_is_well_ahead(change, verdict):
    backend = Scripted(base=".....L.", change=change)
    assert answer_to(gate(backend, seconds=600)).verdict == verdict


def test_one_failure_gets_two_minutes_and_all_get_a_third_of_the_budget():
    backend = Scripted()
    attribution = gate(backend, seconds=600)
    attribution.examine(run_of(SETUP, LOST))
    assert backend.elapsed_s == 120
    for number in range(20):
        attribution.examine(run_of(SETUP, f"check:{number}"))
    assert 120 < backend.elapsed_s <= 200 + RUN_S


@pytest.mark.parametrize(
    ("arms", "origin"),
    [({}, "mixed"), ({CHANGE: "L."}, "new"), ({BASE: "..L."}, "old"), ({BASE: "L.", MIXED: "L"}, "mixed")],
)
def test_the_origins_of_a_failed_upgrade(arms, origin):
    attribution = gate(Scripted(**arms))
    assert [*map(attribution.origin, attribution.examine(run_of(under("kill"), LOST), UPGRADING))] == [origin]


@pytest.fixture
def repository(tmp_path, monkeypatch):
    """Return the history of a base, the commit before it, and one after it."""
    monkeypatch.chdir(tmp_path)
    git(tmp_path, "init", "--quiet")
    commits = []
    for message in "abc":
        git(tmp_path, "commit", "--quiet", "--allow-empty", f"--message={message}")
        commits.append(git(tmp_path, "rev-parse", "HEAD"))
    return BaseHistory(Store(tmp_path / "store"), tmp_path, commits[1]), commits[0], commits[2]


@pytest.mark.needs("git")
def test_an_open_failure_is_known_only_from_the_history_of_the_base(repository):
    history, earlier, later = repository
    for seen, verdict in [
        (Seen("2027", earlier, faults=["kill"]), "valid"),
        (Seen("2027", later, faults=["kill"]), "invalid"),
        (Seen("2027", history.commit, has_changes=True, faults=["kill"]), "invalid"),
        # Another version has supplied the reproducer, which needs only a kill.
        (Seen("2027", earlier, faults=["power-loss"]), "invalid"),
    ]:
        Known(store=history.store).save(replace(record("open", first=seen, last=seen), needs=None))
        assert answer_to(gate(Scripted(), history=history)).verdict == verdict


@pytest.mark.needs("git")
@pytest.mark.parametrize(("base", "verdict"), [("L", "valid"), (".", "invalid")])
def test_the_next_gate_knows_a_recorded_failure_only_if_the_base_has_shown_it(repository, base, verdict):
    history, *_ = repository
    first = gate(Scripted(base=base), history=history)
    answer_to(first, run_of(replace(under("kill"), version="/copy"), LOST))
    first.remember()
    assert Known.load(history.store).records[ID].reproducer.spec == under("kill")
    assert answer_to(gate(Scripted(), history=history)).verdict == verdict


@pytest.mark.needs("git")
@pytest.mark.parametrize(
    ("state", "is_added", "is_retried"),
    [("fixed", False, True), ("accepted", True, True), ("accepted", False, False)],
)
def test_a_hunt_begins_with_fixed_failures_and_those_that_the_change_accepts(
    repository, state, is_added, is_retried
):
    history, *_ = repository
    committed_records.write(history.root, record(state))
    before = history.before if is_added else Path.read_bytes
    known = KnownFailures(SETUP, BaseHistory(history.store, history.root, history.commit, before))
    assert [rerun.record.id for rerun in known.reruns(SETUP)] == [ID] * is_retried


@pytest.mark.needs("git")
def test_gates_that_overlap_keep_each_others_counts(repository):
    history, *_ = repository
    for attribution in [gate(Scripted(base="L"), history=history) for _ in range(2)]:
        answer_to(attribution)
        attribution.remember()
    stored = Known.load(history.store).records[ID]
    assert (stored.failed_runs, stored.runs) == (2, 2)


@pytest.mark.needs("git")
@pytest.mark.parametrize("is_accepted", [False, True])
def test_a_failure_stays_fixed_although_the_change_reverts_its_file(repository, is_accepted):
    history, earlier, _ = repository
    fixed = record("fixed", first=Seen("2027", earlier, faults=["kill"]))
    file = Known(store=history.store, root=history.root).commit(fixed)
    git(history.root, "add", str(file))
    git(history.root, "commit", "--quiet", "--message=fix")
    history = BaseHistory(history.store, history.root, git(history.root, "rev-parse", "HEAD"))
    file.unlink()
    if is_accepted:
        committed_records.write(history.root, record())
    attribution = gate(Scripted(), history=history)
    assert [rerun.record.id for rerun in attribution.known.reruns(SETUP)] == [ID]
    [finding] = answer_to(attribution).findings
    assert (finding.stops, "Regression" in finding.text) == (True, True)


@pytest.mark.parametrize(
    ("situation", "least", "most"),
    [
        (Situation(0.3, 0.3, failures=10), 0, 0.05),
        (Situation(0.05, 0.05, longer_rate=0.8), 0, 0.1),
        (Situation(0, 0.02), 1, 1),
        (Situation(0, 0.3, is_starved=True), 0.85, 1),
        (Situation(0.5, 1), 0.9, 1),
    ],
)
def test_how_often_a_change_is_stopped(situation, least, most):
    assert least <= stopped(situation, GATES, 1) <= most
