"""Which failures of real systems count as one, in summaries, among known failures and in shrinking."""

from collections import defaultdict
from types import SimpleNamespace

import msgspec
import pytest

from checkers.history import NEMESIS, Op
from checkers.record import Record
from checkers.result import Anomaly, Result
from harness.campaigns.criteria.pass_criteria import Gate, judge
from harness.campaigns.failures.distinct_failures import distinct, first_unseen, is_example
from harness.campaigns.failures.known_failures import (
    Known,
    KnownFailure,
    first_of_each_kind,
    of_systems,
    recurrences,
    remember,
)
from harness.diagnosis.identity import TEXT_MAX, Identity, identities
from harness.executing.entries.run_entry import fill_entry
from harness.executing.entries.starved_failures import (
    add_outages,
    is_doubtful,
    outlasts_slowdown,
    separate_failures,
)
from harness.planning.spec import RunSpec
from harness.running.recording.resource_use import Use
from harness.running.verdict.durability_hints import with_durability_assumptions
from harness.shrinking.same_failure import SameFailure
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
        ([[LOST, Result("invalid", "convergence", [Anomaly("diverged")])]], 1),
        ([[cycles("G-single")], [cycles("G2-item")], [cycles("internal", "G-single", "G2-item")]], 1),
        ([[cycles("G2-item")], [cycles("G2-item", checker="rw-register")]], 1),
        ([[cycles("G1a")], [cycles("G2-item")]], 2),
    ],
)
def test_each_bug_is_one_failure(runs, failures):
    assert len(distinct(failed(*results) for results in runs)) == failures


def unreadable(depth, reason="footer [of a long type] lacks its magic bytes"):
    return f"cannot open '/store/{'r' * depth}/nodes/n0/data_{depth}.db': {reason}"


DEPTHS = range(TEXT_MAX - 100, TEXT_MAX + 20)


def test_the_length_of_a_path_neither_splits_nor_merges_failures():
    errors = [error for depth in DEPTHS for error in (unreadable(depth), unreadable(depth, "locked"))]
    assert [len(one.runs) for one in distinct(failed(outage(error)) for error in errors)] == [len(DEPTHS)] * 2


@pytest.mark.parametrize("field", ["error", "crash"])
def test_a_text_that_was_stored_cut_matches_the_whole_one(field):
    def stored_with(text):
        return Identity("a:b", **{field: text[:TEXT_MAX]})

    for depth in DEPTHS:
        known = stored_with(unreadable(depth))
        assert known.matches(stored_with(unreadable(1)))
        assert stored_with(unreadable(1)).matches(known)
        assert not known.matches(stored_with("cannot lock"))
    assert not stored_with("cannot open").matches(stored_with(unreadable(1)))


def test_the_name_of_a_crash_with_a_long_path_stays_as_accepted():
    assert (
        identities([crash(unreadable(TEXT_MAX))])[0].name
        == Identity("startup:panic", crash="cannot open").name
    )


RECORD = "cca53b0fc78d252d2b639f318b140197a48a4380 198.18.80.5:6379,,tls-port=0,shard-id=3ded1ef456 replica"


def torn(length, reason="corrupted config", after="at load.c:1043"):
    return f'{reason} "{RECORD[:length]}" {after}'


@pytest.mark.parametrize("padding", [0, TEXT_MAX - 90])
def test_the_data_that_a_crash_quotes_does_not_split_it(padding):
    reasons = [f"{'.' * padding} {reason}" for reason in ("corrupted config", "duplicate entry")]
    runs = [failed(crash(torn(length, reason))) for reason in reasons for length in range(4, len(RECORD))]
    assert [len(one.runs) for one in distinct(runs)] == [len(runs) // 2] * 2


@pytest.mark.parametrize(
    ("one", "other", "is_same"),
    [
        (torn(60), torn(90), True),
        (torn(60), torn(60, after="at save.c:12"), False),
        ('stopped by "disk full"', 'stopped by "bad checksum"', False),
        ('assertion "len < 65536" failed', 'assertion "cap < 65536" failed', False),
        ('fatal err="198.18.80.5:6379: EOF"', 'fatal err="198.18.80.5:6379: reset"', False),
        ('{"error": "198.18.80.5:6379: EOF"}', '{"error": "198.18.80.5:6379: reset"}', False),
        ('a="at " bad 1234567890123 "b"', 'a="at " lost 1234567890123 "b"', False),
    ],
)
def test_a_quoted_reason_tells_crashes_apart(one, other, is_same):
    first, second = (Identity("startup:panic", crash=text) for text in (one, other))
    assert first.matches(second) == is_same
    assert (first.name == second.name) == is_same


def test_a_quotation_matches_whatever_the_length_of_its_numbers():
    short, long = (Identity("a:b", crash=f'bad record "offset {number}"') for number in (7, 10**15))
    assert short.matches(long)


def test_a_crash_that_quotes_data_keeps_its_accepted_name():
    failure = Identity("startup:panic", crash=torn(70))
    accepted = "startup:panic:04ccb17c"
    assert failure.name_in({accepted}) == accepted
    assert failure.name_in({"startup:panic:00000000"}) == failure.name != accepted
    assert Identity("startup:crash", crash=torn(70)).name_in({failure.name}) == failure.name


def test_another_error_with_the_same_anomaly_is_unseen():
    seen = failed(LOST, outage("bad page 1")).failures
    assert first_unseen(failed(LOST, outage("bad page 2")), seen) is None
    assert first_unseen(failed(LOST, outage("locked")), seen).error == "locked"


def test_a_second_failure_is_shown_by_a_run_of_its_own_if_there_is_one():
    both, alone = failed(LOST, outage("bad page")), failed(outage("bad page"), number=1)
    assert [run.sign for run in first_of_each_kind([both])] == [both.sign, alone.sign]
    assert [run.number for run in first_of_each_kind([both, alone])] == [0, 1]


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
    assert [run.number for run in first_of_each_kind(runs)] == [example]
    assert len(distinct(runs)[0].runs) == len(runs)
    assert is_example(runs[example], runs[:example])
    assert not is_example(runs[-1], runs[:-1])


@pytest.mark.parametrize(
    ("error", "starved_s", "failures"), [("timeout", 9, 1), ("timeout", 0, 2), ("bad", 9, 2)]
)
def test_timeouts_under_starvation_are_no_second_failure(error, starved_s, failures):
    run = failed(LOST, outage(error), use=Use(10, 1, 1, starved_s=starved_s))
    assert len(separate_failures(run.identities, run, RunSpec())) == failures


@pytest.mark.parametrize(
    ("error", "states"), [("bad page 1", ["again"]), ("locked", ["untried", "new"]), (None, ["again"])]
)
def test_a_known_failure_matches_by_its_error_if_it_was_stored_with_one(error, states):
    fields = {"format": 1, "sign": "progress:quorum-unavailable", "found": "then"}
    fields |= {"identity": identities([outage(error)])[0]} if error else {}
    known = KnownFailure(
        name="one", known=msgspec.json.decode(msgspec.json.encode(fields), type=Known), spec=RunSpec()
    )
    found = recurrences([known], [], [failed(outage("bad page 2"))], lambda _: True, "now")
    assert [one.state for one in found] == states


@pytest.mark.parametrize(("error", "states"), [("bad page 2", ["again"]), ("locked", ["untried", "new"])])
def test_another_failure_in_the_replay_of_a_known_one_is_new_and_fails(error, states):
    [identity] = identities([outage("bad page 1")])
    known = KnownFailure(
        name="one", known=Known(sign=identity.sign, found="", identity=identity), spec=RunSpec()
    )
    attempt = failed(outage(error), cell=-1, caught=True, folder="known/01")
    found = recurrences([known], [attempt], [], lambda _: True, "now")
    assert [one.state for one in found] == states
    assert judge(Gate(), [entry(verdict="valid")], [], 0, found).code == 1


def test_shrinking_keeps_its_failure_and_reports_another_once(tmp_path):
    results = LOST, outage("bad page 1")
    original = stored(tmp_path / "run", *results)
    first, second = identities(results)
    assert [shrunk_directory(original, one).name for one in (first, second)] == ["shrunk", "shrunk-2"]
    same = SameFailure(original, second)
    assert same.confirmed([second.sign], stored(tmp_path / "a", outage("bad page 2"))) == [second.sign]
    assert same.confirmed([], stored(tmp_path / "b", LOST)) == []
    for name in "cd":
        assert same.confirmed([second.sign], stored(tmp_path / name, outage("stuck"))) == []
    [other] = same.others
    assert "stuck" in other.description
    assert "stuck" in (original / other.directory / "results.json").read_text()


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
    SameFailure(original, run.failures[0]).confirmed([], candidate)
    remember(store, tmp_path, [run], [], "now")
    known = of_systems(store, [RunSpec()])
    assert sorted((one.spec.seed, one.known.failure.error) for one in known) == [(0, ""), (1, "stuck")]
