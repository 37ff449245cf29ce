"""From fields to a run and back: every entry point, and the command that repeats a run."""

from __future__ import annotations

import html
import json
import re
import runpy
import shlex
from pathlib import Path

import pytest
from msgspec.structs import replace

import splitbrain
from harness.campaigns.defining.campaign import Campaign, Overrides, plan
from harness.errors import UsageError
from harness.planning import fields as entry_points
from harness.planning.fields import command_of, fields_of, resolve
from harness.planning.spec import RunSpec
from harness.running.replay import load_spec
from nodes.systems import SYSTEMS
from splitbrain._api import spec_of
from splitbrain_loader.names import ROOT
from tests.command_line import Call, refused

CHECKS = """
def login(stack): ...
def order(stack, n): ...
def sound(stack, calls): ...
def holds(cores): ...
drivers = [order]
always = [sound]
"""
GROUPED = str(Path(__file__).with_name("shards.py"))
KILL = {"start_ms": 100, "stop_ms": 400, "family": "kill", "shape": "explicit", "target": ["n1"]}

SAMPLES: dict[str, dict[str, object]] = {
    "system": {"system": "gossip"},
    "bin": {"bin": "./my node", "env": "process"},
    "args": {"args": ["--level", "it's -1", ""], "bin": "./my node"},
    "build": {"build": "true # it's built"},
    "bug": {"bug": "no-sessions"},
    "workload": {"workload": "bank"},
    "checkers": {"checkers": ["a,b.py", "growth"]},
    "invariants": {"invariants": ["my checks.py:holds"]},
    "setup": {"setup": ["my checks.py:login"], "drivers": ["my checks.py:order"]},
    "drivers": {"drivers": ["my checks.py:order"]},
    "always": {"always": ["my checks.py:sound"]},
    "eventually": {"eventually": ["my checks.py:sound"]},
    "checks": {"checks": "my checks.py"},
    "histories": {"histories": {"diary.jsonl": "linearizability"}},
    "nemesis": {"nemesis": ["kill:leader", "partition"]},
    "swarm": {"swarm": 2},
    "liars": {"liars": 2},
    "interval": {"interval": 0.1 + 0.2},
    "long_fault": {"long_fault": True, "nemesis": ["kill"]},
    "recovery_s": {"recovery_s": 8.0, "nemesis": ["kill"]},
    "faults": {"faults": [KILL]},
    "heal": {"heal": "quorum"},
    "operations": {
        "operations": [{"at_us": 5, "client": 0, "node": "n0", "f": "write", "key": 1, "value": "$x"}]
    },
    "nodes": {"nodes": 3},
    "spares": {"spares": 0},
    "time_limit": {"time_limit": 1e-5},
    "quiet": {"quiet": 0.0},
    "concurrency": {"concurrency": "3n"},
    "rate": {"rate": 1e6},
    "op_timeout": {"op_timeout": 2.5},
    "stop_on_violation": {"stop_on_violation": True},
    "seed": {"seed": (1 << 63) - 1},
    "env": {"env": "process"},
    "transport": {"transport": "tcp"},
    "hosts": {"hosts": str(Path("/etc/hosts.yaml").absolute()), "env": "ssh"},
    "options": {"options": {"config": {"sync": "no", "tiny": 1e-9, "weights": {1: None}}, "burst": 8}},
    "overrides": {"overrides": {"latency": {3: 1 << 63}}},
    "promises": {"promises": {"consistency": "eventual"}},
    "checks_from": {"checks_from": str(ROOT)},
    "exact": {"exact": True},
    "version": {"version": str(ROOT)},
    "upgrade_from": {"upgrade_from": str(ROOT)},
}
"""for each field of a run, some fields that give it a value other than its default"""

UNUSUAL: dict[str, dict[str, object]] = {
    "a system's own workload and config are not wanted": {"system": "hybrid"},
    "part of a system's own config": {"system": "hybrid", "options": {"config": {"healthy_after_ms": 9}}},
    "a workload that does not fit": {"system": "gossip", "workload": "register"},
    "groups, in a run that is too short for a long fault": {"system": GROUPED, "nemesis": ["kill"]},
    "drivers at the usual pace": {"drivers": ["my checks.py:order"], "workload": "drivers"},
    "a comma in a fault's file name": {"nemesis": ["a,b.py"]},
    "an equals sign in a key": {"options": {"a=b": 1}},
}


@pytest.fixture(autouse=True)
def checks(call: Call) -> None:
    del call  # it changes the directory
    Path("my checks.py").write_text(CHECKS)


def spec_of_command(call: Call, monkeypatch: pytest.MonkeyPatch, *words: str) -> RunSpec:
    """Return the run that the command line would execute."""
    made = []
    monkeypatch.setattr("harness.cli.test.make_run", lambda spec, *_, **__: made.append(spec) or 0)
    called = call(*words)
    assert called.code == 0, called
    return replace(made[0], name="run")


def test_every_field_has_a_sample() -> None:
    assert sorted([*SAMPLES, *entry_points.NOT_REPEATED]) == sorted(RunSpec.__struct_fields__)
    assert [field for field, fields in SAMPLES.items() if fields[field] == getattr(RunSpec(), field)] == []


@pytest.mark.nightly
@pytest.mark.parametrize("case", [*SAMPLES, *UNUSUAL])
def test_the_printed_command_gives_the_same_run(
    call: Call, monkeypatch: pytest.MonkeyPatch, case: str
) -> None:
    spec = resolve((SAMPLES | UNUSUAL)[case] | {"exact": True})
    _, *words = shlex.split(command_of(spec))
    assert spec_of_command(call, monkeypatch, *words) == spec


@pytest.mark.parametrize("is_exact", [False, True], ids=["adjusted", "exact"])
@pytest.mark.parametrize("case", [*SAMPLES, *UNUSUAL])
def test_the_fields_of_a_run_give_the_same_run(case: str, is_exact: bool) -> None:
    spec = resolve({"exact": is_exact} | (SAMPLES | UNUSUAL)[case])
    assert resolve(fields_of(spec)) == spec


def flags_of(fields: dict[str, object]) -> list[str]:
    return [
        f"--{name.replace('_', '-')}" + ("" if value is True else f"={value}")
        for name, value in fields.items()
    ]


def at_each_entry_point(call: Call, monkeypatch: pytest.MonkeyPatch, **fields: object) -> list[RunSpec]:
    """Return the run that the same fields give on the command line, in Python and in a campaign."""
    flags = flags_of(fields)
    others = {name: value for name, value in fields.items() if name != "system"}
    (planned,) = plan(Campaign(name="run", defaults=fields), Overrides(), "campaign.yaml")
    return [
        spec_of_command(call, monkeypatch, "test", "--seed=1", *flags),
        replace(spec_of(fields["system"], (), others), name="run"),
        planned.spec,
    ]


@pytest.mark.parametrize("system", ["raft", "gossip", "bft", "notes", "hybrid", "redis", GROUPED])
@pytest.mark.parametrize("given", [{}, {"nemesis": "pause,kill", "recovery_s": 2}, {"exact": True}], ids=str)
def test_the_entry_points_agree(call: Call, monkeypatch: pytest.MonkeyPatch, system: str, given) -> None:
    command, python, campaign = at_each_entry_point(call, monkeypatch, system=system, **given)
    assert command == python == campaign


@pytest.mark.parametrize(
    ("fields", "field", "adjusted"),
    [
        ({"system": "raft", "nemesis": "pause", "recovery_s": 8}, "time_limit", 21),
        ({"system": GROUPED, "nemesis": "kill"}, "time_limit", 20),
        ({"system": "raft", "nemesis": "kill"}, "long_fault", True),
        ({"system": "redis"}, "env", "process"),
        ({"system": "hybrid"}, "workload", "notes-tasks-locks"),
        ({"system": "hybrid"}, "options", {"config": SYSTEMS["hybrid"].defaults["config"]}),
    ],
)
def test_only_exact_turns_an_adjustment_off(fields, field, adjusted) -> None:
    expected = pytest.approx(adjusted, abs=0.5) if field == "time_limit" else adjusted
    assert getattr(resolve(fields), field) == expected
    assert getattr(resolve(fields | {"exact": True}), field) == getattr(RunSpec(), field)


@pytest.mark.parametrize(
    "fields",
    [
        {"system": "raft", "nemesis": "kill,partition", "nodes": 3, "rate": 20},
        {"system": "hybrid", "nodes": 4, "rate": 5},
        pytest.param({"system": GROUPED, "nemesis": "kill", "rate": 5}, marks=pytest.mark.nightly),
    ],
    ids=["long fault", "system's defaults", "groups"],
)
def test_a_test_a_campaign_and_python_give_equal_histories(call: Call, fields: dict[str, object]) -> None:
    call("test", "--seed=7", "--store=test", *flags_of(fields))
    campaign = {"name": "c", "defaults": fields, "seeds": [7], "keep": "all", "baseline": False}
    Path("c.yaml").write_text(json.dumps(campaign))
    call("run", "c.yaml", "--store=campaign", "--jobs=1")
    (in_campaign,) = Path("campaign/latest/runs").iterdir()
    in_python = splitbrain.run(**fields, seed=7, store="python").directory
    histories = {
        (run / "history.jsonl").read_bytes() for run in (Path("test/latest"), in_campaign, in_python)
    }
    (history,) = histories
    assert b'"nemesis"' in history


def test_varied_settings_take_the_place_of_a_systems_own_but_not_of_the_users() -> None:
    fields = {"system": "hybrid", "nemesis": "kill", "options": {"config": {"healthy_after_ms": 900}}}
    runs = plan(Campaign(name="c", defaults=fields, vary=True, seeds=6), Overrides(), "c.yaml")
    configs = [run.spec.options["config"] for run in runs]
    assert {config["healthy_after_ms"] for config in configs} == {900}
    assert len({config.get("probe_interval_ms") for config in configs}) > 1


OLD_REGRESSION_TEST = '''"""Regression test for lock:two-holders in hybrid. It fails until the bug is fixed."""

import splitbrain

RUN = {"system": "hybrid", "workload": "lock", "nodes": 4, "time_limit": 0.2, "seed": 3, "env": "sim"}
listed = splitbrain.run(**RUN)
added_by_the_user = splitbrain.run("hybrid", nodes=4, time_limit=0.2)
'''


def test_a_regression_test_of_an_earlier_release_is_exact() -> None:
    Path("test_shrunk.py").write_text(OLD_REGRESSION_TEST)
    outcomes = runpy.run_path("test_shrunk.py")
    assert load_spec(outcomes["listed"].directory)[0].options == {}
    assert load_spec(outcomes["added_by_the_user"].directory)[0].options["config"]


@pytest.mark.parametrize(
    "stated", [{"nemesis": "none"}, {"time_limit": 10}, {"heal": "quorum"}, {"nodes": 2}]
)
def test_a_systems_own_faults_are_only_for_a_run_that_leaves_them_open(stated: dict[str, object]) -> None:
    assert resolve({"system": "hybrid"}).faults
    assert not resolve({"system": "hybrid", **stated}).faults


def test_errors_name_what_the_user_wrote(call: Call) -> None:
    refused(call("test", "--field", "swarn=2"), "swarn", "swarm")
    refused(call("test", "--field", "swarm=many"), "swarm", "integer")
    refused(call("test", "--field", "swarm"), "--field", "NAME=VALUE")
    refused(call("hunt", "--option", "burst"), "hunt", "--option")
    with pytest.raises(UsageError, match=r"^rate: "):
        resolve({"rate": -1})


def repeating_command(directory: Path) -> list[str] | None:
    page = html.unescape((directory / "report.html").read_text())
    found = re.search(r"splitbrain (test --system [^<\n]*)<", page)
    return found and shlex.split(found[1])


@pytest.mark.nightly_except("nemesis")
@pytest.mark.parametrize(
    "fields",
    [
        {"nemesis": "pause,kill", "swarm": 1, "heal": "quorum", "spares": 2, "recovery_s": 0.3},
        {"faults": [KILL], "options": {"latency": {"mean_us": 700}}},
        {"system": "hybrid", "nodes": 4},
    ],
    ids=["nemesis", "faults", "hybrid"],
)
def test_the_command_in_a_report_repeats_the_run(call: Call, fields: dict[str, object]) -> None:
    Path("odd.py").write_text("def check(operations):\n    yield 'odd', operations[:1], 'it is odd'\n")
    given = {"nodes": 3, "time_limit": 2, "rate": 10, "quiet": 0.5, "checkers": ["odd.py"], **fields}
    first = splitbrain.run(**given, seed=11, store="first")
    called = call(*repeating_command(first.report.parent), "--store", "second")
    second = Path("second/latest")
    assert (first.verdict, called.code) == ("invalid", 1), called
    assert (second / "history.jsonl").read_bytes() == (first.directory / "history.jsonl").read_bytes()
    assert replace(load_spec(second)[0], name="") == replace(load_spec(first.directory)[0], name="")


def test_a_report_has_no_command_for_a_function_that_only_one_process_had() -> None:
    outcome = splitbrain.run(invariants=[lambda _: True], nodes=1, time_limit=0.2, rate=20, store="store")
    assert repeating_command(outcome.report.parent) is None
