"""The API and the plugin, as a user's project meets them."""

import re
import subprocess
import sys

import pytest
from hypothesis import given, settings

import splitbrain
from harness.cli.init_templates import PROTOCOL
from harness.hunting.generate_long_run import drawn
from harness.hunting.space import search_space
from harness.planning.plan import checked, make_plan
from harness.planning.spec import RunSpec
from splitbrain import strategies

RUN = {"nodes": 3, "time_limit": 2, "rate": 20}


def never_holds(_):
    return False


@pytest.mark.splitbrain(seeds=2)
def test_raft_gives_the_same_run_as_the_command_and_a_campaign(seed, call, tmp_path):
    result = splitbrain.run(nemesis=["kill"], **RUN)
    result.assert_valid()
    call("test", "--nemesis=kill", "--nodes=3", "--time-limit=2", "--rate=20", f"--seed={seed}")
    (tmp_path / "c.yaml").write_text(
        f"name: c\nkeep: all\nbaseline: false\nseeds: [{seed}]\ndefaults: { {**RUN, 'nemesis': ['kill']} }"
    )
    call("run", "c.yaml")
    traces = [path.read_bytes() for path in tmp_path.rglob("trace.jsonl")]
    assert traces == traces[:1] * 3
    vote = next(one for one in result.messages() if one.body.get("term"))
    assert result.state(vote.src, 0) is None
    assert result.state(vote.src).term >= vote.body["term"]
    printed = call("replay", str(result.directory), "--messages", "--no-clients").out
    assert re.search(r"repeated: .*timer \S+ \(n\d", printed)
    assert not re.search(r"c\d+ -> |-> c\d", printed)
    assert splitbrain.check(result.directory).verdict == "valid"
    with pytest.raises(splitbrain.UsageError) as raised:
        splitbrain.run(nodes=0)
    assert call("test", "--nodes=0").err == f"splitbrain: {raised.value}\n"


def test_an_invariant_fails_and_its_text_stays_text(tmp_path):
    result = splitbrain.run(invariants=[lambda _: "<img src=x>"], store=tmp_path, **RUN)
    with pytest.raises(AssertionError, match="<img src=x>"):
        result.assert_valid()
    assert "&lt;img src=x" in result.report.read_text().partition('id="messages"')[2]
    assert "<img" not in result.report.read_text()


@settings(max_examples=5)
@given(strategies.faults(nemesis=["kill", "partition"], **RUN), strategies.operations(**RUN))
def test_raft_survives_generated_runs(tmp_path_factory, faults, operations):
    store = tmp_path_factory.mktemp("store")
    splitbrain.run(faults=faults, operations=operations, store=store, **RUN).assert_valid(allow_unknown=True)


@pytest.mark.parametrize("limit", [{"shrink": False}, {"minutes": 1e-6}])
def test_a_failure_is_told_without_shrinking_or_a_slow_diagram(limit, tmp_path, monkeypatch):
    monkeypatch.setattr("splitbrain._api.MESSAGES_S", 0)
    (tmp_path / "slow.py").write_text(PROTOCOL)
    result = splitbrain.hunt(tmp_path / "slow.py", invariants=[never_holds], store=tmp_path, **limit)
    with pytest.raises(AssertionError, match=r"(?s)smaller: splitbrain shrink .*never_holds.*report: "):
        result.assert_valid()
    assert not list(tmp_path.rglob("shrunk"))
    assert 'id="messages"' not in result.report.read_text()
    assert result.messages()


def test_a_schedule_has_each_named_fault():
    for seed in range(40):
        spec = RunSpec(nodes=3, nemesis=["partition", "power-loss"], heal="quorum", recovery_s=0.6, seed=seed)
        healed = {fault.family for fault in make_plan(spec).schedule.faults if not fault.permanent}
        assert healed == {"partition", "power-loss"}


def test_a_hunt_can_plan_its_runs_if_no_node_may_fail(tmp_path):
    (tmp_path / "fragile.py").write_text(PROTOCOL)
    space = search_space(RunSpec(system=str(tmp_path / "fragile.py")))
    for seed in range(40):
        assert checked(drawn(space, seed)).spec.nodes >= 3


def test_the_gate_finds_the_bug_in_a_project_that_has_our_names(call, tmp_path):
    def pytest_of(*arguments):
        command = [sys.executable, "-m", "pytest", "-p", "pytest_splitbrain", *arguments]
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout

    call("init", "--protocol")
    (tmp_path / "workloads").mkdir()
    for name in ("splitbrain/harness.py", "nodes.py", "workloads/__init__.py"):
        (tmp_path / name).write_text("MINE = 1\n")
    (tmp_path / "splitbrain/test_z.py").write_text(
        "import harness, nodes, workloads\ndef test_mine(): assert harness.MINE == nodes.MINE == workloads.MINE"
    )
    out = pytest_of("-k", "hunt or mine")
    assert "1 failed, 1 passed" in out
    assert "again: pytest splitbrain/test_protocol.py::test_hunt --splitbrain-seed=1" in out
    regression = str(next(tmp_path.rglob("test_shrunk.py")))
    assert re.search(r"assert '(linearizability|sessions):\S+' not in", pytest_of(regression))
    source = tmp_path / "splitbrain/protocol.py"
    source.write_text(source.read_text().replace("sync=False", "sync=True"))
    assert "1 passed" in pytest_of(regression)
    collected = pytest_of("--collect-only")
    assert "test_hunt" in collected
    assert "test_shrunk" not in collected
