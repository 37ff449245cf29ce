"""How the gate makes a failure frequent, and which failed runs get their repetitions first."""

import math
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import cycle
from threading import Event
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from benchmarks.detection.attribution import FAULTS, SPEC
from checkers.result import Anomaly, Result
from harness.diagnosis.identity import Identity
from harness.diagnosis.repeated_lines import repeated_lines
from harness.executing.entries.journal_entry import FaultEffects
from harness.gating.answers import Answer
from harness.gating.attribution import BASE, CHANGE, ROUNDS_TO_CLEAR
from harness.gating.real.executing import runs as real_runs
from harness.gating.real.executing.runs import RealRun
from harness.gating.real.failures.findings import report_cases
from harness.gating.real.failures.frequency_search import RUNS_MAX
from harness.gating.real.failures.repetition_queue import QueuedRun, Urgency
from harness.gating.real.failures.repetitions import Attribution
from harness.gating.real.failures.stronger_schedules import stronger_schedules
from harness.gating.real.versions.system_and_budget import Subject
from harness.storage import logs
from nemeses.fault import Fault, Trigger
from nemeses.schedule import check_faults
from tests.text import mentions

LOST, OUTAGE = "set-full:lost", "progress:no-progress-after-heal"
STALE = "linearizability:nonlinearizable"
SECOND = 1_000_000_000


class Scripted:
    """Stands in for ``Runs``. ``script`` gets the version and the specification of a run, and returns its fields."""

    until = math.inf

    def __init__(self, script):
        self.script, self.ended = script, []

    def has_time(self):
        return True

    def pairs_that_fit(self, _ended):
        return 1

    def execute(self, specs, *_sizes):
        found = [
            RealRun(spec, **self.script(BASE if spec.upgrade_from else CHANGE, spec))
            for spec in specs.values()
        ]
        self.ended += zip(specs, found, strict=True)
        return found


def attribution_of(script):
    runs = Scripted(script)
    return Attribution(Subject(SPEC, "/"), runs, [], str), runs


def answer_to(attribution, cases):
    answer = Answer(summary="")
    report_cases(attribution, cases, answer)
    return answer


def has_long_pause(spec):
    return any(fault.family == "pause" and fault.stop_ms - fault.start_ms > 4_000 for fault in spec.faults)


def has_two_pauses(spec):
    return sum(fault.family == "pause" for fault in spec.faults) > 1


def has_long_pause_alone(spec):
    return has_long_pause(spec) and len(spec.faults) == 1


@pytest.mark.parametrize("fails", [has_long_pause, has_two_pauses, has_long_pause_alone])
def test_a_rare_failure_is_compared_and_reported_where_it_is_frequent(fails):
    attribution, runs = attribution_of(
        lambda version, spec: {"anomalies": [LOST] * (version == CHANGE and fails(spec))}
    )
    [case] = attribution.examine(RealRun(SPEC, anomalies=[LOST]))
    assert attribution.origin(case) == "new"
    assert fails(case.run.spec)
    searched = [run for name, run in runs.ended if name.startswith("search")]
    assert any(run.anomalies for run in searched)
    assert not any(run.spec.upgrade_from for run in searched)
    assert (
        case.total.failed[CHANGE]
        == case.total.rounds
        == sum(name.startswith(CHANGE) for name, _ in runs.ended)
    )


def test_a_rare_failure_that_a_longer_fault_brings_out_in_the_base_is_old():
    attribution, _ = attribution_of(lambda _, spec: {"anomalies": [LOST] * has_long_pause(spec)})
    cases = attribution.examine(RealRun(SPEC, anomalies=[LOST]))
    assert list(map(attribution.origin, cases)) == ["old"]


def test_a_failure_that_the_base_shows_at_once_ends_the_search():
    attribution, runs = attribution_of(lambda *_: {"anomalies": [LOST]})
    cases = attribution.examine(RealRun(SPEC, anomalies=[LOST]))
    assert list(map(attribution.origin, cases)) == ["old"]
    assert sum(run.spec.faults != FAULTS for _, run in runs.ended) == 1


def test_a_starved_failure_is_made_frequent_too_but_given_up_sooner():
    starved = RealRun(SPEC, anomalies=[OUTAGE], is_doubtful=True)
    attribution, _ = attribution_of(
        lambda version, spec: {"anomalies": [OUTAGE] * (version == CHANGE and has_long_pause(spec))}
    )
    assert list(map(attribution.origin, attribution.examine(starved))) == ["new"]
    attribution, runs = attribution_of(lambda *_: {})
    assert list(map(attribution.origin, attribution.examine(starved))) == ["starved"]
    assert len(runs.ended) < RUNS_MAX


def test_a_starved_failure_is_cleared_by_its_own_schedule_without_a_comparison():
    attribution, runs = attribution_of(lambda *_: {})
    cases = attribution.examine(RealRun(SPEC, anomalies=[OUTAGE], is_doubtful=True))
    assert answer_to(attribution, cases).verdict == "valid"
    assert sum(name.startswith(BASE) for name, _ in runs.ended) == 1
    own_runs = [run for name, run in runs.ended if name.startswith("search") and run.spec.faults == FAULTS]
    assert len(own_runs) >= ROUNDS_TO_CLEAR


def test_repetitions_without_a_verdict_clear_no_starved_failure():
    attribution, _ = attribution_of(lambda *_: {"unknown": "the history was not checked"})
    cases = attribution.examine(RealRun(SPEC, anomalies=[OUTAGE], is_doubtful=True))
    assert answer_to(attribution, cases).verdict == "unknown"


def test_a_crash_for_another_new_reason_makes_a_schedule_promising_too():
    def crashed(reason):
        return {"anomalies": [OUTAGE], "failures": [Identity(OUTAGE, crash=reason)]}

    attribution, runs = attribution_of(
        lambda version, spec: crashed("log not found") if version == CHANGE and has_long_pause(spec) else {}
    )
    [case] = attribution.examine(RealRun(SPEC, **crashed("bad checksum")))
    assert attribution.origin(case) == "new"
    assert sum(name.startswith("search") for name, _ in runs.ended) < RUNS_MAX


def test_a_starved_failure_that_recurs_only_in_the_search_is_not_excused():
    once = iter([{"anomalies": [OUTAGE], "is_doubtful": True}])
    attribution, _ = attribution_of(lambda version, _: next(once, {}) if version == CHANGE else {})
    cases = attribution.examine(RealRun(SPEC, anomalies=[OUTAGE], is_doubtful=True))
    assert answer_to(attribution, cases).verdict == "unknown"


def test_repetitions_that_the_budget_ends_halfway_are_reported():
    def script(*_):
        runs.until = time.monotonic() + 60  # the budget is over, and only extra time is left
        return {}

    attribution, runs = attribution_of(lambda *_: {})
    attribution.saw_on_base(RealRun(SPEC, anomalies=[LOST]))
    for _ in range(3):
        attribution.examine(RealRun(SPEC, anomalies=[LOST]))
    runs.script = script
    [finding] = answer_to(attribution, attribution.examine(RealRun(SPEC, anomalies=[LOST]))).findings
    assert mentions(" ".join(finding.details), "budget", "1 further run")


def test_a_rise_is_not_hidden_by_a_schedule_under_which_both_versions_fail():
    attribution, _ = attribution_of(
        lambda version, spec: {"anomalies": [LOST] * (version == CHANGE or spec.faults != FAULTS)}
    )
    cases = attribution.examine(RealRun(SPEC, anomalies=[LOST]))
    assert list(map(attribution.origin, cases)) == ["new"]


def test_a_stronger_schedule_under_which_the_base_fails_excuses_no_failure_of_the_own_schedule():
    own = cycle([False, False, False, True])

    def script(version, spec):
        return {"anomalies": [LOST] * (spec.faults != FAULTS or (version == CHANGE and next(own)))}

    attribution, _ = attribution_of(script)
    cases = attribution.examine(RealRun(SPEC, anomalies=[LOST]))
    assert answer_to(attribution, cases).verdict != "valid"


def test_another_failure_that_a_repetition_shows_is_examined_too():
    def script(version, spec):
        is_lost = version == CHANGE and has_two_pauses(spec)
        return {"anomalies": [LOST] * is_lost + [OUTAGE] * has_long_pause(spec)}

    attribution, _ = attribution_of(script)
    [case] = attribution.examine(RealRun(SPEC, anomalies=[OUTAGE]))
    assert (attribution.origin(case), case.failure.sign) == ("new", LOST)


def outage(*lines):
    return {"anomalies": [OUTAGE], "repeated_lines": frozenset(lines)}


def test_an_old_outage_hides_no_new_one_with_another_log_line():
    attribution, _ = attribution_of(
        lambda version, spec: outage("rejecting vote") if version == CHANGE and has_long_pause(spec) else {}
    )
    attribution.saw_on_base(RealRun(SPEC, **outage("installing snapshot")))
    familiar = attribution.examine(RealRun(SPEC, **outage("installing snapshot")))
    assert list(map(attribution.origin, familiar)) == ["old"]
    unfamiliar = attribution.examine(RealRun(SPEC, **outage("rejecting vote")))
    assert list(map(attribution.origin, unfamiliar)) == ["new"]


def test_a_reworded_log_line_makes_no_failure_new_and_gets_only_a_few_searches():
    lines = {BASE: "installing snapshot", CHANGE: "loading the image"}
    attribution, runs = attribution_of(
        lambda version, spec: outage(lines[version]) if has_long_pause(spec) else {}
    )
    attribution.saw_on_base(RealRun(SPEC, **outage(lines[BASE])))
    for is_searched in (True, True, True, False):
        runs.ended.clear()
        cases = attribution.examine(RealRun(SPEC, **outage(lines[CHANGE])))
        assert answer_to(attribution, cases).verdict == "valid"
        assert any(name.startswith("search") for name, _ in runs.ended) == is_searched


def test_an_old_outage_under_the_same_faults_does_not_end_the_search_for_a_new_one():
    def script(version, spec):
        if version == CHANGE and has_long_pause_alone(spec):
            return outage("rejecting vote", "election timeout")
        return outage("installing snapshot", "log not found") if spec.faults == FAULTS else {}

    attribution, _ = attribution_of(script)
    cases = attribution.examine(RealRun(SPEC, **outage("rejecting vote", "election timeout")))
    assert list(map(attribution.origin, cases)) == ["new"]


def test_an_outage_of_the_base_with_much_the_same_lines_ends_the_search():
    old = ("installing snapshot", "log not found")
    attribution, runs = attribution_of(lambda *_: outage(*old))
    attribution.examine(RealRun(SPEC, **outage(*old, "no logs to truncate")))
    assert sum(name.startswith("search") for name, _ in runs.ended) == 1


def test_a_known_crash_is_not_searched_for_whatever_the_nodes_log():
    def crash(line):
        return {**outage(line), "failures": [Identity(OUTAGE, crash="disk full")]}

    attribution, runs = attribution_of(lambda *_: crash("connection refused"))
    attribution.saw_on_base(RealRun(SPEC, **crash("installing snapshot")))
    cases = attribution.examine(RealRun(SPEC, **crash("connection refused")))
    assert answer_to(attribution, cases).verdict == "valid"
    assert not any(name.startswith("search") for name, _ in runs.ended)


@pytest.mark.parametrize(("recurrences", "widest"), [((False,), 10), ((True, False, False), 24)])
def test_only_a_comparison_that_leans_gets_the_whole_machine(recurrences, widest):
    fails = cycle(recurrences)
    attribution, runs = attribution_of(
        lambda version, _: {"anomalies": [LOST] if version == CHANGE and next(fails) else []}
    )
    turns = []
    execute = runs.execute
    runs.pairs_that_fit = lambda _: 12
    runs.execute = lambda specs, *sizes: turns.append(len(specs)) or execute(specs, *sizes)
    attribution.examine(RealRun(SPEC, anomalies=[LOST]))
    assert turns[0] == 10
    assert max(turns) == widest


def test_a_failure_that_the_base_shows_in_one_of_three_runs_ends_the_search_after_one_turn():
    base_fails = cycle((False, False, True))
    attribution, runs = attribution_of(
        lambda version, _: {"anomalies": [LOST] if version == BASE and next(base_fails) else []}
    )
    runs.pairs_that_fit = lambda _: 5
    cases = attribution.examine(RealRun(SPEC, anomalies=[LOST]))
    assert list(map(attribution.origin, cases)) == ["old"]
    assert sum(name.startswith("search") for name, _ in runs.ended) == 7


def test_a_wrong_result_precedes_an_outage_until_its_repetitions_show_nothing():
    def queued(anomaly, **fields):
        return QueuedRun(RealRun(SPEC, anomalies=[anomaly]), CHANGE, lambda _: Urgency.UNDECIDED, **fields)

    assert queued(STALE).rank() < queued(OUTAGE).rank() < queued(STALE, fruitless_turns=1).rank()


def test_an_old_failure_that_was_never_compared_precedes_other_old_ones():
    def queued(is_compared):
        return QueuedRun(
            RealRun(SPEC, anomalies=[OUTAGE]), CHANGE, lambda _: Urgency.OLD, is_compared=lambda: is_compared
        )

    assert queued(is_compared=False).rank() < queued(is_compared=True).rank()


def test_an_old_failure_gets_no_repetition_while_another_is_undecided():
    old = replace(SPEC, workload="old")
    old_has_begun, new_has_begun = Event(), Event()

    def script(version, spec):
        if spec.workload != "old":
            new_has_begun.set()
            return {"anomalies": [LOST] * (version == CHANGE)}
        old_has_begun.set()
        assert new_has_begun.wait(60)
        return {"anomalies": [OUTAGE]}

    attribution, runs = attribution_of(script)
    attribution.saw_on_base(RealRun(old, anomalies=[OUTAGE]))
    with ThreadPoolExecutor(1) as thread:
        examined = thread.submit(attribution.examine, RealRun(old, anomalies=[OUTAGE]))
        assert old_has_begun.wait(60)
        attribution.examine(RealRun(SPEC, anomalies=[LOST]))
        examined.result()
    is_old = [run.spec.workload == "old" for _, run in runs.ended]
    last_undecided = max(number for number, one in enumerate(is_old) if not one)
    assert sum(is_old[:last_undecided]) <= 2  # the pair that had begun
    assert sum(is_old) > 2


def test_a_schedule_that_both_versions_fail_takes_no_turns_from_one_that_leans():
    old = replace(SPEC, workload="old")
    old_has_begun, new_has_begun = Event(), Event()

    def script(version, spec):
        if spec.workload != "old":
            new_has_begun.set()
            return outage("rejecting vote") if version == CHANGE else {}
        old_has_begun.set()
        assert new_has_begun.wait(60)
        return outage("installing snapshot")

    attribution, runs = attribution_of(script)
    attribution.saw_on_base(RealRun(old, **outage("installing snapshot")))
    with ThreadPoolExecutor(1) as thread:
        examined = thread.submit(attribution.examine, RealRun(old, **outage("installing snapshot")))
        assert old_has_begun.wait(60)
        [case] = attribution.examine(RealRun(SPEC, **outage("rejecting vote")))
        examined.result()
    assert attribution.origin(case) == "new"
    is_old = [run.spec.workload == "old" for _, run in runs.ended]
    last_leaning = max(number for number, one in enumerate(is_old) if not one)
    assert sum(is_old[:last_leaning]) <= 2  # the pair that had begun


def test_after_the_budget_an_old_failure_is_repeated_only_if_it_was_never_compared():
    attribution, runs = attribution_of(lambda *_: {})
    runs.until = time.monotonic() + 60
    attribution.saw_on_base(RealRun(SPEC, anomalies=[LOST]))
    attribution.examine(RealRun(SPEC, anomalies=[LOST]))
    repeated = len(runs.ended)
    cases = attribution.examine(RealRun(SPEC, anomalies=[LOST]))
    assert len(runs.ended) == repeated > 0
    [finding] = answer_to(attribution, cases).findings
    assert mentions(" ".join(finding.details), "budget", "2 further runs")


@pytest.mark.parametrize(("turn_s", "turns"), [(10, 9), (20, 4), (60, 1)])
def test_an_old_failure_gets_no_turn_that_would_end_long_after_the_budget(monkeypatch, turn_s, turns):
    clock = SimpleNamespace(now=0.0, monotonic=lambda: clock.now)
    monkeypatch.setattr("harness.gating.real.failures.repetitions.time", clock)

    def script(version, _spec):
        if version == BASE:
            clock.now += turn_s
        return {}

    attribution, runs = attribution_of(script)
    runs.until = Subject(SPEC, "/").minimum_work.extra_s  # The budget has just ended.
    attribution.saw_on_base(RealRun(SPEC, anomalies=[LOST]))
    for _ in range(4):
        attribution.examine(RealRun(replace(SPEC, time_limit=turn_s), anomalies=[LOST]))
    assert len(runs.ended) == 2 * turns
    assert attribution.cut_short


@pytest.mark.parametrize(("is_checked", "verdict"), [(True, "invalid"), (False, "unknown")])
def test_a_base_that_exits_without_an_anomaly_has_not_failed(is_checked, verdict):
    of_base = {"unknown": "the power loss was masked", "is_checked": is_checked}
    attribution, _ = attribution_of(lambda version, _: of_base if version == BASE else {"anomalies": [LOST]})
    assert answer_to(attribution, attribution.examine(RealRun(SPEC, anomalies=[LOST]))).verdict == verdict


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


def test_only_lines_that_one_node_repeats_during_the_outage_describe_it(tmp_path):
    timed = {
        "n0": [(1, "took a snapshot")] * 5
        + [(6, "rejecting vote of n1 in term 7")] * 3
        + [(7, "lost a peer")] * 2,
        "n1": [(7, "lost a peer")] * 2 + [(12, "shutting down")] * 3,
    }
    for node, lines in timed.items():
        (directory := tmp_path / "nodes" / node).mkdir(parents=True)
        text, sizes = "", []
        for second, line in lines:
            text += f"{line}\n"
            sizes.append((second * SECOND, len(text)))
        (directory / logs.LOG_FILE).write_text(text)
        logs.write_times(directory, sizes)
    facts = {"since_ns": 5 * SECOND, "until_ns": 10 * SECOND}
    checker, _, kind = OUTAGE.partition(":")
    results = [Result("invalid", checker, [Anomaly(kind, [], data=facts)])]
    assert repeated_lines(tmp_path, results) == {"rejecting vote of in term"}  # data


PAIR = [
    Fault(start_ms=20_000, stop_ms=23_000, family="kill", shape="one", target="one"),
    Fault(
        start_ms=23_000,
        stop_ms=26_000,
        family="power-loss",
        shape="one",
        target="one",
        trigger=Trigger("role", delay_ms=30, hold_ms=300),
    ),
]


@pytest.mark.parametrize("suspect", range(len(FAULTS) + len(PAIR)))
def test_stronger_schedules_are_valid_and_keep_a_trigger_with_its_cause(suspect):
    spec = replace(SPEC, faults=[*FAULTS, *PAIR], time_limit=28)
    for candidate in stronger_schedules(spec, [suspect]):
        faults = candidate.faults
        check_faults(faults)
        assert faults == sorted(faults, key=lambda fault: fault.start_ms)
        assert max(fault.end_ms for fault in faults) < 1000 * candidate.time_limit
        for number, fault in enumerate(faults):
            if fault.trigger:
                assert (faults[number - 1].stop_ms, fault.trigger.delay_ms) == (fault.start_ms, 30)


def test_a_run_without_faults_can_only_go_on_for_longer():
    spec = replace(SPEC, faults=[], time_limit=5)
    longer, same = stronger_schedules(spec, [])
    assert (longer.faults, same) == ([], spec)
    assert longer.time_limit > spec.time_limit


def test_the_steps_of_an_upgrade_stay_together():
    step = Fault(start_ms=500, stop_ms=600, family="upgrade", shape="canary", target=("n1",))
    spec = replace(SPEC, faults=[step, *FAULTS])
    families = [fault.family for fault in spec.faults]
    for candidate in stronger_schedules(spec, [2]):
        assert [fault.family for fault in candidate.faults] == families
