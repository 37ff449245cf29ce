"""Which failures of real systems count as one, in summaries, among known failures and in shrinking."""

from collections import defaultdict
from itertools import permutations
from types import SimpleNamespace

import msgspec
import pytest

from checkers.history import NEMESIS, Op
from checkers.record import Record
from checkers.result import Anomaly, Result
from checkers.runs import assertions
from harness.campaigns.failures.campaign_failures import CampaignFailures
from harness.campaigns.failures.distinct_failures import distinct, first_unseen, is_example
from harness.diagnosis.identity import TEXT_MAX, identities
from harness.executing.entries.run_entry import fill_entry
from harness.executing.entries.starved_failures import (
    add_outages,
    is_doubtful,
    outlasts_slowdown,
    without_starved,
)
from harness.failures.known import Known
from harness.planning.spec import RunSpec
from harness.running.recording.resource_use import Use
from harness.running.verdict.durability_hints import with_durability_assumptions
from harness.shrinking.other_failures import OtherFailures, other_failures
from harness.shrinking.search import shrunk_directory
from harness.storage.store import Store
from harness.systems.port import STATEMENT
from splitbrain_io.client_errors import CANNOT_OPEN
from tests.harness.campaigns.entries import entry

LOST = Result("invalid", "set-full", [Anomaly("lost")])
TOTAL = "no-progress-after-heal"


def outage(error, requests="writes", kind="quorum-unavailable"):
    return Result("invalid", "progress", [Anomaly(kind, data={"requests": requests, "error": error})])


def crash(why):
    return Result("invalid", "startup", [Anomaly("panic", data={"exit": why})])


def cycles(*types, checker="list-append"):
    return Result("invalid", checker, [Anomaly(name, data={"txns": [[0, 1]]}) for name in types])


def broken(name, at=1, **data):
    anomaly = Anomaly("invariant-violated", [], [at], data={"invariant": name, **data})
    return Result("invalid", "invariants", [anomaly])


def check(name, source, message=""):
    anomaly = assertions.failed(name, "it failed", assertions.Failure(message, source=source))
    return Result("invalid", "assertions", [anomaly])


def examples(runs):
    return [failure.example for failure in distinct(runs)]


def failed(*results, **fields):
    found = identities(results)
    return entry(verdict="invalid", sign=found[0].sign, identities=found, **fields)


def stored(directory, *results):
    directory.mkdir()
    (directory / "results.json").write_bytes(msgspec.json.encode({"verdict": "invalid", "results": results}))
    return directory


@pytest.mark.parametrize(
    ("runs", "failures"),
    [
        ([[outage("n0: bad page 7 in /tmp/a/db")], [outage("n2: bad page 913 in /tmp/b/db")]], 1),
        ([[outage("bad page")], [outage("locked")]], 2),
        ([[outage("bad page")], [outage("timeout")]], 2),
        ([[outage("timeout")], [outage("deadline exceeded")]], 1),
        ([[outage("timeout", "reads")], [outage("timeout", "writes")]], 2),
        ([[outage("timeout", "reads", TOTAL)], [outage("timeout", "writes", TOTAL)]], 1),
        ([[outage("bad page")], [outage("bad page", kind=TOTAL)]], 1),
        ([[outage(f"locked{STATEMENT}SELECT")], [outage(f"locked{STATEMENT}UPDATE")]], 1),
        ([[crash("bad log"), outage("refused")], [crash("bad log")]], 1),
        ([[crash("bad log"), outage("refused")], [crash("no memory"), outage("refused")]], 2),
        ([[LOST, outage("bad page")]], 2),
        ([[outage("disk full")], [outage("")], [outage("bad checksum")]], 3),
        ([[LOST, Result("invalid", "convergence", [Anomaly("diverged")])]], 1),
        ([[cycles("G-single")], [cycles("G2-item")], [cycles("internal", "G-single", "G2-item")]], 1),
        ([[cycles("G2-item")], [cycles("G2-item", checker="rw-register")]], 1),
        ([[LOST, outage("timeout")]], 1),
        ([[check("ask", "raise Violation"), outage("Violation: wrong")]], 1),
        ([[crash("bad log"), crash("no memory")]], 2),
        ([[broken("first")], [broken("second")]], 2),
        ([[broken("first"), broken("second", at=2), LOST], [broken("first")]], 1),
        ([[broken("State", cause="OneVote")], [broken("State", cause="QuorumKept")]], 2),
        ([[check("paid", "assert a"), check("kept", "assert a")]], 2),
        ([[check("paid", "assert a")], [check("paid", "assert b")]], 2),
        ([[check("paid", "assert a", "of 7")], [check("paid", "assert a", "of x")]], 1),
    ],
)
def test_each_bug_is_one_failure(runs, failures):
    for order in permutations(runs):
        assert len(distinct(failed(*results) for results in order)) == failures


def unreadable(depth, reason="footer [of a long type] lacks its magic bytes"):
    return f"cannot open '/store/{'r' * depth}/nodes/n0/data_{depth}.db': {reason}"


DEPTHS = range(TEXT_MAX - 100, TEXT_MAX + 20)


def test_the_length_of_a_path_neither_splits_nor_merges_failures():
    errors = [error for depth in DEPTHS for error in (unreadable(depth), unreadable(depth, "locked"))]
    assert [len(one.runs) for one in distinct(failed(outage(error)) for error in errors)] == [len(DEPTHS)] * 2


def test_a_failure_is_announced_once():
    run = failed(LOST, outage("bad page"))
    run.identities = Known().identified("etcd", run.failures)
    first, second = run.failures
    assert [first_unseen(run, seen) for seen in ([], [first.id], [first.id, second.id])] == [
        first,
        second,
        None,
    ]


def test_a_second_failure_is_shown_by_a_run_of_its_own_if_there_is_one():
    both, alone = failed(LOST, outage("bad page")), failed(outage("bad page"), number=1)
    assert [run.sign for run in examples([both])] == [both.sign, alone.sign]
    assert [run.number for run in examples([both, alone])] == [0, 1]


def outage_after(fault, number, directory):
    """Return the entry of a run that has an outage after one fault of this type."""
    start = Op(0, 0, NEMESIS, "info", fault, value={"fault": 0, "phase": "start", "targets": ["n0"]})
    results = [with_durability_assumptions(outage("bad page"), Record([start]))]
    run = entry(number)
    outcome = SimpleNamespace(verdict="invalid", results=results, summary=defaultdict(int))
    fill_entry(run, RunSpec(), outcome, directory)
    return run


@pytest.mark.parametrize(
    ("faults", "example"), [(["power-loss", "kill", "kill"], 1), (["power-loss", "power-loss"], 0)]
)
def test_the_example_needs_no_weaker_promise_if_any_run_does_not(tmp_path, faults, example):
    runs = [outage_after(fault, number, tmp_path) for number, fault in enumerate(faults)]
    assert [run.number for run in examples(runs)] == [example]
    assert len(distinct(runs)[0].runs) == len(runs)
    assert is_example(runs[example], runs[:example])
    assert not is_example(runs[-1], runs[:-1])


@pytest.mark.parametrize(
    ("error", "starved_s", "signs"), [("timeout", 9, [1]), ("timeout", 0, [2]), ("bad", 9, [1, 1])]
)
def test_timeouts_under_starvation_are_no_part_of_another_failure(error, starved_s, signs):
    run = failed(LOST, outage(error), use=Use(10, 1, 1, starved_s=starved_s))
    assert [len(one.signs) for one in without_starved(run.identities, run, RunSpec())] == signs


def test_shrinking_keeps_another_failure_once(tmp_path):
    results = LOST, outage("bad page 1")
    original = stored(tmp_path / "run", *results)
    assert [shrunk_directory(original, one).name for one in identities(results)] == ["shrunk", "shrunk-2"]
    others = OtherFailures(original)
    for name, result in zip(
        "abcd", (outage("bad page 2"), LOST, outage("stuck"), outage("stuck")), strict=True
    ):
        others.look_at(stored(tmp_path / name, result))
    [(directory, failure)] = other_failures(original)
    assert [one.directory for one in others.kept] == [directory.name]
    assert failure.error == "stuck"
    assert "stuck" in (directory / "results.json").read_text()


@pytest.mark.parametrize(
    ("error", "kind", "nodes", "is_doubted"),
    [
        ("bad block 7", TOTAL, 1, False),
        ("bad block 7", TOTAL, 3, True),
        ("bad block 7", "quorum-unavailable", 1, True),
        ("Connection refused", TOTAL, 1, True),
        ("LOADING the dataset", TOTAL, 1, True),
        ("timed out", TOTAL, 1, True),
        ("HTTP 500: InternalError", TOTAL, 1, False),
        ("HTTP 500: Internal Server Error", TOTAL, 1, True),
        (f"{CANNOT_OPEN}EOFError", TOTAL, 1, True),
        ("warming up", TOTAL, 1, True),
        ("das Datenbanksystem startet", TOTAL, 1, True),
        ("corrupt; retry", TOTAL, 1, True),
        (f"{CANNOT_OPEN}malformed", TOTAL, 1, False),
    ],
)
def test_starvation_does_not_explain_a_lasting_error_of_a_single_node(error, kind, nodes, is_doubted):
    run = failed(outage(error, kind=kind), anomalies=[f"progress:{kind}"], use=Use(10.0, 1.0, 1, 0.9))
    assert is_doubtful(run, RunSpec(nodes=nodes)) == is_doubted


@pytest.mark.parametrize(
    ("error", "is_doubted"),
    [
        (f"1: {CANNOT_OPEN}EOFError", False),
        (f"1: {CANNOT_OPEN}database is locked", True),
        (f"1: {CANNOT_OPEN}Connection refused", True),
        ("warming up", True),
    ],
)
def test_starvation_does_not_explain_a_library_that_never_opens(tmp_path, error, is_doubted):
    path = tmp_path / "library.py"
    path.write_text("from splitbrain.adapters import Embedded\nclass Client(Embedded): ...\n")
    run = failed(outage(error, kind=TOTAL), anomalies=[f"progress:{TOTAL}"], use=Use(10.0, 1.0, 1, 0.9))
    assert is_doubtful(run, RunSpec(system=str(path), nodes=1)) == is_doubted


@pytest.mark.parametrize(("starved_s", "is_doubted"), [(5, False), (20, True)])
def test_brief_starvation_does_not_explain_a_long_outage(starved_s, is_doubted):
    result = outage("timeout")
    times = {"since_ns": 8, "healthy_since_ns": 10, "allowance_ns": 20, "until_ns": 60}
    result.anomalies[0].data.update({name: seconds * 10**9 for name, seconds in times.items()})
    run = failed(result, use=Use(70.0, 1.0, 1, 0.9, starved_s=starved_s))
    add_outages(run, [result])
    assert run.overdue_s == 30
    assert is_doubtful(run, RunSpec()) == is_doubted


@pytest.mark.parametrize(
    ("outage_s", "other_recovery_s", "outlasts"), [(50, 2, True), (50, 15, False), (7, 0.1, False)]
)
def test_starvation_explains_an_outage_only_in_proportion_to_other_recoveries(
    outage_s, other_recovery_s, outlasts
):
    result = outage("timeout")
    times = {"since_ns": 29, "healthy_since_ns": 30, "allowance_ns": 5, "until_ns": 30 + outage_s}
    result.anomalies[0].data.update({name: seconds * 10**9 for name, seconds in times.items()})
    faults = [
        {"start_ns": (healed_s - 1) * 10**9, "stop_ns": healed_s * 10**9, "first_ok_ms": took_s * 1000}
        for healed_s, took_s in [(2, other_recovery_s), (30, outage_s)]
    ]
    run = failed(result, anomalies=["progress:quorum-unavailable"], use=Use(90.0, 1.0, 1, 0.9, starved_s=85))
    add_outages(run, [result, Result("valid", "availability", coverage={"faults": faults})])
    assert is_doubtful(run, RunSpec())
    assert outlasts_slowdown(run) == outlasts


def test_another_failure_that_shrinking_meets_becomes_known(tmp_path):
    original, candidate = stored(tmp_path / "run", LOST), stored(tmp_path / "try", LOST, outage("stuck"))
    for seed, directory in enumerate((original, candidate)):
        (directory / "run.yaml").write_bytes(msgspec.yaml.encode(RunSpec(seed=seed)))
        (directory / "schedule.yaml").write_text("format: 1\nfaults: []\n")
    run, store = failed(LOST, folder="run"), Store(tmp_path / "store")
    OtherFailures(original).look_at(candidate)
    failures = CampaignFailures(Known.load(store))
    failures.identify(run, RunSpec())
    failures.add(run, RunSpec())
    failures.remember(tmp_path)
    records = Known.load(store).records.values()
    assert sorted((one.reproducer.spec.seed, one.key) for one in records) == [
        (0, "set-full:lost"),
        (1, "outage: stuck"),
    ]
