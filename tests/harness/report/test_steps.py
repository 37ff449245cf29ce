"""The steps that led to a failure: which are chosen, what is recorded of them, and how large they get."""

from __future__ import annotations

import base64
import io
import shutil
import zlib
from types import SimpleNamespace

import msgspec
import pytest

from harness.diagnosis.sequence.arrows import Arrows
from harness.diagnosis.sequence.graph import Graph, causal_past
from harness.executing.jobs import Job, attempt
from harness.executing.planned_run import Planned
from harness.inspecting import inspection
from harness.inspecting.call_log import REPEATS_MAX, logging_calls
from harness.inspecting.whole_state import ITEMS_MAX, OUTBOX, whole_state
from harness.report import diagram, run_report
from harness.storage.messages_file import MESSAGES_FILE, Activity
from harness.storage.steps_file import STEPS_FILE, Step, Steps, encoded, read_steps
from nemeses.family import HONESTY
from nodes.raft.invariants.steps import RaftState
from tests.command_line import refused
from tests.harness.report import stepped


@pytest.fixture(scope="module")
def run(tmp_path_factory):
    return stepped.reported(stepped.ROUNDS, tmp_path_factory.mktemp("rounds")).parent


def unpacked(payload):
    return msgspec.json.decode(zlib.decompress(base64.b64decode(payload)), type=Steps)


def steps_in(report):
    return unpacked(report.read_text().partition(" data-steps=")[2].partition(">")[2].partition("<")[0])


def final_states(steps):
    states = {}
    for step in steps:
        for node, patch in [*step.earlier.items(), (step.node, step.changed)]:
            states[node] = {path: text for path, text in (states.get(node, {}) | patch).items() if text}
    return states


def message(src, sent, dst, step, fate="delivered"):
    return Activity(time_ns=step, step=step, kind="message", src=src, dst=dst, sent_step=sent, fate=fate)


def test_the_causal_past_follows_delivered_messages_and_the_order_on_each_node():
    graph = Graph(
        [
            message("a", 1, "b", 2),
            message("d", 3, "c", 4, "dropped"),
            message("a", 6, "b", 7),
            message("b", 5, "c", 8),
        ]
    )
    assert sorted(step.number for step in causal_past(graph.steps[-1:])) == [1, 2, 5, 8]


@pytest.mark.parametrize(
    ("change", "byzantine", "conflicts"),
    [({"value": 2}, "a", 1), ({}, "a", 0), ({"value": 2, "round": 1}, "a", 0), ({"value": 2}, "b", 0)],
)
def test_two_values_of_a_byzantine_node_for_one_round_conflict(change, byzantine, conflicts):
    first, second = message("a", 1, "b", 3), message("a", 2, "c", 4)
    first.body = {"by": "a", "kind": "prevote", "height": 1, "round": 0, "value": 1}
    second.body = first.body | change
    fault = SimpleNamespace(strikes=[], takes=[HONESTY], targets=[byzantine], active=lambda *_: True)
    arrows = Arrows(Graph([first, second]), [fault])
    assert arrows.arrow(first).conflict == arrows.arrow(second).conflict
    versions = [(["b"], {"value": "1"}), (["c"], {"value": "2"})]
    assert [one.versions for one in arrows.conflicts] == [versions] * conflicts


def test_the_steps_end_at_the_violation_and_name_the_code_that_ran(run):
    last = read_steps(run).steps[-1]
    assert (last.node, last.is_violation, last.relevance) == ("n0", True, "key")
    assert [one.type for one in last.received] == ["read"]
    assert any(call.function.startswith("ShortReadQuorum.") and call.lines for call in last.calls)
    assert any(effect.startswith("reply") for effect in last.effects)


def test_only_the_disturbed_messages_are_marked(run):
    steps = read_steps(run).steps
    received = [one for step in steps for one in step.received]
    assert [(one.dst, one.is_duplicate) for one in received if one.late_ns] == [("n2", False), ("n1", True)]
    assert {one.dst for one in steps[-1].sent if one.fate == "partitioned"} == {"n1", "n2"}
    folded = {one.type for step in steps if step.is_periodic for one in step.received}
    assert "heartbeat" in folded
    assert "append_entries" not in folded


def test_the_differences_add_up_to_the_states_of_a_separate_replay(run):
    steps = read_steps(run).steps
    restart = next(position for position, step in enumerate(steps) if step.recovered)
    assert steps[restart].changed["leader"] == "None"
    for count in (restart + 1, len(steps)):
        for node, state in final_states(steps[:count]).items():
            expected = whole_state(inspection.core_at(run, node, steps[count - 1].number))
            assert expected.pop("_out") in (OUTBOX, "empty")
            assert {path: text for path, text in state.items() if not path.startswith("(")} == expected


def test_a_long_run_keeps_only_the_steps_near_the_evidence(run, tmp_path, monkeypatch):
    monkeypatch.setattr(inspection, "WHOLE_MAX", 20)
    few = steps_in(stepped.reported(stepped.ROUNDS, tmp_path, steps=3))
    assert (len(few.steps), few.is_partial) == (3, True)
    assert final_states(few.steps) == final_states(read_steps(run).steps)
    assert not (tmp_path / MESSAGES_FILE).exists()


def test_steps_are_dropped_to_fit_the_page_and_the_states_stay_right(run):
    assert (run / "report.html").stat().st_size < 1_000_000
    steps = read_steps(run)
    budget = len(diagram.packed(steps, diagram.BUDGET)) - 1
    fewer = unpacked(diagram.packed(steps, budget))
    assert len(fewer.steps) < len(steps.steps) == sum(1 + step.omitted for step in fewer.steps)
    assert final_states(fewer.steps) == final_states(steps.steps)
    least = diagram.packed(steps, 3_000)
    assert len(least) <= 3_000
    assert unpacked(least).steps[-1].is_violation


def test_a_run_of_an_earlier_release_shows_what_it_has_until_it_is_replayed(run, call, tmp_path, monkeypatch):
    old = shutil.copytree(run, tmp_path / "old")
    (old / STEPS_FILE).write_text("{")
    assert not steps_in(run_report(old)).has_states
    monkeypatch.delenv(inspection.STEPS_VARIABLE, raising=False)
    assert call("replay", str(old), "--messages").code == 1
    assert steps_in(old / "report.html").has_states
    for name in (STEPS_FILE, MESSAGES_FILE):
        (old / name).unlink()
    assert "old --messages" in run_report(old).read_text()


@pytest.mark.parametrize("ending", ["continue", "quit"])
def test_the_debugger_stops_in_the_core_at_a_step(run, call, monkeypatch, ending):
    monkeypatch.setattr("sys.stdin", io.StringIO(f"p self.id, self.role, event.body['type']\n{ending}\n"))
    called = call("replay", str(run), "--break", f"n0:{read_steps(run).steps[-1].number}")
    assert called.code == 1
    assert "('n0', 'leader', 'read')" in called.out


@pytest.mark.parametrize(("place", "word"), [("12", "NODE:STEP"), ("n0:-1", "NODE:STEP"), ("n9:1", "n9")])
def test_a_step_that_does_not_exist_is_rejected(run, call, place, word):
    refused(call("replay", str(run), "--break", place), word)


@pytest.mark.nightly
def test_a_campaign_records_the_steps_of_its_failures_only(tmp_path, monkeypatch):
    monkeypatch.setenv(inspection.STEPS_VARIABLE, "5")
    for name, bug in (("failed", stepped.ROUNDS.bug), ("passed", None)):
        spec = msgspec.structs.replace(stepped.ROUNDS, bug=bug)
        attempt(Job(Planned(0, 0, "", "valid", spec), str(tmp_path / name), name, "all"))
    assert steps_in(tmp_path / "failed" / "report.html").has_states
    assert [path.parent.name for path in tmp_path.rglob(MESSAGES_FILE)] == ["failed"]


@pytest.mark.nightly
def test_an_outage_shows_what_each_node_was_stuck_in(tmp_path, monkeypatch):
    # An invariant also notices this bug, and the report would open at its violation.
    monkeypatch.setattr(RaftState, "__call__", lambda *_: None)
    steps = steps_in(stepped.reported(stepped.OUTAGE, tmp_path, steps=40))
    assert steps.is_outage
    key = [step for step in steps.steps if step.relevance == "key"]
    assert any(call.function.startswith("DeafLeader.") for step in key for call in step.calls)
    assert any((one.type, one.fate) == ("heartbeat_ok", "partitioned") for step in key for one in step.sent)


def test_a_state_with_cycles_long_lists_and_a_broken_repr_is_described():
    core = type("Core", (), {})()
    core.me = core
    core.log = list(range(ITEMS_MAX + 1))
    core.nested = {"a": [core.log, type("Broken", (), {"__repr__": lambda _: 1 / 0})()]}
    state = whole_state(core)
    assert state[f"log[{ITEMS_MAX}]"] == str(ITEMS_MAX)
    assert "log[0]" not in state
    assert state["nested['a'][0]"].endswith("log")
    assert "ZeroDivisionError" in state["nested['a'][1]"]


def test_logging_calls_does_not_disturb_a_generator():
    def numbers(count):
        yield from range(count)

    step = Step(number=1, node="n0", time_ns=0)
    with logging_calls(step):
        assert sum(numbers(10)) == 45
    assert [call.arguments for call in step.calls if "numbers" in call.function] == ["count=10"] * REPEATS_MAX


def test_abbreviated_digests_are_equal_only_if_the_digests_are(run):
    steps = read_steps(run)
    steps.steps[0].events = ["a" * 64, "a" * 63 + "b", "a" * 64]
    first, other, again = msgspec.json.decode(encoded(steps), type=Steps).steps[0].events
    assert first == again != other
    assert len(other) < 10
