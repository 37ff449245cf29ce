"""What a summary says first: the guarantee, the name of the anomaly and its extent."""

from __future__ import annotations

import msgspec
import pytest
import yaml

from checkers import registry
from checkers.history import NEMESIS, Op
from checkers.record import Record
from checkers.result import Anomaly, Result
from checkers.txn import isolation
from harness.diagnosis import declared
from harness.diagnosis.console import LINES_MAX, run_headline
from harness.diagnosis.severity import signatures
from harness.report import run_report
from splitbrain._api import _of_failure
from tests.harness.diagnosis.runs import MS, NODES, Run, S, invalid, kill, odd, summary
from tests.harness.report.reader import Text
from tests.text import mentions


def test_each_type_of_anomaly_is_counted_by_itself(tmp_path):
    run = Run()
    ops = run.does(1 * S, 2 * S, "n0", "add", 1) + run.does(3 * S, 4 * S, "n1", "read", None, [2])
    found = [Anomaly("missing-update", ops), Anomaly("resurrected-element", ops)]
    counted = {"missing-update": 30, "resurrected-element": 2}
    run.write(tmp_path, invalid("crdt", *found, anomalies=32, by_type=counted))
    told = summary(tmp_path)
    assert mentions(told.title, "Missing write", "30")
    assert [mentions(other, "removal", "2") for other in told.also] == [True]


def test_every_title_of_a_kind_belongs_to_a_declared_kind():
    types = [one for checker in registry.BUILT_IN for one in registry.describe(checker).anomalies]
    assert {kind for one in types for kind in one.kind_titles} <= {
        kind for one in types for kind in one.kinds
    }


def test_a_failed_invariant_is_named_and_is_no_raw_json(tmp_path):
    run = Run()
    step = run.event(1_234_567_890, "n1", "invariant", name="Execution", why="it answered too early")
    found = Anomaly("invariant-violated", [], [step], "at 1.234567 s", {"invariant": "Execution"})
    lines = run.write(tmp_path, invalid("invariants", found))
    assert mentions(lines[1], "invariant", "too early")
    assert "Execution" not in lines[1]
    assert mentions(lines[2], "Execution", "1.234 s", "n1")
    assert not {"{", '"'} & set("".join(lines))


def test_times_in_the_words_of_a_checker_have_three_decimals(tmp_path):
    run = Run()
    cited = run.does(1 * S, 2 * S, "n0", "acquire", None, {"token": 3})
    lines = run.write(tmp_path, invalid("lock", Anomaly("two-holders", cited, [], "held at 1.234567 s")))
    assert mentions("\n".join(lines), "1.234 s", "token 3")


def test_a_long_summary_is_cut_for_the_terminal_unless_it_is_verbose(tmp_path):
    run = Run()
    for number in range(4):
        kill(run, number, (number + 1) * S)
    cited = run.does(1 * S, 2 * S, "n0", "write", 1) + run.does(5 * S, 6 * S, "n0", "read", None, 0)
    found = Anomaly("nonlinearizable", cited, data={"kind": "stale read", "op": cited[-1]})
    run.write(tmp_path, invalid("linearizability", found), invalid("mine", Anomaly("odd", cited)))
    (tmp_path / "run.yaml").write_text("{nodes: 3, bug: short-read-quorum}")
    brief = run_headline(tmp_path)
    assert len(brief) == LINES_MAX < len(run_headline(tmp_path, verbose=True))
    assert any(line.startswith("Details") for line in brief)


@pytest.mark.parametrize(
    ("checker", "anomaly", "is_warned"),
    [("linearizability", "nonlinearizable", False), ("progress", "no-progress-after-heal", True)],
)
def test_only_a_failure_that_slowness_can_explain_warns_of_starvation(tmp_path, checker, anomaly, is_warned):
    run = Run()
    result = invalid(checker, Anomaly(anomaly, run.does(1 * S, 2 * S, "n0", "read", None, type_="info")))
    run.write(tmp_path, result)
    judged = {"verdict": "invalid", "results": [result], "summary": {"starved": {"seconds": 9, "of": 10}}}
    (tmp_path / "results.json").write_bytes(msgspec.json.encode(judged))
    for text in ("".join(run_headline(tmp_path)), run_report(tmp_path).read_text("utf-8")):
        assert ("starved of CPU" in text) is is_warned


def test_the_summary_describes_only_the_minimized_run(tmp_path):
    (tmp_path / "shrunk").mkdir()
    (tmp_path / "shrunk/shrunk.json").write_text('{"sign": "", "tried": 9, "complete": true}')
    for folder, key in ((tmp_path / "shrunk", 2), (tmp_path, 4)):
        run = Run()
        read = run.does(1 * S, 2 * S, "n0", "read", None, 1)
        lines = run.write(
            folder, invalid("linearizability", Anomaly("nonlinearizable", read, data={"key": key}))
        )
    header = run_report(tmp_path).read_text("utf-8").partition("</header>")[0]
    for text in ("\n".join(lines), header):
        assert mentions(text, "key 2", "minimized")
        assert "key 4" not in text


def test_each_event_on_the_page_links_to_the_timeline(tmp_path):
    run = Run()
    kill(run, 0, 2 * S)
    odd(run, tmp_path)
    header = run_report(tmp_path).read_text("utf-8").partition("</header>")[0]
    assert mentions(header, 'href="#fault=0', 'href="#op=2"', f'data-at="{4 * S}"')


def test_faults_that_missed_their_aim_are_told_in_one_line(tmp_path):
    run = Run()
    for number in range(3):
        detail = {"target": "leader", "fallback": f"no leader known: drew n{number}"}
        run.fault(number, number * S, "start", targets=["n0"], detail=detail)
    odd(run, tmp_path)
    warnings = [line for line in run_headline(tmp_path, verbose=True) if "warning" in line]
    assert [mentions(line, "0, 1 and 2", "random", "no leader known") for line in warnings] == [True]
    (tmp_path / "run.yaml").write_text(yaml.safe_dump({"nodes": 3, "seed": 1, "system": "gossip"}))
    assert "warning" not in "".join(run_headline(tmp_path, verbose=True)), "nobody leads there"


def test_keys_with_other_anomalies_are_not_said_to_have_the_first_kind(tmp_path):
    run = Run()
    read = run.does(1 * S, 2 * S, "n0", "read", None, 1)
    stale = Anomaly("nonlinearizable", read, data={"kind": "stale read", "op": read[1], "key": 7})
    rest = [Anomaly("nonlinearizable", [], data={"kind": "no possible order"})] * 3
    first = run.write(tmp_path, invalid("linearizability", stale, *rest, keys=9))
    assert mentions(first[1], "key 7", "older value", "4 of 9 keys", "not linearizable")


def test_a_failure_comes_without_advice_on_what_was_not_tested(tmp_path):
    run = Run()
    found = invalid("mine", Anomaly("odd", run.does(1 * S, 2 * S, "n0", "read", None, 1)))
    lines = run.write(tmp_path, found, Result("unknown", "takeover", why="failover was not tested"))
    assert "failover" not in "".join(lines)


def test_what_is_lost_comes_before_what_is_doubled():
    ops = Run().does(1 * S, 2 * S, "n0", "enqueue", 1)
    found = [Anomaly("duplicated", ops, explanation="doubled"), Anomaly("lost", ops, explanation="gone")]
    assert signatures([invalid("total-queue", *found)]) == ["total-queue:lost", "total-queue:duplicated"]


def test_a_checker_that_judged_nobody_is_not_named_as_a_judge(tmp_path):
    run = Run()
    run.does(1 * S, 2 * S, "n0", "write", 1)
    run.write(tmp_path)
    results = [Result("valid", "catch-up", why="nobody was judged: too short"), Result("valid", "register")]
    judged = {"verdict": "valid", "seed": 1, "results": results}
    (tmp_path / "results.json").write_bytes(msgspec.json.encode(judged))
    assert "checked by register;" in " ".join(Text(run_report(tmp_path).read_text("utf-8")).text)


@pytest.mark.parametrize(
    ("explanation", "line"),
    [("key 7: the value was gone", "Key 7: the value was gone."), ("", "On key 7, gone.")],
)
def test_a_key_is_named_once(tmp_path, explanation, line):
    run = Run()
    ops = run.does(1 * S, 2 * S, "n0", "write", 1)
    found = Anomaly("gone", ops, explanation=explanation, data={"key": 7})
    assert line in run.write(tmp_path, invalid("mine", found))


def test_a_valid_run_shows_what_its_checkers_noticed(tmp_path):
    run = Run()
    began = run.fault(0, 1 * S, "start")
    ended = run.fault(0, 2 * S, "stop")
    run.write(tmp_path)
    noticed = Result("valid", "bite", [Anomaly("no-bite", [began, ended], explanation="It cut nothing.")])
    judged = {"verdict": "valid", "seed": 1, "results": [noticed]}
    (tmp_path / "results.json").write_bytes(msgspec.json.encode(judged))
    assert "It cut nothing." in Text(run_report(tmp_path).read_text("utf-8")).text


def test_every_built_in_checker_has_a_promise_and_no_other_borrows_one():
    assert [name for name in registry.BUILT_IN if not declared.guarantee(invalid(name))] == []
    assert declared.guarantee(invalid("restaurant")) == ""


def test_the_name_of_a_node_is_not_capitalized(tmp_path):
    run = Run()
    found = Anomaly("gone", run.does(1 * S, 2 * S, "db", "write", 1), explanation="db crashed")
    run.write(tmp_path, invalid("mine", found))
    (tmp_path / "run.yaml").write_text(yaml.safe_dump({"nodes": 1, "seed": 1, "groups": {"db": ["db"]}}))
    text = " ".join([*run_headline(tmp_path), *Text(run_report(tmp_path).read_text("utf-8")).text])
    assert "db crashed" in text
    assert "Db" not in text


@pytest.mark.parametrize(
    ("kind", "promised"), [("hasty-leader", "up to date"), ("disturbed-leader", "disrupt")]
)
def test_the_promise_fits_the_anomaly(tmp_path, kind, promised):
    run = Run()
    found = Anomaly(kind, run.does(1 * S, 2 * S, "n0", "read", None, 1))
    assert promised in run.write(tmp_path, invalid("leadership", found))[0]


def test_the_size_of_a_run_counts_its_spares(tmp_path):
    (tmp_path / "shrunk").mkdir()
    (tmp_path / "shrunk/shrunk.json").write_text('{"sign": "", "tried": 9, "complete": true}')
    run = Run()
    found = Anomaly("odd", run.does(1 * S, 2 * S, "n0", "read", None, 1))
    for folder in (tmp_path / "shrunk", tmp_path):
        run.write(folder, invalid("mine", found))
    (tmp_path / "shrunk/run.yaml").write_text("{nodes: 2, spares: 1}")
    assert "2 nodes (plus 1 " in run_report(tmp_path).read_text("utf-8")


def test_the_size_of_a_failing_run_counts_the_faults_that_were_injected(tmp_path):
    run = Run()
    kill(run, 0, 100 * MS)
    kill(run, 1, 500 * MS)
    run.write(tmp_path, invalid("mine", Anomaly("odd", run.does(1 * S, 2 * S, "n0", "read", None, 1))))
    (tmp_path / "schedule.yaml").write_text("faults: [{family: kill}, {family: kill}, {family: pause}]")
    assert mentions(_of_failure(tmp_path).diagnosis, "failing run", "2 faults")


@pytest.mark.parametrize("readers", [NODES, NODES[:2]])
def test_an_element_is_lost_only_if_every_node_was_read(tmp_path, readers):
    run = Run()
    run.does(1 * S, 2 * S, "n2", "add", 1)
    run.ops.append(Op(len(run.ops), 9 * S, NEMESIS, "info", "phase", value={"name": "final"}))
    for node in readers:
        run.does(10 * S, 11 * S, node, "read", None, [])
    run.write(tmp_path, registry.create("set-full").check(Record(run.ops, [], NODES, {})))
    assert ("lost" in summary(tmp_path).broken[0]) is (readers == NODES)


def test_a_cycle_is_worded_as_an_inference_from_the_results():
    cycles = [one for one in isolation.ANOMALIES.types if one.name.startswith((*isolation.CYCLES, "cyclic"))]
    assert cycles
    assert [one.name for one in cycles if "the results" not in one.meaning] == []


def test_a_wrong_compare_and_set_is_told_without_a_claim_about_the_stored_value(tmp_path):
    run = Run()
    for at, (f, value) in enumerate((("write", 1), ("write", 2), ("cas", [1, 5])), 1):
        run.does(at * S, at * S + MS, "n0", f, value, value)
    result = registry.create("linearizability").check(Record(run.ops, [], NODES, {"model": "cas-register"}))
    assert mentions(run.write(tmp_path, result)[1], "compare-and-set", "rule out")


@pytest.mark.parametrize("down", [{}, {"down": ["n0"]}])
def test_the_headline_of_an_outage_does_not_call_a_crashed_node_up(tmp_path, down):
    run, data = Run(), {"requests": "reads", "quorum": ["n0"], "since_ns": S, "until_ns": 4 * S, **down}
    vain = run.does(3 * S, 4 * S, "n0", "read", None, type_="info")
    lines = run.write(tmp_path, invalid("progress", Anomaly("quorum-unavailable", vain, data=data)))
    assert ("been up" in lines[1]) is not bool(down)
