"""The API and the plugin, as a user's project meets them."""

import os
import re
import subprocess
import sys
from functools import partial
from importlib import import_module

import pytest
from hypothesis import given, settings

import splitbrain
from harness.cli.init_templates import PROTOCOL
from harness.hunting.recipes.long_runs import drawn
from harness.hunting.search_space.space import search_space
from harness.live.processes.process import PACKAGES
from harness.planning.plan import checked, make_plan
from harness.planning.spec import RunSpec
from splitbrain import strategies
from tests.api.projects import pytest_in
from tests.harness.report.reader import entries
from tests.sample_size import sized

RUN = {"nodes": 3, "time_limit": 2, "rate": 20}


def never_holds(_):
    return False


@pytest.mark.nightly
@pytest.mark.splitbrain(seeds=sized(1, 2))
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
    page = result.report.read_text()
    assert any("<img src=x>" in entry["text"] for entry in entries(page))
    assert any("sender" in entry for entry in entries(page))
    assert "lambda _:" in page.partition('<pre class="source')[2]
    assert "<img" not in result.report.read_text()


def test_an_invariant_that_yields_does_not_pass_unchecked(tmp_path):
    def yields(_):
        yield "violated"

    result = splitbrain.run(invariants=[yields], store=tmp_path, nodes=1, time_limit=0.1, quiet=0)
    assert not result
    assert "generator" in result.anomalies[0].explanation


@pytest.mark.parametrize(
    ("function", "arguments", "message"),
    [
        (splitbrain.run, {"seed": "x"}, "test: --seed: expected an integer"),
        (splitbrain.run, {"store": 3}, "--store: expected a path, got 3"),
        (splitbrain.run, {"invariants": [3]}, "invariants: .*function, got 3"),
        (splitbrain.run, {"checkers": [len]}, "test: checkers: expected names, "),
        (splitbrain.hunt, {"jobs": None}, "hunt: --jobs: .*above 0, got None"),
        (splitbrain.hunt, {"minutes": True}, "hunt: --minutes: .*above 0"),
        (splitbrain.check, {"history": []}, "check: history: .*path"),
        (splitbrain.check, {"history": "h", "model": 3}, "check: --model: .*got 3"),
        (splitbrain.check, {"history": "h", "budget_s": "x"}, "check: --budget-s: expected a number"),
        (strategies.faults, {"max_size": -1}, "faults: max_size: .*above 0"),
        (strategies.operations, {"max_size": 0}, "operations: max_size: .*above 0"),
    ],
)
def test_a_wrong_argument_raises_usage_error(function, arguments, message):
    with pytest.raises(splitbrain.UsageError, match=f"^{message}") as raised:
        function(**arguments)
    assert len(raised.traceback) == 2, "this test, and a frame that pytest hides"


def test_a_system_is_named_by_its_own_file_and_not_by_a_test_that_is_being_imported(tmp_path, monkeypatch):
    (tmp_path / "imported.py").write_text(PROTOCOL)
    (tmp_path / "test_importing.py").write_text(
        "from imported import SYSTEM\nfrom splitbrain._api import spec_of\nSPEC = spec_of(SYSTEM, (), {})"
    )
    monkeypatch.syspath_prepend(tmp_path)
    assert import_module("test_importing").SPEC.system.endswith("/imported.py:SYSTEM")


def test_a_stored_run_can_be_inspected_from_another_directory(tmp_path, monkeypatch):
    (tmp_path / "stored.py").write_text(PROTOCOL)
    monkeypatch.chdir(tmp_path)
    result = splitbrain.run("stored.py", seed="3", store="store", **RUN)  # a campaign may quote numbers, too
    assert result
    monkeypatch.chdir("store")
    stored = splitbrain.check(result.directory)
    assert {one.type for one in stored.messages()} == {"ask", "answer"}
    assert stored.state("n0").writes > stored.state("n1").writes == 0


@pytest.mark.parametrize("name", ["", ".adapters", ".checkers", ".faults", ".fleet", ".workloads"])
def test_every_exported_name_exists(name):
    module = getattr(splitbrain, name[1:]) if name else splitbrain
    assert [one for one in module.__all__ if not hasattr(module, one)] == []


@settings(max_examples=5)
@given(strategies.faults(nemesis=["kill", "partition"], **RUN), strategies.operations(**RUN))
def test_raft_survives_generated_runs(tmp_path_factory, faults, operations):
    store = tmp_path_factory.mktemp("store")
    splitbrain.run(faults=faults, operations=operations, store=store, **RUN).assert_valid(allow_unknown=True)


@pytest.mark.nightly_except("limit0")
@pytest.mark.parametrize("limit", [{"shrink": False}, {"minutes": 1e-6}])
def test_a_failure_is_told_without_shrinking_or_a_slow_diagram(limit, tmp_path, monkeypatch):
    monkeypatch.setattr("splitbrain._api.MESSAGES_S", 0)
    (tmp_path / "slow.py").write_text(PROTOCOL)
    result = splitbrain.hunt(
        tmp_path / "slow.py", invariants=[never_holds], store=tmp_path / "store", **limit
    )
    with pytest.raises(AssertionError, match=r"(?s)further: splitbrain shrink .*never_holds.*report: "):
        result.assert_valid()
    assert not list(tmp_path.rglob("shrunk"))
    assert not any("sender" in entry for entry in entries(result.report.read_text()))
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


@pytest.mark.nightly
def test_the_gate_finds_the_bug_in_a_project_that_has_our_names(call, tmp_path):
    pytest_of = partial(pytest_in, tmp_path)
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
    assert re.search(r"assert '(invariants|linearizability|sessions):\S+' not in", pytest_of(regression))
    source = tmp_path / "splitbrain/protocol.py"
    source.write_text(source.read_text().replace("sync=False", "sync=True"))
    assert "1 passed" in pytest_of(regression)
    collected = pytest_of("--collect-only")
    assert "test_hunt" in collected
    assert "test_shrunk" not in collected


def test_nodes_and_the_mcp_server_start_with_our_names_on_the_users_path(tmp_path):
    for name in ("nodes.py", "fleet.py"):
        (tmp_path / name).write_text("MINE = 1\n")
    (tmp_path / "elsewhere").mkdir()
    (tmp_path / "elsewhere/protocol.py").write_text(f"from nodes import MINE\n{PROTOCOL}")

    def answer(line, path, *arguments):
        environment = {**os.environ, "PYTHONPATH": os.pathsep.join(map(str, path))}
        command = [sys.executable, "-P", *arguments]
        return subprocess.check_output(command, input=f"{line}\n", env=environment, cwd=tmp_path, text=True)

    init = '{"src":"c","dest":"n0","body":{"type":"init","msg_id":1,"node_id":"n0","node_ids":["n0"]}}'
    assert "init_ok" in answer(
        init, (PACKAGES, tmp_path), "-m", "nodes", "elsewhere/protocol.py", "--data=data"
    )
    ping = '{"jsonrpc":"2.0","id":1,"method":"ping"}'
    assert '"result"' in answer(ping, (tmp_path,), "-c", "from splitbrain.__main__ import mcp; mcp()")
