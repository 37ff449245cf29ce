"""Mutants: how they are derived and hunted, and what the gate and ``splitbrain mutate`` say of them."""

from __future__ import annotations

import json
import runpy
import shutil
import time

import msgspec
import pytest

from harness.campaigns.hunt_coverage import ShortRuns
from harness.gating import correctness, reports
from harness.gating.answers import Answer, Finding, Place
from harness.gating.change import Change
from harness.gating.decision import ANNOTATIONS_MAX, NOTICED, Decision, Section
from harness.gating.mutation import question, scheduling, search, selection, worker
from harness.gating.mutation.operators import mutants_of
from harness.gating.mutation.outcomes import Outcome, State
from harness.gating.mutation.selection import Target, of_change, of_protocol
from harness.gating.mutation.survey import shuffled
from harness.hunting.space import search_space
from harness.planning.spec import RunSpec
from harness.sim.probes import probing
from harness.sim.triggers import Sightings
from tests.command_line import refused
from tests.harness.gating.projects import CORRECT, end_hunts_after, only_the_hunt, project  # noqa: F401
from tests.text import mentions

SOURCE = """
def step(self, a, b):
    out = ["é" if a else "è"]
    if (gap := a - b) > 1 and not (
        a == 3 or b == 0
    ):
        return gap
    elif 0 <= a < b:
        out.append(min(a + 1, b))
    out += [Send("n1", gap, a or None), Persist(1, ())]
    return out


def Send(to, message, after=None):
    return to, message, after


def Persist(token, records, sync=True):
    return token, records, sync
"""
COUNT = "        self.writes += 1\n"
GUARD = "        if msg_id < -5:\n            return [], {}\n"


def line_of(source, text):
    return source[: source.index(text)].count("\n") + 1


@pytest.mark.nightly
@pytest.mark.parametrize("header", ["", "# coding: latin-1"])
def test_a_mutant_differs_only_where_its_trigger_is_met(tmp_path, header):
    file = tmp_path / "code.py"
    file.write_text(header + SOURCE, encoding="latin-1" if header else "utf-8", newline="\r\n")
    mutants, steps = mutants_of(file), {}
    assert {one.kind for one in mutants} == {
        "condition",
        "wait",
        "bound",
        "statement",
        "boundary",
        "negation",
    }
    for mutant in mutants:
        (tmp_path / "mutant.py").write_bytes(mutant.source())
        steps[mutant] = runpy.run_path(str(tmp_path / "mutant.py"))["step"]
    step, differing = runpy.run_path(str(file))["step"], set()
    for arguments in [(None, 0, 2), (None, 2, 2), (None, 2, 1), (None, 3, 1), (None, 4, 1), (None, 4, 0)]:
        expected = step(*arguments)
        with probing([], [mutant.trigger for mutant in mutants]) as probes:
            probes.attach()
            assert step(*arguments) == expected
            met = {trigger for trigger, seen in probes.triggers.sightings().items() if seen.is_met}
        differs = {mutant for mutant in mutants if steps[mutant](*arguments) != expected}
        assert {mutant.trigger for mutant in differs} <= met < {mutant.trigger for mutant in mutants}
        differing |= differs
    assert [one.replacement for one in mutants if one not in differing] == ["a + 1"]


def targets_of(tmp_path, before, after):
    for name, source in (("old", before), ("new", after)):
        (tmp_path / name).mkdir()
        (tmp_path / name / "protocol.py").write_text(source)
    file, change = tmp_path / "new/protocol.py", Change(tmp_path / "new", tmp_path / "old")
    spec = RunSpec(system=str(file))
    return of_change(spec, change, selection.of_nodes(spec, change.edits([file])), has_base=True)


def test_a_removed_guard_is_mutated_in_the_base_and_shown_at_the_gap(tmp_path):
    targets = targets_of(tmp_path, CORRECT.replace(COUNT, GUARD + COUNT), CORRECT)
    found = {(one.mutant.original, one.base, one.place.first) for one in targets}
    assert found == {("msg_id < -5", tmp_path / "old", line_of(CORRECT, COUNT))}


@pytest.mark.parametrize(("limit", "is_removed"), [("-5", False), ("-6", True)])
def test_a_guard_that_is_only_renamed_is_not_removed(tmp_path, limit, is_removed):
    before = CORRECT.replace(COUNT, GUARD.replace("msg_id <", "self.writes <") + COUNT)
    targets = targets_of(tmp_path, before, before.replace(".writes", ".stored").replace("-5", limit))
    assert any(one.base for one in targets) == is_removed


def test_only_the_removed_part_of_a_condition_is_mutated_in_the_base(tmp_path):
    targets = targets_of(tmp_path, CORRECT.replace("is_read(body):", "is_read(body) or not body:"), CORRECT)
    assert [(one.mutant.original, one.mutant.trigger.when) for one in targets if one.base] == [
        ("not body", "true")
    ]


def test_a_moved_guard_is_mutated_at_its_new_place(tmp_path):
    targets = targets_of(
        tmp_path, CORRECT.replace(COUNT, GUARD + COUNT), CORRECT.replace(COUNT, COUNT + GUARD)
    )
    assert {(one.mutant.original, one.base) for one in targets} == {
        ("msg_id < -5", None),
        (COUNT.strip(), None),
    }


def warnings_of(targets, state, is_reached=False):
    mutations, answer = question.Mutations(), Answer(summary="")
    mutations.outcomes = dict.fromkeys(targets, Outcome(state, ""))
    mutations.add_to(answer, is_reached=is_reached)
    return [finding for finding in answer.findings if finding.warns]


@pytest.mark.parametrize(("value", "further"), [(20, 80), (8, 2)])
def test_a_changed_constant_is_moved_further(tmp_path, value, further):
    source = CORRECT.replace("writes += 1", "writes += STEP") + "STEP = 3 * 10\nUNUSED = 3 * 10\n"
    [target] = targets_of(tmp_path, source, source.replace("3 * 10", f"3 * {value}"))
    assert f"STEP = 3 * ({further})" in target.mutant.source().decode()
    assert warnings_of([target], State.NO_DIFFERENCE)
    assert not warnings_of([target], State.DIFFERED)


@pytest.mark.parametrize(("condition", "warnings"), [("msg_id <= -5", 1), ("int(msg_id) < -5", 0)])
def test_a_shifted_boundary_that_no_run_met_gets_a_warning(tmp_path, condition, warnings):
    source = CORRECT.replace(COUNT, GUARD + COUNT)
    targets = targets_of(tmp_path, source, source.replace("msg_id < -5", condition))
    shifts = [one for one in targets if one.mutant.kind == "boundary"]
    assert len(warnings_of(shifts, State.UNTRIGGERED)) == warnings


@pytest.mark.parametrize(("after", "warnings"), [("", 1), ("; self.seen = set()", 0)])
def test_a_reset_that_was_lost_beside_another_edit_gets_a_warning(tmp_path, after, warnings):
    before = CORRECT.replace(COUNT, f"{COUNT}        self.seen.clear()\n")
    targets = targets_of(tmp_path, before, CORRECT.replace("writes += 1", f"writes += 0 + 1{after}"))
    assert len(warnings_of(targets, State.NO_DIFFERENCE)) == warnings
    assert len(warnings_of(targets, State.NO_DIFFERENCE, is_reached=True)) == warnings


def test_an_invariant_is_not_mutated(tmp_path):
    checked = "def few(cores):\n    return len(cores) < 99\n\n\nSYSTEM = System(invariants=(few,),"
    assert targets_of(tmp_path, CORRECT, CORRECT.replace("SYSTEM = System(", checked)) == []


@pytest.mark.nightly
@pytest.mark.needs("git")
@pytest.mark.parametrize("system", ["raft", "gossip", "bft"])
def test_our_protocols_are_mutated_without_their_checks_and_planted_bugs(system):
    targets = of_protocol(RunSpec(system=system))
    files = {target.place.file.rpartition("/nodes/")[2] for target in targets}
    assert f"{system}/core.py" in files
    assert [file for file in files if "invariants" in file or "bugs" in file] == []
    for target in targets[::20]:
        compile(target.mutant.source(), target.place.file, "exec")


def hunted(tmp_path, replacements, **limits):
    """Return the outcomes of mutants that have these statements in place of ``COUNT``."""
    file = tmp_path / "protocol.py"
    file.write_text(CORRECT)
    mutant = next(one for one in mutants_of(file) if one.original == COUNT.strip())
    targets = [Target(mutant._replace(replacement=text), Place(str(file), 1, 1)) for text in replacements]
    space, seen = search_space(RunSpec(system=str(file))), {mutant.trigger: Sightings(True, True)}
    return list(
        scheduling.MutantHunts(space, ShortRuns(), set(), seen, 1, 0.5, **limits).run(targets, 1).values()
    )


@pytest.mark.nightly
@pytest.mark.needs("git")
def test_a_mutant_that_hangs_or_grows_or_exits_does_not_affect_the_next(tmp_path, monkeypatch):
    monkeypatch.setattr(scheduling, "HANG_S", 2.0)
    monkeypatch.setattr(search, "TRIED_RUNS", 1)
    monkeypatch.setattr(worker, "MEMORY_MB", 100)
    growing = "[b'x' * 10**6 for _ in range(200)], sum(range(10**12))"
    texts = ["sum(range(10**12))", growing, "__import__('os')._exit(3)", "self.writes -= -1"]
    hangs, grows, exits, harmless = hunted(tmp_path, texts)
    assert hangs.state == grows.state == State.NOTICED
    assert "hangs" in hangs.text
    assert "memory" in grows.text
    assert (exits.state, harmless.state) == (State.NOT_TRIED, State.NO_DIFFERENCE)


@pytest.mark.needs("git")
@pytest.mark.parametrize("broken", [{"mutant"}, {"mutant", "original"}])
def test_an_error_in_a_replay_counts_only_if_the_mutant_causes_it(tmp_path, monkeypatch, broken):
    for name in ("work", "mutant", "original"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "protocol.py").write_text(CORRECT)
    make_plan = search.make_plan

    def planned(spec):
        if spec.version.rpartition("/")[2] in broken:
            raise AttributeError
        return make_plan(spec)

    monkeypatch.setattr(search, "make_plan", planned)
    spec = RunSpec(system=str(tmp_path / "work/protocol.py"), time_limit=1)
    versions = str(tmp_path / "mutant"), str(tmp_path / "original")
    hunt = search.Search(search_space(spec), *versions, False, [spec], 1, set()).advanced(1)
    assert bool(hunt.error) == ("original" in broken) != bool(hunt.noticed)


@pytest.mark.needs("git")
@pytest.mark.parametrize("left_s", [0, pytest.param(3, marks=pytest.mark.nightly)])
def test_a_mutant_without_time_is_not_tried(tmp_path, left_s):
    [outcome] = hunted(tmp_path, ["sum(range(10**12))"], until=time.monotonic() + left_s)
    assert outcome.state == State.NOT_TRIED


def answered(tmp_path, outcome, *, change_differs=True, is_reached=False, has_invariants=True):
    file = tmp_path / "protocol.py"
    file.write_text(CORRECT)
    mutations, answer = question.Mutations(), Answer(summary="")
    mutations.outcomes = {
        Target(one, Place(str(file), one.line, one.line)): outcome for one in mutants_of(file)
    }
    mutations.change_differs = change_differs
    mutations.with_invariants.update(mutations.outcomes if has_invariants else ())
    mutations.add_to(answer, is_reached=is_reached)
    return answer


def test_survivors_only_warn_and_mark_few_lines(tmp_path):
    answer = answered(tmp_path, Outcome(State.DIFFERED, ""))
    assert (answer.verdict, len(answer.findings)) == ("valid", ANNOTATIONS_MAX)
    answer.findings.append(Finding(text="never ran", level="warning", places=[Place("other.py", 1, 1)]))
    decision = Decision(
        ref="", base="", head="", is_dirty=False, command="", sections=[Section("", NOTICED, answer)]
    )
    assert len(list(reports.github_annotations(decision))) == ANNOTATIONS_MAX


@pytest.mark.parametrize(
    ("state", "is_reached", "level"),
    [
        (State.DIFFERED, True, "note"),
        (State.DIFFERED, False, "warning"),
        (State.UNTRIGGERED, True, "warning"),
    ],
)
def test_a_survivor_that_differed_is_a_note_if_many_runs_reached_the_change(
    tmp_path, state, is_reached, level
):
    assert {one.level for one in answered(tmp_path, Outcome(state, ""), is_reached=is_reached).findings} == {
        level
    }


def test_a_survivor_that_differed_warns_if_the_protocol_has_no_invariants(tmp_path):
    answer = answered(tmp_path, Outcome(State.DIFFERED, ""), is_reached=True, has_invariants=False)
    assert {one.level for one in answer.findings} == {"warning"}


def test_a_refactoring_gets_no_warning_for_a_mistake_that_the_base_would_have_shown(tmp_path):
    assert not answered(tmp_path, Outcome(State.DIFFERED, "", True), change_differs=False).findings
    assert answered(tmp_path, Outcome(State.DIFFERED, "", False), change_differs=False).findings


@pytest.mark.parametrize("state", State)
def test_a_survivor_warns_only_if_it_gives_a_line_to_check(tmp_path, state):
    answer = answered(tmp_path, Outcome(state, ""))
    is_doubtful = state in (State.UNTRIGGERED, State.NOT_TRIED, State.DIFFERED)
    assert Section("", NOTICED, answer).word == ("warning" if is_doubtful else "passed")
    assert bool(answer.weak) == (state == State.NOT_TRIED)
    reached = answered(tmp_path, Outcome(state, ""), is_reached=True)
    assert Section("", NOTICED, reached).word == ("warning" if state == State.UNTRIGGERED else "passed")


def test_a_gate_that_was_stored_before_mutants_still_opens(tmp_path):
    section = {"protocol": "", "question": "Was the change tested?", "answer": {"summary": "All ran."}}
    stored = {"format": 1, "ref": "a", "base": "b", "head": "c", "is_dirty": False, "command": ""}
    decision = msgspec.convert({**stored, "sections": [section]}, Decision)
    assert decision.sections[0].word == "passed"
    assert "All ran." in reports.write(decision, tmp_path).read_text()
    assert section["question"] in reports.junit(decision)


@pytest.fixture
def gated(project, only_the_hunt, monkeypatch):  # noqa: F811, ARG001
    """A project whose gate limits mutants by CPU time alone."""
    monkeypatch.setattr(selection, "of_change", of_change)
    monkeypatch.setattr(question, "USUAL_S", 300.0)
    end_hunts_after(monkeypatch, 25)
    return project


@pytest.mark.nightly
@pytest.mark.needs("git")
def test_the_gate_points_at_guards_that_never_rejected_anything(gated):
    gated.commit(CORRECT.replace(COUNT, GUARD + COUNT))
    source = CORRECT.replace("if refusal", "_ = 1 / 0 if client == 'nobody' else 0\n        if refusal")
    gated.edit(source)
    called = gated.gate("--minutes=30", "--require-tested")
    assert called.code == 0, called
    assert "noticed 3 of 5" in gated.result("report.html")
    removed, added = gated.findings()
    assert mentions(removed["text"], "removes", "msg_id < -5")
    assert removed["places"][0]["first"] == line_of(source, COUNT)
    assert mentions(added["text"], "nobody", "never true")
    assert added["places"][0]["first"] == line_of(source, "nobody")
    assert len(json.loads(gated.result("gate.json"))["sections"][-1]["answer"]["table"]) == 1 + 5


@pytest.mark.nightly
@pytest.mark.needs("git")
def test_a_run_that_shows_a_removed_wait_to_be_needed_stops_the_change(gated, monkeypatch):
    end_hunts_after(monkeypatch, 1)
    monkeypatch.setattr(correctness, "RUNS_MIN", 1)
    gated.edit(CORRECT.replace("sync=True", "sync=False"))
    for seed in range(2, 20):
        called = gated.gate("--minutes=30", f"--seed={seed}", "--verbose")
        if "primary: Exercised?" in called.out:
            break
        shutil.rmtree(gated.root / "store")  # with its known failure
    else:
        pytest.fail("the hunt must miss the bug")
    assert called.code == 1, called
    assert gated.findings()[0]["functions"] == ["Member.serve"]


@pytest.mark.nightly
@pytest.mark.needs("git")
def test_the_command_lists_survivors_by_function(call, tmp_path):
    (tmp_path / "protocol.py").write_text(CORRECT.replace(COUNT, GUARD + COUNT))
    flags = ("--function=serve", "--short-runs=40", "--cpu-seconds=1", "--jobs=1", "--seed=1")
    called = call("mutate", "--system=protocol.py", *flags)
    assert called.code == 0, called
    listed = called.out.partition("\n\n")[2]
    assert listed.startswith("Member.serve (protocol.py)")
    assert mentions(listed, "msg_id < -5", "never true", "never equal", "acted differently")
    assert "negate" not in listed
    assert "Member.handle" not in called.out


@pytest.mark.needs("git")
def test_a_seed_decides_the_sample_and_bad_arguments_get_one_line(call, tmp_path):
    (tmp_path / "protocol.py").write_text(CORRECT)
    spec = RunSpec(system=str(tmp_path / "protocol.py"))
    assert shuffled(spec, [], 1) == shuffled(spec, ["Member"], 1) != shuffled(spec, [], 2)
    refused(call("mutate", "--system=protocol.py", "--function=nothing"), "nothing")
    refused(call("mutate", "--system=protocol.py", "--cpu-seconds=inf"), "--cpu-seconds")
    refused(call("mutate", "--system=etcd"), "etcd")
