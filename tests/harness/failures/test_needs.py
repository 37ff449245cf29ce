"""What a run had before its failure, and the experiments that find what the failure needs. Runs are scripted."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from checkers.history import NEMESIS, Op
from checkers.result import Anomaly, Result
from harness.diagnosis.fault_types import changed_settings, types_in
from harness.diagnosis.identity import Identity
from harness.failures import verifying
from harness.failures.known import Known, shown_in
from harness.failures.needs import NeedsSearch, split_off
from harness.failures.record import Example, Record, Reproducer, failure_id
from harness.failures.repeating import Trial, Trials
from harness.failures.systems import config_of
from harness.planning.spec import RunSpec
from harness.running.verdict.failures import failures_of
from harness.storage.trace_file import TraceFile
from nemeses.fault import Fault

LOST = "set-full:lost"
LISTED = {"mode": ["wal", "mvcc"], "sync": [True, False]}
SHAPES = {"partition": "isolated-node", "clock": "jump"}


def run_with(*families):
    faults = [
        Fault(
            start_ms=100 * n, stop_ms=100 * n + 50, family=name, shape=SHAPES.get(name, "one"), target="one"
        )
        for n, name in enumerate(families, 1)
    ]
    return RunSpec(faults=faults)


class Scripted(Trials):
    """A run fails if ``fails`` says so of its types of faults and its seed. None: it cannot tell."""

    def run(self, specs):
        return [self._one(spec) for spec in specs]

    def _one(self, spec):
        types = [*types_in(spec.faults), *changed_settings(LISTED, config_of(spec))]
        has_failed = self.fails(set(types), spec.seed)
        failures = self.known.identified("raft", [Identity(LOST, faults=tuple(types))] if has_failed else [])
        result = "shown" if shown_in(self.record, failures) else "unclear" if has_failed is None else "absent"
        return Trial(result, spec, failures)


def trials_of(spec, fails, failed=0, runs=0):
    reproducer = Reproducer(
        sign=LOST, faults=types_in(spec.faults), spec=spec, is_shrunk=True, failed=failed, runs=runs
    )
    record = Record(id=failure_id("raft", LOST), title="Lost", system="raft", key=LOST, reproducer=reproducer)
    trials = Scripted(Known([record]), record, None, Path())
    trials.fails = fails
    return trials


@pytest.mark.parametrize("one_in", [1, 7])
@pytest.mark.parametrize(
    ("families", "sets", "needs"),
    [
        (("partition", "power-loss", "clock"), [{"power-loss"}], [["power-loss"]]),
        (("partition", "power-loss"), [{"power-loss"}, {"kill"}], [["kill"], ["power-loss"]]),
        (("kill", "clock", "partition"), [{"kill", "partition"}], [["kill", "partition"]]),
        (("kill", "partition"), [set()], [[]]),
        (("kill",), [{"kill"}, {"clock"}], [["kill"]]),
    ],
)
def test_the_needs_are_the_fewest_types_and_their_relatives(families, sets, needs, one_in):
    spec = run_with(*families)
    trials = trials_of(spec, lambda types, seed: seed % one_in == 0 and any(one <= types for one in sets))
    NeedsSearch(trials, spec).run()
    assert trials.record.needs == needs
    assert trials.record.reproducer.failed == pytest.approx(trials.record.reproducer.runs / one_in, abs=1)


def test_a_failure_can_need_a_listed_setting():
    spec = replace(run_with("clock", "kill"), options={"config": {"mode": "mvcc", "sync": False}})
    trials = trials_of(spec, lambda types, _: {"clock", "mode=mvcc"} <= types)
    NeedsSearch(trials, spec).run()
    assert trials.record.needs == [["clock", "mode=mvcc"]]
    assert trials.record.needs_in_words.endswith("the setting mode=mvcc")
    assert not trials.record.can_follow(["clock", "sync=false"])


def test_a_failure_that_does_not_recur_needs_all_that_its_run_had():
    spec = run_with("kill", "partition")
    search = NeedsSearch(trials := trials_of(spec, lambda *_: False), spec)
    search.run()
    assert (search.has_recurred, trials.record.needs) == (False, [["kill", "partition"]])


@pytest.mark.parametrize(("examples", "needs"), [(0, [["partition"]]), (1, [["partition"], ["pause"]])])
def test_related_faults_are_also_tried_in_the_runs_that_found_the_failure(examples, needs):
    minimal, whole = run_with("partition"), replace(run_with("clock", "partition"), seed=1000)
    trials = trials_of(
        minimal, lambda types, seed: "partition" in types or (seed > 1000 and "pause" in types)
    )
    trials.record.examples = [Example(whole, ["clock", "partition"])] * examples
    NeedsSearch(trials, minimal).run()
    assert trials.record.needs == needs


@pytest.mark.parametrize("recurs", [True, False])
def test_a_run_that_found_the_failure_after_a_related_fault_is_an_experiment_too(recurs):
    spec = run_with("power-loss")
    trials = trials_of(spec, lambda types, _: recurs and "power-loss" in types)
    seen = [("kill",), ("partition",), ("clock", "restart"), ()]
    trials.record.examples = [Example(run_with(*names), list(names)) for names in seen]
    NeedsSearch(trials, spec).run()
    assert trials.record.needs == [["kill"], ["power-loss"]]
    others = split_off(trials.known, trials.record).examples
    assert [one.faults for one in others] == [["partition"], ["clock", "restart"], []]


@pytest.mark.parametrize(
    ("needed", "had", "is_covered"),
    [
        ("crash-point", "kill", True),
        ("kill", "crash-point", True),
        ("restart", "power-loss", True),
        ("power-loss", "crash-point", False),
        ("kill", "restart", False),
    ],
)
def test_a_harsher_stop_includes_a_milder_one_and_any_kill_may_hit_a_crash_point(needed, had, is_covered):
    record = Record(id="1", title="Lost", system="raft", key=LOST, needs=[[needed]])
    assert record.can_follow([had]) is is_covered


def test_runs_that_lacked_the_needs_become_another_failure():
    trials = trials_of(run_with("power-loss"), None)
    record = trials.record
    record.needs = [["power-loss"]]
    record.examples = [Example(run_with(name), [name]) for name in ("power-loss", "kill")]
    other = split_off(trials.known, record)
    assert (other.id, other.state, other.reproducer.faults) == (failure_id("raft", LOST, 2), "open", ["kill"])
    assert split_off(trials.known, record) is None


@pytest.mark.parametrize(
    ("fails", "failed", "is_gone"),
    [
        (lambda *_: False, 3, True),
        (lambda _, seed: seed == 20, 3, False),
        (lambda _, seed: seed == 20, 30, True),
        (lambda *_: None, 30, False),
    ],
)
def test_a_fix_is_verified_in_as_many_runs_as_the_rate_requires(fails, failed, is_gone):
    spec = run_with("kill")
    assert verifying.verify(trials_of(spec, fails, failed, 30), spec, lambda _: None).is_gone is is_gone


def test_only_the_faults_before_the_anomaly_count():
    def began(index, family, **detail):
        return Op(
            index, index, NEMESIS, "info", family, value={"fault": index, "phase": "start", "detail": detail}
        )

    read = Op(3, 3, 0, "ok", "read")
    history = [
        began(0, "step", shape="crash-on-write", how="power-loss"),
        began(1, "request", shape="retry"),
        began(2, "disk", shape="full"),
        read,
        began(4, "kill", shape="one"),
    ]
    for cited, faults in (([3], ("disk:full", "power-loss")), ([], ("disk:full", "kill", "power-loss"))):
        [failure] = failures_of(
            [Result("invalid", "set-full", [Anomaly("lost", cited)])], history, TraceFile(b"")
        )
        assert failure.faults == faults
    results = [Result("invalid", "set-full", [Anomaly("lost", [3]), Anomaly("stale", [4])])]
    [failure] = failures_of(results, history, TraceFile(b""))
    assert (failure.consequences, "kill" in failure.further(["set-full:stale"]).faults) == ([LOST], True)
