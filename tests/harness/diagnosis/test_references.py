"""Sentences refer to their records, which have the altered messages and the values that the nodes saw."""

from __future__ import annotations

import re

import msgspec
import pytest
from msgspec.structs import replace

from checkers.history import Op
from checkers.result import Anomaly
from harness.diagnosis import prose, stand_ins
from harness.diagnosis.case import of_run
from harness.diagnosis.findings import findings
from harness.diagnosis.headline import headline
from harness.inspecting.inspection import activities
from harness.planning.spec import RunSpec
from harness.running.run import execute
from harness.storage import run_reader
from harness.storage.messages_file import REPLY, read_messages
from nodes.alterations import alteration
from nodes.kernel import Reply, Send
from tests.harness.diagnosis.runs import STEP, Run, S, assert_supported, invalid, kill, story
from tests.harness.diagnosis.support import unsupported
from tests.text import mentions

LIE_TO_A_CLIENT = {
    "nodes": 2,
    "concurrency": 2,
    "time_limit": 1,
    "quiet": 0,
    "recovery_s": 0.45,
    "faults": [
        {"start_ms": 934, "stop_ms": 935, "family": "byzantine", "shape": "equivocate", "target": ["n1"]}
    ],
    "operations": [
        {"at_us": 732000, "client": 0, "f": "write", "key": 2, "value": 7, "node": "n1"},
        {"at_us": 933000, "client": 1, "f": "read", "key": 2},
    ],
}


def failed(spec: RunSpec, directory):
    assert execute(spec, directory, report=False).verdict == "invalid"
    activities(directory)
    return assert_supported(directory)


def test_equivocation_names_the_message_its_receiver_and_both_values(tmp_path):
    told = failed(msgspec.convert(LIE_TO_A_CLIENT | {"seed": 1}, RunSpec), tmp_path)
    [lie] = [event for event in told.events if "false" in event.text]
    assert mentions(lie.text, "n1 sent client 1", "read_ok", "-8 instead of 7")
    assert "n0" not in story(told)
    for text in (lie.text.replace("-8", "-9"), lie.text.replace("n1", "n0"), f"At 0.001 s, {lie.text}"):
        assert unsupported(tmp_path, replace(told, events=[replace(lie, text=text)]))
    assert unsupported(tmp_path, replace(told, events=[replace(lie, references=())]))


def test_an_alteration_is_the_first_difference():
    true = Send("n1", {"type": "append", "entries": [{"value": 1}, {"value": 2}]})
    false = Send("n1", {"type": "append", "entries": [{"value": 1}, {"value": -3}]})
    wanted = {"to": "n1", "type": "append", "field": "entries[1].value", "true": 2, "false": -3}
    assert alteration(true, [false]) == wanted
    assert alteration(true, [Reply("c1", 1, {"type": "ok"})])["instead_of"] == {"to": "n1", "type": "append"}
    assert alteration(true, []) is alteration(true, [true, false]) is None


def test_values_are_those_that_the_node_sent(tmp_path):
    spec = RunSpec(bug="short-read-quorum", nodes=3, nemesis=["partition", "clock"], time_limit=3, seed=3)
    spec.options = {"unusual_data": 5}
    told = failed(spec, tmp_path)
    replies = [one for one in read_messages(tmp_path) if (one.kind, one.type) == (REPLY, "read_ok")]
    reads = [event for event in told.events if " returned " in event.text]
    assert reads
    for read in reads:
        sent = [one for one in replies if one.src == read.node and one.time_ns <= read.time][-1]
        assert f"returned {prose.compact(sent.body['value'])}" in read.text


@pytest.mark.parametrize(
    ("workload", "f", "value"),
    [
        ("g-set", "read", [*range(30)]),
        ("list-append", "txn", [["append", n, n] for n in range(30)]),
        ("long-fork", "read", [["r", n, n] for n in range(30)]),
        ("kafka", "poll", [["poll", {"0": [[0, n] for n in range(30)]}]]),
    ],
)
def test_values_that_python_finds_equal_stay_distinct(workload, f, value):
    for seed in range(1, 10):
        shown = stand_ins.of_spec({"workload": workload, "options": {"unusual_data": seed}})
        seen = shown.op(Op(0, 0, 0, "ok", f, None, value)).value
        items = seen[0][1].popitem()[1] if f == "poll" else seen
        assert len({prose.compact(item) for item in items}) == 30
        assert prose.compact(items) != prose.compact(value)


def test_a_minimized_run_shows_all_its_faults(tmp_path):
    run = Run()
    for number in range(7):
        kill(run, number, number * S + STEP)
    read = run.does(5 * S, 5 * S + STEP // 2, "n0", "read", None, 1)
    run.write(tmp_path, invalid("mine", Anomaly("odd", read)))
    case = replace(of_run(run_reader.read(tmp_path)), is_shrunk=True)
    told = headline(case, findings(case, []))
    assert len(re.findall("killed", story(told))) == 7
    assert not told.unlisted
    assert unsupported(tmp_path, told) == []
