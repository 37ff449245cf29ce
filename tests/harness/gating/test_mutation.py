"""Mutants: how they are derived and hunted, and what ``splitbrain mutate`` says of them."""

from __future__ import annotations

import runpy

import msgspec
import pytest

from harness.campaigns.results.hunt_coverage import ShortRuns
from harness.gating.simulated.failures import repetitions
from harness.gating.simulated.mutation import scheduling, search, worker
from harness.gating.simulated.mutation.operators import mutants_of
from harness.gating.simulated.mutation.outcomes import MutantState
from harness.gating.simulated.mutation.selection import of_protocol
from harness.gating.simulated.mutation.survey import shuffled
from harness.hunting.search_space.space import search_space
from harness.planning.spec import RunSpec
from harness.serving.executions import GateReader
from harness.sim.probes import probing
from harness.sim.triggers import Sightings
from tests.command_line import refused
from tests.harness.gating.projects import CORRECT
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


@pytest.mark.nightly
@pytest.mark.needs("git")
@pytest.mark.parametrize("system", ["raft", "gossip", "bft"])
def test_our_protocols_are_mutated_without_their_checks_and_planted_bugs(system):
    targets = of_protocol(RunSpec(system=system))
    files = {target.trigger.file.rpartition("/nodes/")[2] for target in targets}
    assert f"{system}/core.py" in files
    assert [file for file in files if "invariants" in file or "bugs" in file] == []
    for target in targets[::20]:
        compile(target.source(), target.trigger.file, "exec")


def hunted(tmp_path, replacements):
    """Return the outcomes of mutants that have these statements in place of ``COUNT``."""
    file = tmp_path / "protocol.py"
    file.write_text(CORRECT)
    mutant = next(one for one in mutants_of(file) if one.original == COUNT.strip())
    targets = [mutant._replace(replacement=text) for text in replacements]
    space, seen = search_space(RunSpec(system=str(file))), {mutant.trigger: Sightings(True, True)}
    return list(scheduling.MutantHunts(space, ShortRuns(), set(), seen, 1, 0.5).run(targets, 1).values())


@pytest.mark.nightly
@pytest.mark.needs("git")
def test_a_mutant_that_hangs_or_grows_or_exits_does_not_affect_the_next(tmp_path, monkeypatch):
    monkeypatch.setattr(scheduling, "HANG_S", 2.0)
    monkeypatch.setattr(search, "TRIED_RUNS", 1)
    monkeypatch.setattr(worker, "MEMORY_MB", 100)
    growing = "[b'x' * 10**6 for _ in range(200)], sum(range(10**12))"
    texts = ["sum(range(10**12))", growing, "__import__('os')._exit(3)", "self.writes -= -1"]
    hangs, grows, exits, harmless = hunted(tmp_path, texts)
    assert hangs.state == grows.state == MutantState.NOTICED
    assert "hangs" in hangs.text
    assert "memory" in grows.text
    assert (exits.state, harmless.state) == (MutantState.NOT_TRIED, MutantState.NO_DIFFERENCE)


@pytest.mark.needs("git")
@pytest.mark.parametrize("broken", [{"mutant"}, {"mutant", "original"}])
def test_an_error_in_a_replay_counts_only_if_the_mutant_causes_it(tmp_path, monkeypatch, broken):
    for name in ("work", "mutant", "original"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "protocol.py").write_text(CORRECT)
    make_plan = repetitions.make_plan

    def planned(spec):
        if spec.version.rpartition("/")[2] in broken:
            raise AttributeError
        return make_plan(spec)

    monkeypatch.setattr(repetitions, "make_plan", planned)
    spec = RunSpec(system=str(tmp_path / "work/protocol.py"), time_limit=1)
    versions = str(tmp_path / "mutant"), str(tmp_path / "original")
    hunt = search.Search(search_space(spec), *versions, [spec], 1, set()).advanced(1)
    assert bool(hunt.error) == ("original" in broken) != bool(hunt.noticed)


def test_a_gate_that_was_stored_before_mutants_still_opens(tmp_path):
    section = {"protocol": "raft", "question": "Was the change tested?", "answer": {"summary": "All ran."}}
    stored = {"format": 1, "ref": "a", "base": "b", "head": "c", "is_dirty": False, "command": ""}
    (tmp_path / "gate.json").write_bytes(msgspec.json.encode({**stored, "sections": [section]}))
    (tmp_path / "summary.md").write_text("## Passed\n")
    reader = GateReader(tmp_path, "gate")
    reader.refresh()
    assert (reader.shown.result, reader.shown.run_summaries) == ("passed", ["All ran."])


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
