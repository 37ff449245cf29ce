"""``splitbrain check RUN`` agrees with the checkers of the run itself."""

import json
from pathlib import Path

import pytest
import yaml

from checkers.options import BUDGETS, declared
from checkers.registry import BUILT_IN
from harness.storage.provenance import options_entry, recorded_options
from tests.command_line import refused
from tests.text import mentions

RUN = Path("store/latest")
TEST = ("test", "--time-limit", "6", "--rate", "20", "--nemesis", "kill", "--seed", "3")


@pytest.fixture
def raft_run(recall):
    assert recall(*TEST).code == 0
    return yaml.safe_load((RUN / "run.yaml").read_text())


@pytest.mark.nightly
def test_each_checker_repeats_its_verdict(call):
    call(
        "test", "--system", "hybrid", "--nemesis", "kill", "--time-limit", "3", "--rate", "20", "--seed", "1"
    )
    stored = {r["checker"]: r["verdict"] for r in json.loads((RUN / "results.json").read_text())["results"]}
    assert stored["voter-replacement"] == "valid"  # unknown without the system's options
    assert stored["lock"] == "valid"  # invalid if it also sees the operations on tasks
    for name in (
        stored.keys() - {"stats", "availability", "bite"} - {"membership"}
    ):  # that name selects a workload
        assert f"verdict: {stored[name]}" in call("check", str(RUN), "--checker", name).out, name


def test_a_given_option_overrides_a_recorded_one(call, raft_run):
    raft_run["made_by"]["checker_options"]["max_recovery_s"] = 0.000001
    (RUN / "run.yaml").write_text(yaml.safe_dump(raft_run))
    assert call("check", str(RUN), "--checker", "progress").code == 1
    assert call("check", str(RUN), "--checker", "progress", "--option", "max_recovery_s=9").code == 0


@pytest.mark.nightly
def test_a_recorded_time_limit_does_not_override_a_given_one(call):
    call("test", "--nodes", "3", "--nemesis", "partition,kill", "--time-limit", "6", "--seed", "1")
    assert call("check", str(RUN), "--checker", "catch-up").code == 0
    assert call("check", str(RUN), "--checker", "catch-up", "--option", "settle_s=0.001").code == 1


def test_a_run_without_recorded_options_is_checked(call, raft_run):
    del raft_run["made_by"]["checker_options"]
    (RUN / "run.yaml").write_text(yaml.safe_dump(raft_run))
    assert call("check", str(RUN), "--checker", "raft-invariants").code == 0


def test_malformed_options_are_rejected(call, raft_run):
    for options, expected in ((3, "a mapping"), ({"settle_s": "long"}, "settle_s: expected a number")):
        raft_run["made_by"]["checker_options"] = options
        (RUN / "run.yaml").write_text(yaml.safe_dump(raft_run))
        refused(call("check", str(RUN)), "run.yaml", "checker_options", expected)


def test_only_options_that_can_be_read_back_are_recorded():
    plain = {"settle_s": 1e-7, "own": {"limits": [1, None]}}
    others = {
        "oracle": object(),
        "links": {("n0", "n1"): 1},
        "lease_s": None,
        "text": ["\u00a0x"],
        "loop": [],
    }
    others["loop"].append(others["loop"])
    assert recorded_options(yaml.safe_load(yaml.safe_dump(options_entry(plain | others))), RUN) == plain


def test_a_run_that_failed_outside_its_history_fails_the_check(call):
    assert call(*TEST, "--option", 'checker={"max_recovery_s": 0.000001}').code == 1
    for given in ("latest", str(RUN), str(RUN / "history.jsonl")):
        called = call("check", given)
        assert (called.code, "progress" in called.out) == (1, True), called
    assert call("check", str(RUN), "--budget-s", "100").code == 1
    assert json.loads(call("check", str(RUN), "--json").out)["anomalies"]
    assert call("check", str(RUN), "--report", "page.html").code == 1
    assert call("check", str(RUN), "--checker", "progress").code == 1
    called = call("check", str(RUN), "--checker", "linearizability")
    assert (called.code, mentions(called.out, "original", "progress checker")) == (0, True)


@pytest.mark.usefixtures("raft_run")
def test_a_run_without_a_verdict_does_not_pass_the_check(call):
    assert call("check", str(RUN)).code == 0
    stored = json.loads((RUN / "results.json").read_text())
    stored["results"].append({"verdict": "unknown", "checker": "bite", "why": "no fault took effect"})
    (RUN / "results.json").write_text(json.dumps(stored))
    assert call("check", str(RUN)).code == 2
    (RUN / "results.json").unlink()
    called = call("check", str(RUN))
    assert (called.code, "did not finish" in called.out) == (2, True)


@pytest.mark.usefixtures("raft_run")
def test_a_checker_of_the_test_itself_is_not_called_unknown(call):
    refused(call("check", str(RUN), "--checker", "availability"), "evaluates a test run")


@pytest.mark.nightly
@pytest.mark.usefixtures("raft_run")
def test_an_enormous_time_limit_gives_a_verdict(call):
    for checker in BUILT_IN:
        for option in sorted(declared([checker]).keys() - BUDGETS):
            if option.endswith("_s"):
                called = call("check", str(RUN), "--checker", checker, "--option", f"{option}=1e300")
                assert "verdict: " in called.out, (checker, option, called.err)
