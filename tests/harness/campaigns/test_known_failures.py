"""Failures that were seen once come first: again, gone, new. Runs are fakes here."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import msgspec
import pytest

import harness.running.run
from checkers.result import Verdict
from harness.campaigns.failures import reruns
from harness.campaigns.failures.campaign_failures import CampaignFailures
from harness.campaigns.output.campaign_json import State
from harness.campaigns.runner import read_state
from harness.errors import UsageError
from harness.failures.known import Known
from harness.failures.record import Record, Reproducer, failure_id
from harness.planning.spec import RunSpec
from harness.storage.run_ids import run_id
from harness.storage.store import Store
from tests.command_line import Call, refused
from tests.harness.campaigns.entries import entry
from tests.harness.campaigns.fakes import install
from tests.text import mentions

CAMPAIGN = """
name: c
baseline: false
defaults: {workload: register, nemesis: [kill]}
seeds: {start: 1, count: 3}
"""
SIGN = "linearizability:nonlinearizable"
NAME = failure_id("raft", SIGN)


def judged(
    monkeypatch: pytest.MonkeyPatch, judge: Callable[[RunSpec], Verdict], **kwargs: Any
) -> list[RunSpec]:
    """Replace runs by fakes that write their faults too, as without them a run cannot be made again."""
    made = install(monkeypatch, judge, **kwargs)
    fake = harness.running.run.execute

    def execute(spec: RunSpec, folder: Path, **_: Any) -> Any:
        outcome = fake(spec, folder)
        fault = {"start_ms": 1, "stop_ms": 2, "family": "kill", "shape": "one", "target": "one"}
        (folder / "schedule.yaml").write_bytes(
            msgspec.yaml.encode({"format": 1, "faults": spec.faults or [fault]})
        )
        return outcome

    monkeypatch.setattr(harness.running.run, "execute", execute)
    return made


def run(call: Call, text: str = CAMPAIGN, *flags: str) -> tuple[int, str, State]:
    Path("c.yaml").write_text(text)
    called = call("run", "c.yaml", "--jobs", "1", "--no-shrink", "-v", *flags)
    state = read_state((Path("store") / "c" / "latest").resolve())
    assert state is not None, called.err
    return called.code, called.out, state


def retried(spec):
    return CampaignFailures(Known.load(Store(Path("store"))), [spec]).reruns


def states(state: State) -> list[tuple[str, str]]:
    return [(one.state, one.sign) for one in state.known]


def test_a_failure_comes_first_until_it_is_dropped(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    judged(monkeypatch, lambda spec: "invalid" if spec.seed == 2 else "valid")
    code, out, state = run(call)
    assert (code, states(state)) == (1, [("new", SIGN)])
    first = (Path("store") / "c" / "latest").resolve().relative_to(Path.cwd())
    assert mentions(
        out, f"new failure {NAME}, in 1 of 3 runs", run_id(first / "runs/00002-raft-register-kill-2")
    )

    # other seeds: only the known run fails, and comes before all others
    other = CAMPAIGN.replace("start: 1", "start: 5")
    made = judged(monkeypatch, lambda spec: "invalid" if spec.seed == 2 else "valid")
    code, out, state = run(call, other)
    assert [spec.seed for spec in made] == [2, 5, 6, 7]
    assert [fault.family for fault in made[0].faults] == ["kill"]
    assert (code, states(state), len(state.runs), state.figures.invalid) == (1, [("again", SIGN)], 3, 0)
    assert "NOT MET: known failures that recurred: 1 (maximum 0)" in out

    judged(monkeypatch, lambda _: "valid")
    code, out, state = run(call, other)
    assert (code, states(state)) == (0, [("gone", SIGN)])
    since = state.known[0].since
    for page in ("summary.md", "report.html"):
        text = ((Path("store") / "c" / "latest") / page).read_text()
        assert mentions(text.partition("did not occur")[2], "not reproduced", *NAME.split(" ", 1))
    assert run(call, other)[2].known[0].since == since
    listed = call("known").out.splitlines()[1]
    assert listed.startswith(f"{NAME}  open   1 of 12")
    assert f"not reproduced since {since[:4]}" in listed

    refused(call("known", "--drop", "raft"), "no known failure", NAME)
    assert call("known", "--drop", NAME).out == f"dropped {NAME}\n"
    assert run(call, other)[2].known == []


@pytest.mark.parametrize(
    ("other", "counts"),
    [
        ("{workload: register, nemesis: [kill, pause]}", True),
        ("{workload: register, nemesis: [pause]}", False),
        ("{workload: g-set, nemesis: [kill]}", False),
        ("{workload: register, nemesis: [kill], options: {checker: {max_recovery_s: 1.0}}}", True),
    ],
)
def test_the_gate_counts_what_the_campaign_asks_for(
    call: Call, monkeypatch: pytest.MonkeyPatch, other: str, counts: bool
) -> None:
    def judge(spec: RunSpec) -> Verdict:
        return "invalid" if spec.seed == 2 else "valid"

    judged(monkeypatch, judge)
    run(call)
    text = CAMPAIGN.replace("{workload: register, nemesis: [kill]}", other).replace("start: 1", "start: 5")
    code, out, state = run(call, text)
    assert [(one.state, one.counts) for one in state.known] == [("again", counts)]
    assert code == int(counts), out
    assert ("not counted" in out) is not counts


@pytest.mark.parametrize(("option", "counts"), [("keys", True), ("read_percent", False)])
def test_a_failure_counts_although_shrinking_left_it_fewer_keys(option: str, counts: bool) -> None:
    assert reruns.covers(RunSpec(), RunSpec(options={"workload": {option: 1}})) is counts


def test_a_limit_of_one_campaign_is_not_that_of_another(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    judged(monkeypatch, lambda spec: "invalid" if spec.seed == 2 else "valid")
    run(call, f"{CAMPAIGN}gate: {{max_recovery_s: 1.0}}\n")
    code, _, state = run(call, CAMPAIGN.replace("start: 1", "start: 5"))
    assert [(one.state, one.counts) for one in state.known] == [("again", False)]
    assert code == 0


def test_campaigns_that_overlap_keep_each_others_counts(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    judged(monkeypatch, lambda spec: "invalid" if spec.seed == 2 else "valid")
    run(call)
    longer = CampaignFailures(Known.load(Store(Path("store"))), [RunSpec()])
    longer.add(entry(), RunSpec())
    run(call)
    longer.remember(Path())
    record = Known.load(Store(Path("store"))).records[NAME]
    assert (record.failed_runs, record.runs) == (2, 7)


@pytest.mark.parametrize(("state", "arguments"), [("fixed", [["--old"]]), ("open", [])])
def test_a_fixed_failure_is_retried_after_its_system_got_other_arguments(state, arguments) -> None:
    reproducer = Reproducer(sign=SIGN, spec=RunSpec(bin="node", args=["--old"]))
    record = Record(id=NAME, title="", state=state, system="node (--old)", key=SIGN, reproducer=reproducer)
    failures = CampaignFailures(Known([record]), [RunSpec(bin="node", args=["--new"])], is_hunt=True)
    assert [rerun.spec.args for rerun in failures.reruns] == arguments
    for planned in reruns.plan_reruns(failures.reruns)[:1]:
        failed = entry(planned.number, cell=planned.cell, verdict="invalid", sign=SIGN)
        failures.identify(failed, planned.spec)
        failures.add(failed, planned.spec)
        assert [(one.id, one.state) for one in failures.recurrences(lambda _: True)] == [(NAME, "returned")]
    assert not CampaignFailures(Known([record]), [RunSpec(bin="other")]).reruns


def test_another_system_is_left_alone(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    judged(monkeypatch, lambda spec: "invalid" if spec.system == "raft" else "valid")
    run(call)
    made = judged(monkeypatch, lambda _: "valid")
    text = CAMPAIGN.replace("{workload: register,", "{system: bft, nodes: 4, workload: register,")
    code, _, state = run(call, text)
    assert (code, state.known, len(made)) == (0, [], 3)


def test_only_some_are_retried_but_none_is_deleted(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reruns, "OPEN_MAX", 2)
    signs = {1: "nonlinearizable", 2: "lost", 3: "stale"}
    judged(monkeypatch, lambda _: "invalid", sign=lambda spec: ("linearizability", signs[spec.seed]))
    run(call)
    assert len(Known.load(Store(Path("store"))).records) == 3
    assert len(retried(RunSpec())) == 2


@pytest.mark.parametrize(("env", "attempts"), [("sim", 1), ("process", 3)])
def test_a_failure_of_a_real_cluster_is_retried_even_if_it_was_never_shrunk(env: Any, attempts: int) -> None:
    spec = RunSpec(env=env)
    record = Record(id=NAME, title="", system="raft", key=SIGN, reproducer=Reproducer(sign=SIGN, spec=spec))
    assert len(reruns.plan_reruns([reruns.Rerun(record, spec)])) == attempts


def test_the_first_line_announces_every_run_that_is_counted(
    call: Call, monkeypatch: pytest.MonkeyPatch
) -> None:
    judged(monkeypatch, lambda spec: "invalid" if spec.seed == 2 else "valid")
    run(call)
    _, out, _ = run(call, CAMPAIGN.replace("baseline: false", ""), "--seed", "1")
    assert mentions(out, "1 run + 1", "baseline", "1 rerun")
    assert " 3/3 " in out
    assert "1 runs" not in out


@pytest.mark.nightly
def test_a_failure_is_tried_only_under_its_own_settings(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    call("init")
    with Path("splitbrain/client.py").open("a") as client:
        client.write("__splitbrain__ = {'settings': {'safe': ''}}\n")
    own = "system: splitbrain/client.py, env: process, recovery_s: 1, options: {config: {safe: false}}, workload"
    unsafe = CAMPAIGN.replace("workload", own)
    safe = unsafe.replace("safe: false", "safe: true")
    made = judged(monkeypatch, lambda spec: "invalid" if spec.seed == 2 else "valid")
    run(call, unsafe)
    assert states(run(call, safe)[2]) == [("new", SIGN)]
    assert len(made) == 6
    judged(monkeypatch, lambda _: "valid")
    assert states(run(call, safe)[2]) == [("gone", SIGN)]
    kept = Known.load(Store(Path("store"))).records.values()
    assert {one.reproducer.spec.options["config"]["safe"]: bool(one.gone) for one in kept} == {
        False: False,
        True: True,
    }


@pytest.mark.parametrize(
    ("stated", "is_tried"), [({}, True), ({"heartbeat_ms": 7}, True), ({"heartbeat_ms": 8}, False)]
)
def test_drawn_settings_may_differ_unless_they_are_stated(
    call: Call, monkeypatch: pytest.MonkeyPatch, stated: dict[str, int], is_tried: bool
) -> None:
    judged(monkeypatch, lambda _: "invalid")
    run(call, CAMPAIGN.replace("workload", "options: {config: {heartbeat_ms: 7}}, workload"), "--seed", "1")
    assert bool(retried(RunSpec(options={"config": stated}))) == is_tried


def commit(state: str, key: str = SIGN, **fields: Any) -> None:
    reproducer = Reproducer(sign=SIGN, spec=RunSpec(seed=100), failed=9, runs=9)
    record = Record(id=failure_id("raft", key), title="", system="raft", key=key, reproducer=reproducer)
    Known(root=Path.cwd()).commit(msgspec.structs.replace(record, state=state, **fields))


def test_an_accepted_failure_does_not_end_the_attempts_at_a_fixed_one(
    call: Call, monkeypatch: pytest.MonkeyPatch
) -> None:
    commit("fixed", "invariant other")
    commit("accepted", needs=[[]], because="old")
    made = judged(monkeypatch, lambda _: "invalid")
    assert run(call)[0] == 0
    assert [spec.seed for spec in made] == [100, 101, 102, 1, 2, 3]


def test_a_fixed_failure_whose_reproducer_no_longer_runs_is_no_pass(
    call: Call, monkeypatch: pytest.MonkeyPatch
) -> None:
    def judge(spec: RunSpec) -> Verdict:
        if spec.seed >= 100:
            raise UsageError("there is no such workload")
        return "valid"

    commit("fixed")
    judged(monkeypatch, judge)
    code, out, _ = run(call)
    assert code == 2
    assert mentions(out, "no such workload", f"splitbrain-known/{NAME}.yaml")
