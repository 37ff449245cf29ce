"""The options of a run: their types, and the warning for one that the run would not use."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

import splitbrain
from harness.planning.options import warn_of_unused
from harness.planning.plan import make_plan
from harness.planning.run_options import OPTIONS
from harness.planning.spec import RunSpec
from tests.command_line import Call

VALUES = {
    "workload": {},
    "config": {},
    "node_config": {"n0": {}},
    "checker": {},
    "latency": {"mean_us": 500},
    "retries": False,
    "burst": 2,
    "busy_percent": 50,
    "disk": {"min_us": 100, "max_us": 200},
    "short": True,
    "batch_us": 100,
    "malformed": 3,
    "value_bytes": 1000,
    "unusual_data": 7,
    "link_bytes_s": 125_000,
    "wake": "timers-first",
    "compose": {"nonsense": 1},
    "agree_s": 0,
    "eventually_s": 1,
    "settling_s": 0.5,
    "check_timeout_s": 2,
    "init_timeout_s": 60,
    "write_back_s": 30,
    "count_syncs": True,
    "half_open": True,
    "trace_files": True,
    "trace_writes": True,
    "breakpoints": "lines",
    "base_image": "debian",
    "image": "redis",
    "links": "gateway",
    "link_faults": "proxies",
    "reply_pattern": "COMMIT",
    "guest_variables": ["JAVA_HOME"],
    "guest_memory_mb": 512,
    "guest_seed": 3,
}
"""a valid value of each option"""
EVERYWHERE = {"workload", "config", "checker", "latency", "retries", "burst", "value_bytes"}
SIMULATED = {"disk", "short", "batch_us", "malformed", "wake", "link_bytes_s", "node_config", "unusual_data"}
REAL = {"init_timeout_s", "reply_pattern", "busy_percent"}
THIRD_PARTY = {*REAL, "agree_s"}
BRIEF = ("--nodes", "1", "--time-limit", "0.3", "--rate", "30", "--seed", "1")


def warned(text: str) -> list[str]:
    return re.findall(r"warning: options\.(\w+)", text)


@pytest.mark.parametrize("name", OPTIONS)
def test_an_option_accepts_only_its_type(name: str) -> None:
    kind = OPTIONS[name].kind
    assert kind.accepts(VALUES[name])
    assert not any(map(kind.accepts, (None, [], -1, float("nan"), "")))
    assert kind.accepts(True) is isinstance(VALUES[name], bool)


@pytest.mark.parametrize(
    ("fields", "used"),
    [
        ({}, SIMULATED),
        ({"env": "process"}, REAL),
        ({"env": "docker"}, {*REAL, "base_image", "links", "link_faults"}),
        (
            {"env": "process", "system": "redis"},
            {*THIRD_PARTY, "write_back_s", "count_syncs", "trace_files", "trace_writes", "breakpoints"},
        ),
        (
            {"env": "vm", "system": "redis"},
            {*THIRD_PARTY, "write_back_s", "count_syncs", "trace_files", "trace_writes", "breakpoints"}
            | {"guest_variables", "guest_memory_mb", "guest_seed", "link_faults"},
        ),
        (
            {"env": "docker", "system": "redis", "always": ["checks.py:sound"]},
            {*THIRD_PARTY, "base_image", "image", "eventually_s", "settling_s", "check_timeout_s"},
        ),
    ],
)
def test_each_unused_option_gets_one_warning(capsys: pytest.CaptureFixture[str], fields, used) -> None:
    spec = RunSpec(**fields, options=VALUES)
    warn_of_unused([spec, spec])
    assert sorted(warned(capsys.readouterr().err)) == sorted(OPTIONS.keys() - EVERYWHERE - used)


def test_an_unused_option_leaves_the_run_as_it_is(call: Call) -> None:
    unused = ["--option", "write_back_s=5", "--option", "settling_s=1", "--option", "compose={nonsense: 1}"]
    plain = call("test", *BRIEF, "--store", "plain")
    called = call("test", *BRIEF, *unused)
    assert (plain.code, called.code) == (0, 0), called
    assert (warned(plain.err), warned(called.err)) == ([], ["write_back_s", "settling_s", "compose"])
    assert Path("store/latest/history.jsonl").read_bytes() == Path("plain/latest/history.jsonl").read_bytes()


def test_a_real_cluster_ignores_the_options_of_the_simulator() -> None:
    planned = make_plan(RunSpec(env="process", options={name: VALUES[name] for name in SIMULATED}))
    assert planned.spec.short_ns == 0


def test_python_and_hunts_warn_too(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    fields = {"nodes": 1, "time_limit": 0.3, "rate": 30, "options": {"links": "inside"}, "store": tmp_path}
    assert splitbrain.run(**fields)
    splitbrain.hunt(runs=1, workload="register", nemesis="pause", **fields)
    assert warned(capsys.readouterr().err) == ["links", "links"]


@pytest.mark.nightly
def test_a_campaign_warns_only_of_an_option_that_none_of_its_runs_uses(call: Call) -> None:
    Path("mixed.yaml").write_text(
        "name: mixed\n"
        "baseline: false\n"
        "defaults: {nodes: 1, time_limit: 0.3, rate: 30, options: {wake: in-order, image: redis}}\n"
        "runs: [{name: simulated}, {name: real, defaults: {env: process, quiet: 0}}]\n"
    )
    called = call("run", "mixed.yaml", "--jobs", "1")
    assert warned(called.err) == ["image"], called
