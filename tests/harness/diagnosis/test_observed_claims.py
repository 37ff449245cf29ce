"""Periods, counts and steps in a report are those of the record."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from checkers.liveness.progress import Progress
from checkers.result import Anomaly
from harness.diagnosis.case import of_run
from harness.diagnosis.findings import findings
from harness.diagnosis.sequence.selection import steps_to_failure
from harness.diagnosis.step_list import count_faults
from harness.report import run_report
from harness.storage import run_reader
from harness.storage.messages_file import Activity, write_messages
from tests.checkers.liveness import service_histories
from tests.harness.diagnosis.audit import Audit
from tests.harness.diagnosis.runs import MS, NODES, Run, S, invalid, kill, odd, story, summary
from tests.harness.report.reader import Text, entries, payload
from tests.text import mentions


def found_in(directory):
    return findings(of_run(run_reader.read(directory)), [])


def vote(step, **body):
    return Activity(
        time_ns=S, step=step, kind="message", src="n1", dst="n0", type="vote", fate="delivered", body=body
    )


def test_a_dead_key_is_dated_from_its_first_failure_and_not_from_its_proof(tmp_path):
    def outcome(_node, key, ms):
        return service_histories.TIMEOUT if key == 0 and ms > 1000 else None

    run = Run()
    run.ops = service_histories.history(outcome, [], NODES)
    result = service_histories.run(Progress(), run.ops)
    run.write(tmp_path, result)
    whole = summary(tmp_path).title
    result.anomalies[0].data["since_ns"] = 7000 * MS
    run.write(tmp_path, result)
    assert summary(tmp_path).title == whole


def test_an_outage_begins_after_a_success_that_overlaps_its_first_failure(tmp_path):
    def outcome(node, _key, ms):
        return None if (node == "n0" and ms < 3100) or ms < 3000 else service_histories.TIMEOUT

    run = Run()
    run.ops = service_histories.history(outcome, [], NODES)
    next(op for op in run.ops if op.error).time = 3400 * MS
    ordered = sorted(run.ops, key=lambda op: op.time)
    run.ops = [replace(op, index=index) for index, op in enumerate(ordered)]
    result = service_histories.run(Progress(), run.ops)
    assert result.anomalies[0].data["since_ns"] == 3015 * MS
    result.anomalies[0].data["since_ns"] = 3010 * MS  # as earlier releases stored it
    run.write(tmp_path, result)
    told = summary(tmp_path)
    assert "3.015" in told.title
    assert Audit(tmp_path).unsupported(told) == []
    assert Audit(tmp_path).unsupported(replace(told, broken=[told.broken[0].replace("3.015", "3.010")]))


@pytest.mark.parametrize(
    ("actions", "count"), [([], 0), (["write", "heal"], 0), (["kill", "read", "stall"], 2)]
)
def test_a_script_counts_as_the_faults_that_it_injects(tmp_path, actions, count):
    steps = [{"at_us": 1000, "do": action, "node": "n0"} for action in actions]
    assert count_faults({"steps": steps}) == count
    run = Run()
    rounds = {"targets": NODES, "detail": {"shape": "rounds"}}
    run.fault(0, S, "start", "step", **rounds)
    run.fault(0, 2 * S, "stop", "step", **rounds, evidence={"bit": True, "steps": steps})
    odd(run, tmp_path)
    page = run_report(tmp_path).read_text("utf-8")
    assert f'Faults<span class="count" data-run="original">{count}<' in page
    assert len(payload(page)["faults"]) == count


@pytest.mark.parametrize(("recorded", "size"), [(0, "no faults"), (2, "2 faults"), (None, "3 faults")])
def test_the_size_of_a_run_omits_skipped_steps_and_faults_that_never_began(tmp_path, recorded, size):
    steps = [{"at_us": 1000, "do": "kill", "node": node} for node in NODES]
    run = Run()
    rounds = {"targets": NODES, "detail": {"shape": "rounds"}}
    run.fault(0, S, "start", "step", **rounds)
    if recorded is not None:
        run.fault(0, 2 * S, "stop", "step", **rounds, evidence={"bit": True, "steps": steps[:recorded]})
    run.fault(1, 2 * S, "unfired", "pause")
    odd(run, tmp_path)
    schedule = [{"family": "step", "steps": steps}, {"family": "pause"}, {"family": "kill"}]
    assert replace(of_run(run_reader.read(tmp_path)), schedule=schedule).size.endswith(size)


def test_a_violation_is_on_its_own_step_of_an_instant_and_its_invariant_leads(tmp_path):
    run = Run()
    elected = run.event(S, "n0", "role", role="leader", term=1)
    failed = run.event(S, "n0", "invariant", name="Votes", why="odd")
    for index in (elected, failed):
        run.trace[index]["step"] = 12
    messages = [vote(12, granted=False), vote(13, granted=True)]
    write_messages(tmp_path, messages)
    run.write(
        tmp_path,
        invalid("raft-invariants", Anomaly("ElectionSafety", [], [elected])),
        invalid("invariants", Anomaly("invariant-violated", [], [failed], data={"invariant": "Votes"})),
    )
    assert mentions(summary(tmp_path).invariant.text, "Votes", "granted=false")
    steps = steps_to_failure(messages, found_in(tmp_path)).steps
    assert [step.number for step in steps if step.is_violation] == [12]
    assert Audit(tmp_path).misplaced(steps) == []
    assert Audit(tmp_path).misplaced([replace(steps[-1], number=13)])


def test_a_wrong_commit_is_the_violation_and_not_the_later_response(tmp_path):
    run = Run()
    committed = run.event(S, "n0", "commit", index=1, term=1, entry_term=1)
    write = run.does(MS, 2 * S, "n0", "write", 1)
    anomaly = Anomaly("CommittedIsDurable", write, [committed], data={"entries": ["c0:1"]})
    run.write(tmp_path, invalid("raft-invariants", anomaly))
    assert summary(tmp_path).events[-1].time == S
    assert steps_to_failure([vote(1)], found_in(tmp_path)).steps[-1].is_violation


def test_an_undetected_crash_is_told_once_and_lasts_to_the_end(tmp_path):
    run = Run()
    killed = run.event(S, "n2", "killed")
    run.fault(0, S, "start", "kill", targets=["n2"], takes=["life"])
    run.does(8 * S, 9 * S, "n0", "read", None, 1)
    run.write(tmp_path, invalid("membership", Anomaly("dead-seen-alive", [], [killed])))
    assert story(summary(tmp_path)).count("killed") == 1
    assert found_in(tmp_path).incidents[0].stop == 9 * S


def test_teardown_idle_clients_and_missing_figures_are_not_shown_as_findings(tmp_path):
    run = Run()
    kill(run, 0, S)
    for time in (S, 5 * S):
        run.event(time, "n0", "killed", exit_status=-9)
    measured = invalid("availability", faults=[{"fault": 0, "first_ok_ms": 2900}], calm_rate_milli=None)
    anomaly = Anomaly("odd", run.does(3 * S, 4 * S, "n0", "read", None, 1))
    run.write(tmp_path, invalid("mine", *[anomaly] * 5), replace(measured, verdict="valid"))
    page = run_report(tmp_path).read_text("utf-8")
    assert [one["time"] for one in entries(page) if one["text"] == "killed"] == [S]
    text = " ".join(Text(page).text)
    assert "no new request" in payload(page)["faults"][0]["recovery"]
    assert "at least 5" in text
    assert "milli" not in text
