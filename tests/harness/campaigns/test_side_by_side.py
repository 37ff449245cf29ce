"""Runs on real clusters side by side: how many, and what is repeated alone. Most runs are fakes here."""

from __future__ import annotations

import subprocess
import sys
import time
from itertools import count
from pathlib import Path
from threading import Barrier

import msgspec
import pytest

from checkers.result import Verdict
from harness.campaigns.output.campaign_json import State
from harness.campaigns.runner import read_state
from harness.campaigns.scheduling.work_source import WorkSource
from harness.executing.entries.journal_entry import Entry
from harness.executing.entries.starved_failures import is_doubtful
from harness.live.errors import StartError
from harness.live.remote.port import UnknownOutcomeError
from harness.planning.spec import RunSpec
from harness.running.recording import resource_use
from harness.running.recording.resource_use import ResourceMeter, Use
from tests.command_line import Call, refused
from tests.harness.campaigns.entries import entry
from tests.harness.campaigns.fakes import install, is_alone, side_by_side
from tests.text import mentions

CAMPAIGN = "name: c\nbaseline: false\ndefaults: {env: process, nodes: 3}\nseeds: {start: 1, count: 4}\n"
OUTAGE = ("progress", "slow-recovery")


def run(call: Call, text: str, *flags: str) -> tuple[int, str, State]:
    Path("c.yaml").write_text(text)
    called = call("run", "c.yaml", "--no-shrink", "-v", *flags)
    state = read_state(Path("store/c/latest").resolve())
    assert state is not None, called
    return called.code, called.out, state


@pytest.mark.parametrize(("key", "flags"), [("clusters: 4\n", ()), ("clusters: 2\n", ("--clusters", "4"))])
def test_the_stated_number_runs_at_once(
    call: Call, monkeypatch: pytest.MonkeyPatch, key: str, flags: tuple[str, ...]
) -> None:
    side_by_side(monkeypatch)
    together = Barrier(4, timeout=30)
    install(monkeypatch, lambda _: "valid" if together.wait() >= 0 else "unknown")
    code, out, state = run(call, CAMPAIGN + key, *flags)
    assert (code, state.figures.valid) == (0, 4), out


def test_a_campaign_runs_clusters_side_by_side_unless_the_system_allows_one(
    call: Call, monkeypatch: pytest.MonkeyPatch
) -> None:
    side_by_side(monkeypatch)
    both = Barrier(2, timeout=30)
    install(monkeypatch, lambda spec: "valid" if spec.seed > 2 or both.wait() >= 0 else "unknown")
    assert run(call, CAMPAIGN)[0] == 0
    install(monkeypatch, lambda _: "valid" if is_alone() else "invalid")
    call("init")
    client = Path("splitbrain/client.py")
    own = CAMPAIGN.replace("env:", f"system: {client}, env:") + "clusters: 4\n"
    text = client.read_text()
    client.write_text(text + '__splitbrain__ = {"max_clusters": 1}\n')
    assert run(call, own)[0] == 0
    client.write_text(text + '__splitbrain__ = {"max_clusters": 0}\n')
    refused(call("run", "c.yaml"), "max_clusters: ", "got 0")


@pytest.mark.parametrize(
    ("kind", "contention", "doubtful"),
    [("eventually", 5, True), ("eventually", 1, False), ("always", 5, False)],
)
def test_an_overloaded_machine_may_explain_a_late_check(kind: str, contention: float, doubtful: bool) -> None:
    failed = entry(
        verdict="invalid", anomalies=["assertions:is_done-failed"], use=Use(9, 1, 1, 0.9, contention)
    )
    assert is_doubtful(failed, msgspec.convert({kind: ["checks.py:is_done"]}, RunSpec)) == doubtful
    failed.anomalies.append("assertions:is_done-violated")
    assert not is_doubtful(failed, msgspec.convert({kind: ["checks.py:is_done"]}, RunSpec))


@pytest.mark.parametrize(
    ("late", "wrong"),
    [
        ("leadership:clinging-leader", "leadership:stale-leader"),
        ("leadership:disturbed-leader", "leadership:hasty-leader"),
        ("leadership:isolated-candidate", "leadership:isolated-leader"),
        ("membership:false-positive", "membership:older-incarnation"),
        ("membership:live-seen-dead", "membership:back-from-the-dead"),
        ("startup:stuck-startup", "startup:exception"),
    ],
)
def test_starvation_explains_only_what_a_delay_can_cause(late, wrong):
    starved = Use(9, 1, 1, 0.9)
    assert is_doubtful(entry(verdict="invalid", anomalies=[late], use=starved), RunSpec())
    assert not is_doubtful(entry(verdict="invalid", anomalies=[late, wrong], use=starved), RunSpec())


@pytest.mark.parametrize(("starved", "doubtful"), [(0.9, True), (0.1, False)])
def test_starvation_may_explain_an_unhealthy_service(starved: float, doubtful: bool) -> None:
    failed = entry(verdict="invalid", anomalies=["health:unhealthy"], use=Use(9, 1, 1, starved))
    assert is_doubtful(failed, RunSpec()) == doubtful


@pytest.mark.parametrize(("also_alone", "expected"), [(False, 0), (True, 254)])
@pytest.mark.parametrize(("error", "verb"), [(StartError, "start"), (UnknownOutcomeError, "finish")])
def test_clusters_that_fail_together_run_one_at_a_time(call, monkeypatch, error, verb, also_alone, expected):
    def judge(spec):
        if not is_alone() or (also_alone and spec.seed == 4):
            raise error("n0: no luck")
        return "valid"

    side_by_side(monkeypatch)
    install(monkeypatch, judge)
    code, out, state = run(call, CAMPAIGN + "clusters: 3\n")
    assert mentions(out, "one at a time", "n0: no luck")
    assert [entry.refused for entry in state.runs] == [False, False, False, also_alone], "alone, it counts"
    assert (verb in state.runs[-1].why) == also_alone
    assert code == expected


@pytest.mark.parametrize(("clusters", "failures"), [(2, 1), (3, 1), (4, 1), (4, 3)])
def test_one_run_that_does_not_start_leaves_the_others_side_by_side(
    call: Call, monkeypatch: pytest.MonkeyPatch, clusters: int, failures: int
) -> None:
    """It fails once by chance, or also alone. The last runs wait for each other."""
    first, last, attempts = Barrier(2, timeout=30), Barrier(clusters, timeout=30), count(1)

    def judge(spec: RunSpec) -> Verdict:
        attempt = next(attempts) if spec.seed == 1 else 0
        if attempt == 1 or spec.seed == 2:
            first.wait()
        if 0 < attempt <= failures:
            raise StartError("node n0 exited")
        if spec.seed > 40 - clusters:
            last.wait()
        time.sleep(0.01)
        return "valid"

    side_by_side(monkeypatch)
    install(monkeypatch, judge)
    _, out, state = run(call, CAMPAIGN.replace("count: 4", "count: 40") + f"clusters: {clusters}\n")
    assert state.figures.valid == 40 - (failures > 1), out


@pytest.mark.parametrize(
    ("starved", "sign", "recurs", "runs", "invalid"),
    [
        (0.9, OUTAGE, False, 6, 0),
        (0.9, OUTAGE, True, 5, 2),
        (0.1, OUTAGE, False, 4, 2),
        (0.9, ("set-full", "lost"), False, 4, 2),
    ],
)
def test_a_timing_anomaly_of_a_starved_run_counts_if_it_recurs_alone(
    call: Call,
    monkeypatch: pytest.MonkeyPatch,
    starved: float,
    sign: tuple[str, str],
    recurs: bool,
    runs: int,
    invalid: int,
) -> None:
    def judge(spec: RunSpec) -> Verdict:
        return "invalid" if spec.seed <= 2 and (recurs or not is_alone()) else "valid"

    side_by_side(monkeypatch, starved)
    made = install(monkeypatch, judge, lambda _: sign)
    code, out, state = run(call, CAMPAIGN + "clusters: 4\n")
    assert (len(made), len(state.runs), state.figures.invalid, code) == (runs, 4, invalid, min(invalid, 1))
    assert ("did not recur" in out) == (not invalid)
    assert all(Path("store/c/latest", entry.folder, "results.json").is_file() for entry in state.runs)


@pytest.mark.parametrize(("up_to_s", "runs", "invalid"), [(1e6, 4, 1), (1e-6, 5, 0)])
def test_a_starved_run_that_its_source_examines_gets_no_rerun(
    call: Call, monkeypatch: pytest.MonkeyPatch, up_to_s: float, runs: int, invalid: int
) -> None:
    def judge(spec: RunSpec) -> Verdict:
        return "invalid" if spec.seed == 1 and not is_alone() else "valid"

    monkeypatch.setattr(WorkSource, "examines_up_to_s", up_to_s)
    side_by_side(monkeypatch, 0.9)
    made = install(monkeypatch, judge, lambda _: OUTAGE)
    _, _, state = run(call, CAMPAIGN + "clusters: 4\n")
    assert (len(made), state.figures.invalid) == (runs, invalid)


@pytest.mark.parametrize(
    ("nemesis", "anomaly", "doubted"),
    [
        ("step:sweep", "startup:panic", False),
        ("step:sweep", "progress:dead-key", True),
        ("kill", "startup:panic", True),
    ],
)
def test_a_node_that_a_sweep_left_unable_to_start_is_not_put_down_to_starvation(
    nemesis: str, anomaly: str, doubted: bool
) -> None:
    starved = entry(1, verdict="invalid", anomalies=[anomaly], use=Use(10.0, 1.0, 1, 0.9))
    assert is_doubtful(starved, RunSpec(nemesis=[nemesis])) is doubted


def test_an_anomaly_that_no_run_alone_could_check_is_unknown(
    call: Call, monkeypatch: pytest.MonkeyPatch
) -> None:
    def judge(spec: RunSpec) -> Verdict:
        if is_alone():
            raise StartError("no")
        return "invalid" if spec.seed == 1 else "valid"

    side_by_side(monkeypatch, 0.9)
    install(monkeypatch, judge, lambda _: OUTAGE)
    code, _, state = run(call, CAMPAIGN + "clusters: 4\n")
    assert (code, state.runs[0].verdict) == (2, "unknown")
    assert "not been confirmed" in state.runs[0].why


def test_the_meter_counts_a_daemon_that_names_the_runs_folder(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(resource_use, "SAMPLE_S", 0.02)
    daemon = "import os, sys\nif not os.fork(): held = b'x' * (80 << 20); print(flush=True); sys.stdin.read()"
    with subprocess.Popen(
        [sys.executable, "-S", "-c", daemon, tmp_path], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as process:
        assert process.stdout is not None
        process.stdout.readline()
        process.wait()
        with ResourceMeter(str(tmp_path)) as marked, ResourceMeter(f"{tmp_path}-other") as other:
            while not (marked._peak_bytes and other._peak_bytes):
                time.sleep(0.01)
    assert marked.use.memory_mb - other.use.memory_mb >= 70


@pytest.mark.nightly
def test_two_real_clusters_run_in_workers(call: Call) -> None:
    call("init")
    text = (
        "name: c\nbaseline: false\nclusters: 2\nseeds: [1, 2]\ngate: {unknown: 2}\n"
        "defaults: {system: splitbrain/client.py, env: process, nodes: 1, time_limit: 0.3, quiet: 0, rate: 50}\n"
    )
    code, out, state = run(call, text)
    assert code == 0, out
    assert all(entry.ok and entry.use and entry.use.cpu_s for entry in state.runs)


def test_a_node_that_fails_to_restart_does_not_slow_the_campaign(
    call: Call, monkeypatch: pytest.MonkeyPatch
) -> None:
    def execute(_spec: RunSpec, folder: Path, **_: object) -> None:
        (folder / "history.jsonl").write_text('{"type":"invoke"}\n')
        raise StartError("node n0: cannot mount its data directory")

    side_by_side(monkeypatch)
    monkeypatch.setattr("harness.running.run.execute", execute)
    code, out, _ = run(call, CAMPAIGN + "clusters: 4\n")
    assert code == 254
    assert "while others were running" not in out


OWN_CHECKER = """
from splitbrain.checkers import *
__splitbrain__ = dict(anomalies=Anomalies(AnomalyType("slow", "a response was late", {})))
def check(operations):
    yield "slow", operations[:1], "late"
"""


@pytest.mark.parametrize(
    ("declaration", "doubted"),
    [("Severity.LIVENESS", True), ("timing=True", True), ("Severity.LIVENESS, timing=False", False)],
)
def test_a_users_checker_declares_what_starvation_explains(call, tmp_path, declaration, doubted):
    checker = tmp_path / "latency.py"
    checker.write_text(OWN_CHECKER.format(declaration))
    campaign = tmp_path / "campaign.yaml"
    campaign.write_text(
        f"name: own\ndefaults: {{nodes: 1, time_limit: 0.2, checkers: [{checker}]}}\nseeds: 1"
    )
    assert call("run", str(campaign), "--no-shrink", "--jobs", "1").code == 1
    run = msgspec.json.decode(next(tmp_path.rglob("runs.jsonl")).read_bytes().splitlines()[-1], type=Entry)
    run.use = Use(9, 1, 1, 0.9)
    assert run.anomalies == ["latency:slow"]
    assert is_doubtful(run, RunSpec()) is doubted
