"""A failure during a hunt's trials or calibration is stored, and tried again before any other run."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest
from msgspec.structs import replace

from checkers.history import Op, read
from checkers.result import Anomaly, Result, Verdict
from harness.campaigns.calibration.failover_trial import Recovery, faults
from harness.campaigns.calibration.observed_failures import ObservedFailure
from harness.campaigns.calibration.recovery_time import NO_FAILOVER_S, planned_s
from harness.cli.init_templates import PROTOCOL
from harness.hunting.preparing import workload_trials
from harness.hunting.preparing.preparation import prepare
from harness.hunting.scheduling import preparation_failure_retries
from harness.hunting.search_space.space import SearchSpace, calibrated, search_space
from harness.planning.spec import RunSpec
from tests.command_line import Call
from tests.harness.campaigns.fakes import install, side_by_side
from tests.harness.hunting.scripted_hunts import BASE, CLIENT, SPACE, hunted
from tests.text import mentions

STALLED = Recovery(
    failover_s=0.4,
    stalled_s=25.0,
    hurried=True,
    faults=faults({"kill"})[-1:],
    history=[Op(0, 0, 0, "invoke", "write", 1, 2)],
    logs={"n0": b"cannot open the journal\n"},
)

LOCKED_OUT = f"""#!{sys.executable}
import json, os, sys
from pathlib import Path

lock = Path(os.environ["SPLITBRAIN_DATA"], "lock")
is_locked = lock.exists()
lock.touch()
for line in sys.stdin:
    message = json.loads(line)
    kind = message["body"]["type"]
    body = {{"type": kind + "_ok", "echo": message["body"].get("echo")}}
    if is_locked and kind != "init":
        body = {{"type": "error", "code": 11, "text": "stale lock file"}}
    body["in_reply_to"] = message["body"]["msg_id"]
    print(json.dumps({{"src": message["dest"], "dest": message["src"], "body": body}}), flush=True)
"""


@pytest.fixture(autouse=True)
def client(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    del call  # it changes the directory
    Path("db.py").write_text(CLIENT)
    monkeypatch.setattr(workload_trials, "TRIAL_S", 0.3)


def stalled_space() -> SearchSpace:
    return calibrated(SPACE, STALLED, lambda _: None)


def is_retry(spec: RunSpec) -> bool:
    return any(not fault.when_ready for fault in spec.faults)


def test_the_wait_for_a_cluster_that_never_serves_is_no_recovery_time() -> None:
    assert planned_s(STALLED) == planned_s(replace(STALLED, stalled_s=12.0)) == NO_FAILOVER_S


def test_an_outage_is_stored_and_repeated_first(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    made = install(monkeypatch, lambda spec: "invalid" if is_retry(spec) else "valid")
    code, out = hunted(call, monkeypatch, "--runs", "2", "--clusters", "1", space=stalled_space())
    assert code == 1, out
    assert [spec.disturbances() for spec in made] == [["kill:all"], *[["partition:isolated-node"]] * 2]
    [stored] = Path("store/hunt-db/latest/preparation").iterdir()
    assert list(read(stored / "history.jsonl")) == STALLED.history
    assert "journal" in (stored / "n0.log").read_text()
    assert mentions(out, "kill:all", "calibration", stored.name)


@pytest.mark.usefixtures("no_first_pass")
def test_a_slow_cluster_corrects_the_recovery_time(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(preparation_failure_retries, "_recovery_s", lambda *_: 31.0)
    side_by_side(monkeypatch)
    made = install(
        monkeypatch,
        lambda spec: "invalid" if is_retry(spec) else "valid",
        lambda _: ("progress", "quorum-unavailable"),
    )
    code, out = hunted(call, monkeypatch, "--runs", "3", "--clusters", "2", space=stalled_space())
    assert code == 0, out
    assert [spec.recovery_s for spec in made[1:]] == [31.0] * 3


def test_a_slow_cluster_that_loses_data_still_fails(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(preparation_failure_retries, "_recovery_s", lambda *_: 31.0)
    install(monkeypatch, lambda spec: "invalid" if is_retry(spec) else "valid")
    assert hunted(call, monkeypatch, "--runs", "1", "--clusters", "1", space=stalled_space())[0] == 1


@pytest.mark.parametrize(
    ("is_proof", "verdict", "code"), [(False, "valid", 0), (True, "valid", 2), (False, "unknown", 2)]
)
@pytest.mark.usefixtures("no_first_pass")
def test_a_failure_that_stays_open_does_not_pass(
    call: Call, monkeypatch: pytest.MonkeyPatch, is_proof: bool, verdict: Verdict, code: int
) -> None:
    space = replace(
        SPACE, observed_failures=[ObservedFailure(why="a stale read", spec=BASE, is_proof=is_proof)]
    )
    install(monkeypatch, lambda spec: "valid" if spec.nemesis else verdict)
    found, out = hunted(call, monkeypatch, "--runs", "4", "--clusters", "1", space=space)
    assert (found, mentions(out, "unconfirmed", "stale")) == (code, code == 2), out


@pytest.mark.parametrize(("nemesis", "failures"), [("kill", 1), ("pause", 0), ("kill:one", 0)])
def test_only_faults_that_the_user_allows_are_repeated(nemesis: str, failures: int) -> None:
    space = search_space(BASE, nemesis=[nemesis])
    assert len(calibrated(space, STALLED, lambda _: None).observed_failures) == failures


def test_an_anomaly_in_a_trial_is_kept() -> None:
    prepared = prepare(replace(BASE, nodes=1), workload=["register"])
    [failure] = prepared.space.observed_failures  # the client acknowledges writes, and reads nothing
    assert (failure.spec.workload, failure.spec.disturbances(), failure.is_proof) == ("register", [], True)
    assert any(op.type == "ok" for op in failure.history)


def test_a_simulated_protocol_that_never_serves_again_has_no_recovery_time() -> None:
    text = PROTOCOL.replace("    recovery_s=lambda config: 0.1,", "").replace(
        "            case Start(recovered):\n",
        "            case Start(recovered):\n                self.primary = 'n1' if recovered else self.primary\n"
        "                self.id = self.id + '?' * bool(recovered)\n"
        "            case Request() | Receive() if self.id.endswith('?'):\n                pass\n"
        "            case Start(recovered):\n",
    )
    Path("stuck.py").write_text(text.replace("sync=False", "sync=True"))
    space = prepare(RunSpec(system="stuck.py", nodes=1), workload=["register"]).space
    assert space.base.recovery_s is None
    assert space.observed_failures[0].spec.disturbances()[-1] == "kill:all"


@pytest.mark.nightly
def test_a_node_that_never_serves_after_a_restart_fails_the_hunt(call: Call) -> None:
    Path("node.py").write_text(LOCKED_OUT)
    Path("node.py").chmod(0o755)
    flags = ("--workload", "echo", "--minutes", "3", "--clusters", "1", "--first", "--no-shrink")
    called = call("hunt", "--bin", "./node.py", "-v", *flags)
    assert called.code == 1, called
    [run] = Path("store/hunt-node/latest/runs").iterdir()
    assert mentions(called.out, "no-progress-after-heal", run.name, "preparation")
    assert preparation_failure_retries._recovery_s(RunSpec(), run) is None


@pytest.mark.parametrize(("second", "is_open"), [("durable", False), ("agreed", True)])
def test_a_failure_that_was_just_shown_is_not_unconfirmed(
    call: Call, monkeypatch: pytest.MonkeyPatch, second: str, is_open: bool
) -> None:
    anomalies = [Anomaly("invariant-violated", data={"invariant": name}) for name in ("durable", second)]
    failures = [
        ObservedFailure(why="odd", spec=BASE, results=[Result("invalid", "invariants", [a])])
        for a in anomalies
    ]
    install(monkeypatch, lambda _: "invalid", lambda _: ("invariants", "invariant-violated"))
    code, out = hunted(
        call, monkeypatch, "--first", "--clusters", "1", space=replace(SPACE, observed_failures=failures)
    )
    assert (code, "unconfirmed" in out, "omit --first" in out) == (1, is_open, is_open), out
