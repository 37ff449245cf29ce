"""A summary claims no more than its evidence shows, in words that a newcomer knows."""

from __future__ import annotations

import pytest

from checkers import registry
from checkers.record import Record
from checkers.requests import ClientName
from checkers.result import Anomaly
from harness.diagnosis.event_descriptions import client_words, with_plain_ids, with_plain_timestamps
from harness.planning.unusual_data import LABELS
from tests.harness.diagnosis.runs import MS, NODES, Run, S, fault_times, invalid, odd, sets, story, summary
from tests.text import mentions


def missed_write(run, value=7):
    run.does(2 * S, 3 * S, "n0", "write", value)
    run.does(4 * S, 5 * S, "n1", "read", None)
    return registry.create("linearizability").check(Record(run.ops, [], NODES, {}))


def test_a_write_that_nobody_read_is_not_called_lost(tmp_path):
    run = Run()
    result = missed_write(run)
    lines = run.write(tmp_path, result)
    assert summary(tmp_path).heading == "stale read"
    assert not mentions(" ".join([*lines, result.anomalies[0].explanation]), "lost")


@pytest.mark.parametrize(("lacking", "name"), [(NODES, "lost write"), (NODES[:2], "missing write")])
def test_an_element_is_lost_only_if_every_node_lacks_it(tmp_path, lacking, name):
    assert sets(tmp_path, [], {node: [5] for node in lacking}).name == name


def test_the_first_invariant_comes_before_the_events_and_only_ids_are_reworded(tmp_path):
    run = Run()
    anomalies = []
    for time, name in ((S, "Early"), (2 * S, "Late")):
        step = run.event(time, "n1", "invariant", name=name, why="it served c3:1")
        anomalies.insert(0, Anomaly("invariant-violated", [], [step], data={"invariant": name}))
    lines = run.write(tmp_path, missed_write(run, "c9:9"), invalid("invariants", *anomalies))
    assert mentions(lines[2], "Early", "1.000 s", "n1", "client 3")
    told = summary(tmp_path)
    assert [mentions(other, "Late", "client 3") for other in told.also] == [True]
    assert "c9:9" in story(told)


def test_a_step_that_is_cited_as_background_is_no_violated_invariant(tmp_path):
    run = Run()
    elected = run.event(S, "n0", "role", role="leader", term=1)
    run.write(
        tmp_path, missed_write(run), invalid("leadership", Anomaly("isolated-leader", [0, 1], [elected]))
    )
    assert summary(tmp_path).invariant is None


@pytest.mark.parametrize("stamp", ["[17, n2/27878140]", '([17,"n2/27878140"])'])
def test_a_timestamp_names_its_node_but_a_value_stays_as_it_is(stamp):
    assert "17 from n2" in with_plain_timestamps(f"timestamp {stamp}")
    assert stamp in with_plain_timestamps(f"returned {stamp}")


def test_updates_of_two_incarnations_keep_their_ids():
    assert with_plain_ids("update n0/0000000a:2") == "update #2 of n0"
    both = "n0/0000000a:2 and n0/0000000b:2"
    assert with_plain_ids(both) == both


@pytest.mark.parametrize("label", LABELS)
def test_a_client_with_an_unusual_name_is_called_by_its_number(label):
    client = str(ClientName(4, label, 98))
    assert client_words(client) == client_words("c4")
    assert with_plain_ids(f"could read {client}:99") == with_plain_ids("could read c4:1")


@pytest.mark.parametrize(("family", "dated_s"), [("restart", 1), ("kill", 2)])
def test_a_graceful_restart_dates_from_the_request_to_shut_down(tmp_path, family, dated_s):
    run = Run()
    run.event(2 * S, "n0", "killed")
    run.fault(0, 2 * S + MS, "start", family, targets=["n0"], takes=["life"], since=S)
    run.fault(0, 2500 * MS, "stop", family, targets=["n0"])
    assert fault_times(odd(run, tmp_path)) == [dated_s]


@pytest.mark.parametrize(("action", "times"), [("read", []), ("kill", [1.5])])
def test_only_the_steps_that_inject_a_fault_are_told_as_faults(tmp_path, action, times):
    run = Run()
    rounds = {"targets": NODES, "detail": {"shape": "rounds"}}
    steps = [{"at_us": 500_000, "do": action, "node": "n0"}]
    run.fault(0, S, "start", "step", **rounds)
    run.fault(0, 2 * S, "stop", "step", **rounds, evidence={"bit": True, "steps": steps})
    told = odd(run, tmp_path)
    assert (fault_times(told), mentions(told.cause, "No fault")) == (times, not times)
    assert "rounds" not in story(told)


def test_the_report_of_a_vote_does_not_date_its_signature(tmp_path):
    run = Run()
    vote = run.event(S, "n0", "heard")
    run.trace[vote]["data"] = {"by": "n0", "kind": "prevote", "height": 4, "round": 0, "value": None}
    run.write(tmp_path, invalid("accountability", Anomaly("equivocation", [], [vote])))
    told = story(summary(tmp_path))
    assert mentions(told, "own prevote")
    assert not mentions(told, "signed")


@pytest.mark.parametrize(
    ("checker", "anomaly"),
    [("elections", "no-leader"), ("progress", "no-progress-after-heal"), ("startup", "stuck-startup")],
)
def test_a_liveness_failure_does_not_deny_a_permanent_fault(tmp_path, checker, anomaly):
    run = Run()
    run.fault(0, S, "start", "kill", targets=["n2"], takes=["life"], permanent=True)
    run.write(tmp_path, invalid(checker, Anomaly(anomaly, run.does(2 * S, 3 * S, "n0", "read", None))))
    assert mentions(summary(tmp_path).title, "no temporary fault")


def test_an_element_that_never_left_is_not_called_resurrected(tmp_path):
    run = Run()
    ops = run.does(S, 2 * S, "n0", "remove", 0) + run.does(3 * S, 4 * S, "n0", "read", None, [0])
    run.write(tmp_path, invalid("crdt", Anomaly("resurrected-element", ops, data={"element": 0})))
    assert mentions(summary(tmp_path).heading, "removed", "present")


def test_a_request_is_listed_once(tmp_path):
    run = Run()
    run.does(S, 2 * S, "n1", "txn", [["append", 3, 1], ["r", 3, None]], [["append", 3, 1], ["r", 3, []]])
    run.write(tmp_path, registry.create("list-append").check(Record(run.ops, [], NODES, {})))
    assert story(summary(tmp_path)).count("was sent") == 1


@pytest.mark.parametrize(("prefix", "start"), [("VoteDeserved", "n0"), ("KeyError", "KeyError")])
def test_the_name_of_a_rule_follows_the_reason(tmp_path, prefix, start):
    run = Run()
    step = run.event(S, "n0", "invariant", name="State", why=f"{prefix}: n0 did not vote")
    run.write(
        tmp_path,
        invalid("invariants", Anomaly("invariant-violated", [], [step], data={"invariant": "State"})),
    )
    lead = summary(tmp_path).lead
    assert lead.startswith(start)
    assert prefix in lead


def test_a_step_fault_that_struck_is_described_without_its_identifier(tmp_path):
    run = Run()
    trap = {"targets": ["n0"], "detail": {"shape": "isolate", "nth": 1, "down_ms": 10}}
    strikes = [{"time_ns": S + n * 100 * MS, "node": "n0", "step": "forward to n1"} for n in range(6)]
    run.fault(0, S, "start", "step", **trap)
    run.fault(0, 2 * S, "stop", "step", **trap, evidence={"bit": True, "strikes": strikes})
    told = " ".join(odd(run, tmp_path).lines())
    assert mentions(told, "cut off", "isolation")
    assert "step:" not in told
