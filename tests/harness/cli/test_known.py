"""Living with the failures of a simulated protocol: listing, accepting and verifying them."""

import json
import re
import sys
from pathlib import Path

import msgspec
import pytest

import splitbrain
from harness.campaigns.runner import read_state
from tests.command_line import refused
from tests.text import mentions

CAMPAIGN = """
name: c
baseline: false
defaults: {system: raft, nodes: 3, time_limit: 0.6, quiet: 0, rate: 40,
  invariants: ["rules.py:first", "rules.py:second"]}
seeds: {start: 1, count: 1}
"""
BROKEN = "all(core.commit < {} for core in cores.values())"


@pytest.fixture(autouse=True)
def _project(call, monkeypatch):
    del call
    monkeypatch.setenv("SPLITBRAIN_EXPERIMENTS_S", "0")
    monkeypatch.setattr("harness.failures.needs.RATE_RUNS", {True: 4})
    monkeypatch.setattr("harness.failures.record.MISSED", 0.3)
    monkeypatch.setattr("harness.failures.sightings.RATE_RUNS", 4)
    monkeypatch.setattr("harness.failures.needs.shrink", lambda *_, **__: None)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    Path(".git").mkdir()


@pytest.fixture
def campaign(call):
    """Return a function that breaks the named invariants, and runs a campaign."""

    def run(*broken):
        tests = {"first": BROKEN.format(2), "second": BROKEN.format(3)}
        rules = (
            f"def {name}(cores):\n    return {name not in broken or test}\n" for name, test in tests.items()
        )
        Path("rules.py").write_text("\n".join(rules))
        forget()
        Path("c.yaml").write_text(CAMPAIGN)
        return call("run", "c.yaml", "--jobs", "1", "--no-shrink")

    return run


def forget():
    """Make this process load the invariants again."""
    here = str(Path.cwd())
    for name, module in list(sys.modules.items()):
        if str(vars(module).get("__file__")).startswith(here):
            del sys.modules[name]


def listed(call):
    return {one["title"].split()[1]: one for one in json.loads(call("known", "--json").out)}


def states():
    return [one.state for one in read_state(Path("store/c/latest").resolve()).known]


def test_an_accepted_failure_fails_only_a_plain_run_and_hides_no_other(call, campaign):
    assert campaign("first").code == 1
    first = listed(call)["first"]
    assert (first["state"], first["needs"], first["failed_runs"]) == ("open", None, 1)

    done = call("known", "accept", first["id"][:5], "--because", "DB-1")
    assert (done.code, Path("splitbrain-known", f"{first['id']}.yaml").is_file()) == (0, True)
    assert [listed(call)["first"][name] for name in ("state", "needs")] == ["accepted", [[]]]
    refused(call("known", "--drop", first["id"]), "accepted")

    done = campaign("first")
    assert (done.code, states()) == (0, ["accepted"])
    assert mentions(done.out, "accepted:", first["id"], "DB-1")
    assert "<failure" not in (done.directory / "junit.xml").read_text()

    [run] = (done.directory / "runs").iterdir()
    replayed = call("replay", str(run))
    assert replayed.code == 1
    assert mentions(replayed.out, first["id"], "DB-1")
    fields = {"nodes": 3, "time_limit": 0.6, "invariants": ["rules.py:first"]}
    outcome = splitbrain.run("raft", **fields)
    outcome.assert_valid()
    assert (outcome.verdict, [one.id for one in outcome.failures]) == ("invalid", [first["id"]])

    done = campaign("first", "second")
    assert (done.code, states()) == (1, ["new", "accepted"])
    assert mentions(done.out, "new failure", listed(call)["second"]["id"])


def test_a_fixed_failure_returns_as_a_regression_even_without_the_store(call, campaign):
    campaign("first")
    first = listed(call)["first"]["id"]
    assert call("known", "verify", first).code == 1

    assert (campaign("second").code, states()) == (1, ["new", "gone"])
    done = call("known", "verify", first)
    assert done.code == 0
    assert mentions(done.out, "another failure", listed(call)["second"]["id"])
    assert listed(call)["first"]["state"] == "fixed"

    Path("store").rename("elsewhere")
    assert (campaign().code, states()) == (0, ["gone"])
    done = campaign("first")
    assert (done.code, states()) == (1, ["returned"])
    assert mentions(done.out, "regression", first)


def test_a_record_of_an_earlier_release_learns_its_invariant_from_its_reproducer(call, campaign):
    run = next((campaign("first").directory / "runs").iterdir())
    Path("store/known").rename("today")
    earlier = Path("store/known/raft/invariants-invariant-violated")
    earlier.mkdir(parents=True)
    known = {"format": 1, "sign": "invariants:invariant-violated", "found": "20261122T174500Z"}
    (earlier / "known.json").write_bytes(msgspec.json.encode(known))
    (run / "run.yaml").copy_into(earlier)
    earlier.copy(earlier.with_suffix(".2"))

    assert (campaign("first").code, states()) == (1, ["again"])
    assert [(name, one["first_seen"]["at"]) for name, one in listed(call).items()] == [
        ("first", known["found"])
    ]


def test_a_run_of_an_artifact_gets_its_secrets_back(call, campaign, monkeypatch):
    [run] = (campaign("first").directory / "runs").iterdir()
    file = run / "run.yaml"
    file.write_text(file.read_text().replace("rules.py:first", "REDACTED(DB_TOKEN)"))
    Path("store/known").rename("today")
    refused(call("known", "accept", str(run), "--because", "DB-1"), "DB_TOKEN")
    monkeypatch.setenv("DB_TOKEN", "rules.py:first")
    assert call("known", "accept", str(run), "--because", "DB-1").code == 0


def test_what_names_no_failure_is_refused(call):
    assert call("known").out == "no known failures\n"
    assert json.loads(call("known", "--json").out) == []
    refused(call("known", "accept", "abcdef0", "--because", "x"), "no known failure")
    refused(call("known", "accept", "abcdef0", "--because", " "), "--because")
    refused(call("known", "accept", "abcdef0", "--because", "REASON"), "--because")
    refused(call("known", "verify", "abcdef0"), "no known failure")


def test_a_regression_behind_another_failure_is_recorded(call, campaign):
    campaign("second")
    second = listed(call)["second"]["id"]
    campaign()
    assert call("known", "verify", second).code == 0
    file = Path(f"splitbrain-known/{second}.yaml")
    file.write_text(re.sub(r"\d{8}T\d{6}Z", "20200102T000000Z", file.read_text()))
    [stored] = Path("store/known").glob("*/*/known.json")
    stored.write_text(re.sub(r"\d{8}T\d{6}Z", "20200101T000000Z", stored.read_text()))
    assert not listed(call)["second"]["returned"]

    done = campaign("first", "second")
    assert states() == ["new", "returned"]
    assert listed(call)["second"]["returned"]
    assert "regression" in call("known").out
    run = next((done.directory / "runs").iterdir())
    call("report", str(run))
    assert f"known/{listed(call)['first']['id']}.html" in (run / "report.html").read_text()
