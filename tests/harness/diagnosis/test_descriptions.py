"""The wording of what checkers, faults and hunts report, and the roles and failovers that the trace shows."""

from __future__ import annotations

import re
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from checkers import registry
from checkers.history import Op
from checkers.record import Record
from checkers.requests import resolve
from checkers.result import Anomaly, Result
from harness.campaigns.results.recurrence import Recurrence, urgency
from harness.checking.verdicts import checker_lines
from harness.diagnosis.case import of_run
from harness.diagnosis.console import run_headline
from harness.diagnosis.findings import findings
from harness.diagnosis.roles import LOOKS
from harness.report.tested import tested as describe_system
from harness.storage import run_reader
from harness.storage.redaction import Redactor
from nemeses import registry as families
from nemeses.links import idle
from nemeses.phrases import Phrase
from nemeses.port import LinkCount
from tests.harness.diagnosis.runs import CUT, MS, NODES, Run, S, invalid, odd
from tests.text import mentions


def test_a_node_has_only_the_roles_that_it_reported(tmp_path):
    run = Run()
    run.event(MS, "n0", "role", role="leader", term=1)
    run.event(MS, "n1", "started", term=1)
    run.event(1 * S, "n2", "killed")
    run.event(2 * S, "n2", "started")
    odd(run, tmp_path)
    lanes = findings(of_run(run_reader.read(tmp_path)), []).roles.lanes
    assert [LOOKS[lanes[node][-1].role] for node in NODES] == ["leader", "follower", "unknown"]


def test_no_label_turns_the_receiver_of_a_request_into_its_sender():
    family = families.get("request")
    for shape in family.shapes:
        phrase = family.words.phrase(["n2"], {"shape": shape.name})
        assert phrase.short == phrase.clause


def failed_over() -> tuple[Run, int]:
    """Return a run in which the leader n0 is cut off at 1 s and n1 is elected at 40 s, and the fault's index."""
    run = Run()
    run.event(MS, "n0", "role", role="leader", term=1)
    run.event(40 * S, "n1", "role", role="leader", term=2)
    return run, run.fault(0, 1 * S, "start", **CUT, takes=["messages"])


def as_third_party(folder: Path) -> list[str]:
    (folder / "run.yaml").write_text("{nodes: 3, seed: 1, system: db, env: process}")
    return run_headline(folder)


@pytest.mark.parametrize("sign", ["usage", None])
def test_a_node_that_reports_no_start_is_up_after_its_restart(tmp_path, sign):
    run = Run()
    run.trace.clear()
    run.fault(0, 1 * S, "start", "kill", targets=["n0"], takes=["life"])
    run.event(1 * S, "n0", "killed")
    run.fault(0, 2 * S, "stop", "kill", targets=["n0"])
    if sign:
        run.event(2 * S, "n0", sign)
    run.write(tmp_path, invalid("mine", Anomaly("odd", run.does(3 * S, 4 * S, "n0", "read", None, 1))))
    lane = findings(of_run(run_reader.read(tmp_path)), []).roles.lanes["n0"]
    assert [(span.start, span.stop) for span in lane if LOOKS[span.role] == "down"] == [(1 * S, 2 * S)]


def test_a_valid_run_of_a_third_party_system_states_its_longest_failover(tmp_path):
    run, _ = failed_over()
    run.does(50 * S, 50 * S, "n1", "read", None, 1)
    run.write(tmp_path)
    (tmp_path / "results.json").write_text('{"verdict": "valid", "seed": 1, "results": []}')
    assert mentions(as_third_party(tmp_path)[-1], "longest failover", "39 s")


def test_a_hunt_lists_new_failures_first_and_lost_data_before_more_frequent_outages():
    listed = [
        Recurrence(state=state, sign=sign, runs=runs, system="raft", workload="set")
        for state, sign, runs in (
            ("new", "set-full:lost", 1),
            ("new", "takeover:standstill", 2),
            ("returned", "set-full:stale", 3),
            ("accepted", "set-full:lost", 4),
        )
    ]
    assert sorted([*listed[1:], listed[0]], key=urgency) == listed


def test_a_refused_compare_and_set_is_not_told_as_a_success():
    run = Run()
    run.does(1 * S, 2 * S, "n0", "write", 4)
    run.does(3 * S, 4 * S, "n0", "cas", [4, 8], False)
    result = registry.create("linearizability").check(
        Record(run.ops, [], NODES, {"returns": {"cas": "success"}})
    )
    assert ("failed" in result.anomalies[0].explanation, "succeeded" in result.anomalies[0].explanation) == (
        True,
        False,
    )


@pytest.mark.parametrize("delivered", [0, 5])
def test_longer_faults_are_advised_only_if_the_nodes_talk_to_each_other(delivered):
    port = SimpleNamespace(counts_all_messages=True, links=lambda: {("n1", "n2"): LinkCount(delivered)})
    run = Run()
    run.fault(0, 1 * S, "start")
    run.fault(0, 2 * S, "stop", evidence={"bit": False, **idle(port, "nothing was cut")})
    result = registry.create("fault-effect").check(Record(run.ops, [], NODES, {"nemesis": ["partition"]}))
    assert ("--interval" in result.why, "each other" in result.why) == (bool(delivered), not delivered)


def test_a_label_omits_no_verb_but_was_or_were():
    labels = [Phrase("n0", verb, "x").short for verb in ("was", "were", "reached")]
    assert labels == ["n0 x", "n0 x", "n0 reached x"]


@pytest.mark.parametrize(("loss_ppm", "said"), [(300_000, "lost (30.0 %)"), (0, "reordered (0.0002 %)")])
def test_a_negligible_rate_is_named_only_if_there_is_no_other(loss_ppm, said):
    phrase = families.get("link").words.phrase(["n0"], {"loss_ppm": loss_ppm, "reorder_ppm": 2})
    assert said in msgspec.structs.astuple(phrase)


def test_a_request_is_explained_once_with_the_nodes_that_got_and_served_it():
    history = [Op(0, S, 2, "invoke", "read", 0, None, "n1"), Op(1, 2 * S, 2, "ok", "read", 0, 3, "n2")]
    found = [Anomaly("disagreement", explanation=f"{n} differs", data={"entries": ["c2:1"]}) for n in NODES]
    result = Result("invalid", "agreement", resolve(found, history), "n0 differs")
    text = "\n".join(line for line, _ in checker_lines([result]))
    assert text.count("n0 differs") == text.count("n1 differs") == 1
    assert len(re.findall(r"key 0: client 2 .* n1 at 1.000000 s.* n2", text)) == 1


def test_the_last_word_of_a_log_line_is_not_the_name_of_a_version_on_the_next(tmp_path):
    odd(Run(), tmp_path)
    (tmp_path / "run.yaml").write_text("{nodes: 1, system: db, env: process}")
    (directory := tmp_path / "nodes/n0").mkdir(parents=True)
    (directory / "stderr.log").write_text(
        "Starting MariaDB 10.11.19\nready for connections.\nVersion: '10.11.19'\n"
    )
    version = describe_system(run_reader.read(tmp_path), Redactor([])).version
    assert (mentions(version, "MariaDB 10.11.19"), "connections" in version) == (True, False)
