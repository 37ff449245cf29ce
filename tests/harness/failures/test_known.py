"""Which known failure a run belongs to, and how records are stored and committed."""

from itertools import permutations
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from harness.diagnosis.identity import Identity
from harness.errors import UsageError
from harness.executing.entries.journal_entry import FaultEffects
from harness.failures import accepted_lines
from harness.failures.known import Known, shown_in
from harness.failures.record import Record, Reproducer, Seen, failure_id
from harness.failures.repeating import is_telling, reproducing
from harness.failures.sightings import Sightings
from harness.failures.systems import system_of
from harness.planning.spec import RunSpec
from harness.running.recording.resource_use import Use
from harness.storage.store import Store
from nemeses.fault import Fault
from tests.harness.campaigns.entries import entry as ran

LOST, STALE = "set-full:lost", "set-full:stale"
HARMLESS = "invariant harmless"


def record(key=LOST, **fields):
    usual = {"id": failure_id("db", key), "title": "Lost", "system": "db", "key": key, "anomalies": [key]}
    return Record(**(usual | {"reproducer": Reproducer(sign=key, spec=RunSpec())} | fields))


def accepted(key=LOST, needs=(("power-loss",),), **fields):
    return record(key, state="accepted", because="DB-1", needs=[list(types) for types in needs], **fields)


def identified(records, failure, system="db"):
    return [(one.id, one.is_accepted) for one in Known(records).identified(system, [failure])]


@pytest.fixture
def project(tmp_path, monkeypatch):
    (tmp_path / ".git").mkdir()
    monkeypatch.chdir(tmp_path)
    return Store(tmp_path / "store")


def test_ids_never_change_because_users_commit_them():
    assert failure_id("db", LOST) == "f855dd7"


@pytest.mark.parametrize(
    ("needs", "faults", "is_covered"),
    [
        ([["power-loss"]], ("partition", "power-loss"), True),
        ([["power-loss"]], ("kill",), False),
        ([["power-loss"]], (), False),
        ([["kill"]], ("power-loss",), True),
        ([["kill", "partition"], ["pause"]], ("pause",), True),
        ([["kill", "partition"], ["pause"]], ("kill",), False),
        ([[]], (), True),
    ],
)
def test_a_run_belongs_to_a_failure_only_if_it_had_what_that_needs(needs, faults, is_covered):
    own = failure_id("db", LOST, 1 if is_covered else 2)
    assert identified([accepted(needs=needs)], Identity(LOST, faults=faults)) == [(own, is_covered)]


def test_while_its_needs_are_unknown_the_identity_decides():
    assert identified([record()], Identity(LOST)) == [(record().id, False)]


def test_an_accepted_failure_is_no_excuse_for_another_system():
    assert identified([accepted(needs=[[]])], Identity(LOST), "other") == [(failure_id("other", LOST), False)]


def test_the_order_of_the_records_decides_nothing():
    records = [accepted(), record(id="0000002"), record(id="0000003", needs=[["pause"]])]
    for order in permutations(records):
        found = [
            identified(order, Identity(LOST, faults=(name,))) for name in ("power-loss", "pause", "link")
        ]
        assert found == [[(accepted().id, True)], [("0000003", False)], [("0000002", False)]]


@pytest.mark.parametrize(("anomalies", "further"), [([LOST], [STALE]), ([LOST, STALE], [])])
def test_an_accepted_failure_hides_no_anomaly_that_it_is_not_known_to_have(anomalies, further):
    found = identified([accepted(needs=[[]], anomalies=anomalies)], Identity(LOST, also=(STALE,)))
    assert found == [(accepted().id, True), *((failure_id("db", key), False) for key in further)]


@pytest.mark.parametrize(("sign", "is_covered"), [("rw-register:G-single", True), ("list-append:G1a", False)])
def test_an_accepted_anomaly_of_isolation_is_the_same_in_every_workload(sign, is_covered):
    known = [accepted("isolation", needs=[[]], anomalies=["list-append:G-single"])]
    assert identified(known, Identity(sign, of_transactions=True))[-1][1] is is_covered


def test_an_accepted_invariant_hides_no_later_one():
    run = Identity("invariants:invariant-violated", invariants=("invariant first", "invariant second"))
    first, second = (accepted(key, needs=[[]]) for key in run.invariants)
    assert identified([first], run) == [(first.id, True), (second.id, False)]
    assert identified([first, second], run) == [(first.id, True), (second.id, True)]


def test_a_further_anomaly_is_judged_by_the_faults_before_it():
    harmless, old_loss = accepted(HARMLESS, needs=[[]]), accepted()
    for fault, is_covered in (("power-loss", True), ("kill", False)):
        run = Identity(LOST, invariants=(HARMLESS,), other_faults={LOST: (fault,)})
        _, loss = Known([harmless, old_loss]).identified("db", [run])
        assert (loss.faults, loss.is_accepted) == ((fault,), is_covered)


def sighted(known, *failures):
    sightings = Sightings(known)
    for failure in failures:
        sightings.add("db", RunSpec(), known.identified("db", [failure]))
    sightings.remember({}, Path(), None)


@pytest.mark.parametrize(("faults", "anomalies"), [((), [HARMLESS, LOST]), (("power-loss",), [HARMLESS])])
def test_an_anomaly_after_a_further_fault_is_no_consequence(faults, anomalies):
    sighted(known := Known(), Identity(LOST, invariants=(HARMLESS,), other_faults={LOST: faults}))
    assert [one.anomalies for one in known.records.values()] == [anomalies]


def test_a_sighting_has_the_fewest_faults_of_its_runs():
    sighted(known := Known(), Identity(LOST, faults=("kill", "pause")), Identity(LOST, faults=("pause",)))
    sighted(known, Identity(LOST, faults=("kill",)))
    assert [(one.first.faults, one.last.faults) for one in known.records.values()] == [(["pause"], ["kill"])]


@pytest.mark.parametrize("was_alone", [False, True])
def test_an_accepted_consequence_is_no_excuse_for_that_anomaly_alone(was_alone):
    known = Known([accepted(HARMLESS, needs=[[]])])
    beside, alone = Identity(LOST, also=(STALE,), invariants=(HARMLESS,)), Identity(LOST)
    sighted(known, *[alone] * was_alone)
    sighted(known, beside)
    assert [one.is_accepted for one in known.identified("db", [beside])] == [True, False]
    loss = known.records[failure_id("db", LOST)]
    loss.state, loss.needs = "accepted", [[]]
    assert [one.is_accepted for one in known.identified("db", [beside])] == [True, True]
    assert [one.is_accepted for one in known.identified("db", [alone])] == [was_alone]


@pytest.mark.parametrize(
    ("key", "other", "can_tell"),
    [
        (LOST, Identity(STALE), True),
        (LOST, Identity(STALE, also=(LOST,), is_accepted=True), False),
        (LOST, Identity(LOST, id="0000002", is_accepted=True), False),
        ("invariant other", Identity(LOST, invariants=(HARMLESS,)), True),
        ("invariant other", Identity(LOST, invariants=(HARMLESS,), has_ended_rules=True), False),
    ],
)
def test_a_run_does_not_clear_a_failure_that_another_one_may_mask(key, other, can_tell):
    entry = replace(ran(), verdict="invalid", identities=[other])
    assert is_telling(record(key), entry) is can_tell


@pytest.mark.parametrize("effective", [0, 1])
def test_a_real_run_does_not_clear_a_failure_if_no_fault_took_effect(effective):
    effects = {"kill": FaultEffects(effective=effective)}
    entry = replace(ran(), verdict="unknown", undecided="bite", ok=1, fault_effects=effects, use=Use(1, 1, 1))
    assert is_telling(record(), entry) is bool(effective)


def test_an_accepted_crash_covers_its_outage():
    run = Identity("startup:crash", crash="x", cause="SIGSEGV in f", also=("progress:dead-node",))
    crash = accepted(run.key, needs=[[]])
    assert identified([crash], run) == [(crash.id, True)]
    assert identified([crash], replace(run, cause="SIGSEGV in g"))[0][1] is False


def test_a_failure_is_not_gone_because_a_worse_one_names_the_run():
    failures = Known().identified("db", [Identity(LOST, also=(STALE,))])
    assert shown_in(record(STALE), failures)
    assert not shown_in(record("set-full:duplicated"), failures)
    later = [replace(failures[0], other_faults={STALE: ("kill",)})]
    assert shown_in(record(STALE, needs=[["kill"]]), later)


@pytest.mark.parametrize(("failed", "runs", "clearing"), [(30, 30, 3), (5, 5, 3), (1, 5, 20), (0, 0, 19)])
def test_a_rarer_or_less_certain_failure_needs_more_passes(failed, runs, clearing):
    reproducer = Reproducer(sign=LOST, spec=RunSpec(), failed=failed, runs=runs)
    assert abs(record(reproducer=reproducer).clearing_runs - clearing) <= 1


def test_random_runs_stand_in_for_a_rate_that_was_not_measured():
    assert record(failed_runs=2, runs=100).clearing_runs > 300
    assert record(runs=10**12).clearing_runs < 10**6


def test_a_committed_failure_needs_no_store_and_has_nothing_private(project, tmp_path, monkeypatch):
    monkeypatch.setenv("DB_PASSWORD", "hunter2-hunter2")
    fault = Fault(start_ms=1, stop_ms=2, family="kill", shape="explicit", target=("n0",))
    options = {"config": {"dsn": "hunter2-hunter2"}}
    spec = RunSpec(system=str(tmp_path / "db.py"), options=options, faults=[fault], overrides={"net": {3: 4}})
    decided = accepted(
        reproducer=Reproducer(sign=LOST, spec=spec), first=Seen("then", "abc", "a/run"), runs=9
    )
    text = Known.load(project).commit(decided).read_text()
    assert not any(private in text for private in ("hunter2", str(tmp_path), "a/run"))
    read = Known.load(None).records[decided.id]
    assert (read.state, read.because, read.needs, read.runs) == ("accepted", "DB-1", [["power-loss"]], 0)
    assert read.reproducer.spec == spec
    assert Known.load(project).records[decided.id].runs == 9


def test_a_committed_failure_means_the_same_in_another_clone(project, tmp_path_factory, monkeypatch):
    def here():
        return RunSpec(bin=f"{Path.cwd()}/node", args=[f"--conf={Path.cwd()}/conf", f"{Path.home()}/data"])

    Path("node").touch()
    reproducer = Reproducer(sign=LOST, spec=here(), directory="test")
    file = Known.load(project).commit(accepted(system=system_of(here()), reproducer=reproducer))
    assert str(Path.cwd()) not in file.read_text()
    assert f"{Path.home()}/" not in file.read_text().partition("reproducer:")[2]
    monkeypatch.chdir(Path.cwd().copy(tmp_path_factory.mktemp("other") / "clone"))
    [read] = Known.load(None).records.values()
    assert (read.system, read.reproducer.spec) == (system_of(here()), here())


def test_a_failure_stays_accepted_although_its_file_lacks_what_looks_like_a_secret(project):
    spec = RunSpec(bin="db", args=["--password=hunter2-hunter2"])
    system, failure = system_of(spec), Identity("progress:x", error="invalid token: expired")
    reproducer = Reproducer(sign=failure.sign, spec=spec)
    decided = accepted(failure.key, [[]], id=failure_id(system, failure.key), system=system)
    text = Known.load(project).commit(replace(decided, anomalies=[], reproducer=reproducer)).read_text()
    assert not any(secret in text for secret in ("hunter2", "expired"))
    known = Known.load(None)
    others = replace(failure, error="invalid token: forged")
    assert [one.is_accepted for one in known.identified(system, [failure])] == [True]
    assert [one.is_accepted for one in known.identified(system, [others])] == [False]
    with pytest.raises(UsageError, match="SECRET_"), reproducing(known, known.records[decided.id]):
        pass


def test_a_reason_does_not_show_a_variable(project, monkeypatch):
    Known.load(project).commit(replace(accepted(), because="REDACTED(DB_TOKEN)"))
    monkeypatch.setenv("DB_TOKEN", "hunter2-hunter2")
    assert "hunter2" not in Known.load(None).records[accepted().id].because


def test_a_stored_record_cannot_name_another_directory(project):
    Known.load(project).save(record())
    [file] = project.root.glob("known/*/*/known.json")
    file.write_text(file.read_text().replace(record().id, "../../../outside"))
    assert not Known.load(project).records


def test_a_file_that_cannot_be_written_is_an_error(project):
    Path("splitbrain-known").touch()
    with pytest.raises(UsageError, match="cannot write"):
        Known.load(project).commit(accepted())


def test_deleting_its_file_reopens_a_failure(project):
    Known.load(project).commit(accepted()).unlink()
    assert Known.load(project).records[accepted().id].state == "open"


@pytest.mark.parametrize(
    ("old", "new", "named"),
    [
        ("format: 1", "format: 2", "format"),
        ("state: accepted", "state: open", "reopen"),
        ("state: accepted", "state: done", "state"),
        ("because:", "becaus:", "becaus"),
        ("needs:\n- [power-loss]\n", "", "needs"),
        ("reproducer:", "decided:", "reproducer"),
        ("sign:", "runs: -2\n  sign:", "runs"),
        ("title:", "<<<<<<< HEAD\ntitle:", ".yaml"),
    ],
)
def test_a_damaged_file_is_an_error_and_no_decision(project, old, new, named):
    file = Known.load(project).commit(accepted())
    file.write_text(file.read_text().replace(old, new))
    with pytest.raises(UsageError, match=named):
        Known.load(project)


def test_a_file_saved_on_windows_means_the_same(project):
    file = Known.load(project).commit(accepted())
    before = Known.load(None).records
    file.write_bytes(b"\xef\xbb\xbf" + file.read_bytes().replace(b"\n", b"\r\n"))
    assert Known.load(None).records == before


TORN = (
    'corrupted config "cca53b0fc78d252d2b639f318b140197a48a4380 198.18.80.5:6379,,tls-port=0," at load.c:1043'
)


@pytest.mark.parametrize(
    ("name", "failure", "is_covered"),
    [
        (LOST, Identity(LOST, faults=("kill",)), True),
        (LOST, Identity(LOST), False),
        (STALE, Identity(LOST, faults=("kill",)), False),
        ("startup:panic:04ccb17c", Identity("startup:crash", crash=TORN, faults=("kill",)), True),
        ("startup:panic:04ccb17c", Identity("startup:crash", crash="no memory", faults=("kill",)), False),
    ],
)
def test_a_line_of_an_earlier_release_covers_its_failure_after_a_fault(project, name, failure, is_covered):
    Path(accepted_lines.FILE).write_text(
        f"# note\nclient old:{name} because  we know\nclient cost because x\n"
    )
    known = Known.load(project)
    assert [(one.state, one.needs, one.because) for one in known.records.values()] == [
        ("accepted", None, "we know")
    ]
    assert known.identified("splitbrain/client.py", [failure])[0].is_accepted is is_covered
    assert not known.identified("splitbrain/other.py", [failure])[0].is_accepted


def test_a_record_of_format_1_is_an_open_failure_with_unknown_needs(project):
    directory = project.root / "known/raft/set-full-lost"
    directory.mkdir(parents=True)
    (directory / "known.json").write_text(
        f'{{"format":1,"sign":"{LOST}","found":"20261122T174500Z","repeats":1}}'
    )
    (directory / "run.yaml").write_bytes(msgspec.yaml.encode(RunSpec(seed=5)))
    known = Known.load(project)
    [read] = known.records.values()
    assert (read.id, read.state, read.needs) == (failure_id("raft", LOST), "open", None)
    assert (read.first.at, read.reproducer.spec.seed) == ("20261122T174500Z", 5)
    known.save(read)
    assert not directory.exists()
    assert Known.load(project).records == {read.id: read}


def test_a_system_has_one_name_from_every_directory(project, tmp_path, monkeypatch):
    del project
    (tmp_path / "test").mkdir()
    (tmp_path / "test/node.py").touch()
    names = {
        system_of(RunSpec(bin=path))
        for path in ("test/node.py", "./test/node.py", f"{tmp_path}/test/node.py")
    }
    monkeypatch.chdir("test")
    assert {*names, system_of(RunSpec(bin="node.py", version="v1"))} == {"test/node.py"}
    assert system_of(RunSpec(bin="node.py", args=["--unsafe"])) == "test/node.py (--unsafe)"
