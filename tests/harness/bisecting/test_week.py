"""A team's week with one bug that it cannot fix yet, and another that slips in."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest

from harness.failures.known import Known
from harness.storage.store import Store
from tests.harness.bisecting.projects import (
    CRASHES_ON_A_DUPLICATE,
    PROTOCOL,
    REPEATS_A_REPLY,
    commit,
    edit,
    failures,
    run_git,
    start_protocol,
)
from tests.text import mentions

PAYOUTS = Path(__file__).resolve().parents[4] / "shared" / "week" / "payouts"
SETTINGS = """
system = "splitbrain/client.py"
checks = "splitbrain/checks.py"
build = "npm ci --prefer-offline --no-audit"
recovery-s = 1
time-limit = 4
rate = 8

[option]
eventually_s = 8
settling_s = 1
"""

pytestmark = pytest.mark.needs("git")


def live_through_a_week(call, hunt, slip, old_bug, new_bug):
    """``hunt`` has the options of each night's hunt. ``slip`` edits the new bug in. The bugs are words of titles."""

    def succeeds(*arguments, code=0):
        called = call(*arguments)
        assert called.code == code, called.out + called.err
        return called

    succeeds("hunt", *hunt, code=1)
    [old] = failures(call, "open")
    assert old_bug in old["title"]
    succeeds("known", "accept", old["id"], "--because=PAY-17", "--minutes=2")
    monday = commit("Accept a failure")
    assert old["id"] in succeeds("hunt", *hunt).out

    for number in range(10):
        if number == 6:
            slip()
            culprit = commit("Tidy up")
        else:
            commit(f"Change {number}")
    found = succeeds("hunt", *hunt, code=1)
    [new] = failures(call, "open")
    assert new_bug in new["title"]
    assert mentions(found.out, f"new failure {new['id']}", "1 new")

    assert mentions(succeeds("bisect", new["id"], "--good", monday).out, culprit[:8], "Tidy up")
    bisection = Known.load(Store(Path("store"))).named(new["id"]).bisection
    assert [suspect.hash for suspect in bisection.suspects] == [culprit]

    run_git("revert", "--no-edit", culprit)
    fix = run_git("rev-parse", "HEAD")
    succeeds("known", "verify", new["id"])
    assert [failure["id"] for failure in failures(call, "fixed")] == [new["id"]]
    commit("Mark a failure as fixed")

    run_git("revert", "--no-edit", fix)
    shutil.rmtree("store")  # as on another machine
    returned = succeeds("hunt", *hunt, "--first", code=1)
    # On real clusters, a run that began beside the first may end before it.
    _header, *runs = map(json.loads, (returned.directory / "runs.jsonl").read_text().splitlines())
    [first_run] = [run for run in runs if run["folder"].startswith("known/01-")]
    assert new["id"] in [failure["id"] for failure in first_run["identities"]]
    assert [failure["returned"] for failure in failures(call, "fixed")] == [True]


@pytest.mark.nightly
def test_a_week_with_a_protocol(call, monkeypatch):
    monkeypatch.setattr("harness.hunting.scheduling.simulated_scheduler.RUNS_MIN", 5)
    start_protocol(call)
    live_through_a_week(
        call,
        ("--seed=1", "--runs=0", "--short-runs=6", "--jobs=1", "--no-shrink"),
        lambda: edit(PROTOCOL, REPEATS_A_REPLY, CRASHES_ON_A_DUPLICATE),
        old_bug="durable",
        new_bug="TypeError",
    )


@pytest.mark.nightly
@pytest.mark.external
@pytest.mark.needs("npm", "redis")
@pytest.mark.skipif(not PAYOUTS.is_dir(), reason="the service is not beside the repository")
def test_a_week_with_a_payout_service(call):
    """The bank is killed too, because the new bug needs a transfer that fails. It is slowed down, so that most kills
    come between a payment and its record.
    """
    omitted = shutil.ignore_patterns("*.patch", "splitbrain-accepted.txt")
    shutil.copytree(PAYOUTS, Path.cwd(), ignore=omitted, copy_function=shutil.copyfile, dirs_exist_ok=True)
    edit(
        "test/bank.js",
        "  response.end(",
        "  if (request.method === 'POST') setTimeout(() => response.end(), 300);\n  else response.end(",
    )
    Path("splitbrain.toml").write_text(SETTINGS)
    Path(".gitignore").write_text("node_modules\n__pycache__\n")
    subprocess.run(["npm", "install", "--package-lock-only", "--no-audit"], check=True)
    run_git("init", "--quiet")
    commit("Begin")
    live_through_a_week(
        call,
        ("--seed=1", "--runs=2", "--nemesis=kill:worker,kill:bank", "--no-shrink"),
        lambda: run_git("apply", str(PAYOUTS / "slipped-bug.patch")),
        old_bug="never_twice",
        new_bug="all_paid",
    )
