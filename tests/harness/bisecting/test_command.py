"""``splitbrain bisect`` on real repositories."""

from pathlib import Path

import pytest

from harness.bisecting.commit_runs import CommitRuns
from harness.bisecting.git_history import read_history, read_subjects
from harness.errors import UsageError
from harness.failures.known import Known
from harness.storage.store import Store
from tests.command_line import refused
from tests.harness.bisecting.projects import PROTOCOL, commit, edit, failures, run_git, start_protocol
from tests.harness.cli.test_project_builds import CLIENT, SERVER, SETTINGS
from tests.text import mentions

pytestmark = pytest.mark.needs("git")

DURABLE = """        durable("sessions", lambda core: core.sessions),\n"""


def failure_of(call, *options, title=""):
    assert call("test", *options).code == 1
    [found] = [failure["id"] for failure in failures(call, "open") if title in failure["title"]]
    return found


def stored(failure):
    return Known.load(Store(Path("store"))).named(failure).bisection


@pytest.fixture
def history(call):
    """Return a failure, and commits by name. The invariant that shows it is younger than the bug."""
    start_protocol(call)
    edit(PROTOCOL, "sync=False", "sync=True")
    edit(PROTOCOL, DURABLE, "        # none\n")
    commits = {"good": commit("Sync")}
    edit(PROTOCOL, "class Member:", "class Member")
    commits["broken"] = commit("Break")
    edit(PROTOCOL, "class Member\n", "class Member:\n")
    commits["repaired"] = commit("Repair")
    run_git("switch", "--quiet", "--create", "side")
    edit(PROTOCOL, "sync=True)", "sync=False)")
    commits["culprit"] = commit("Save a sync \x1b[2J")
    run_git("switch", "--quiet", "main")
    run_git("merge", "--quiet", "--no-ff", "--message=Merge side", "side")
    edit(PROTOCOL, "        # none\n", DURABLE)
    commits["bad"] = commit("Add an invariant")
    return failure_of(call, "--nodes=2", "--time-limit=0.1", "--rate=100"), commits


def test_the_commit_of_the_bug_is_named_and_not_that_of_the_invariant(call, history):
    failure, commits = history
    called = call("bisect", failure, "--good", commits["good"])
    assert called.code == 0, called
    assert mentions(called.out, commits["culprit"][:8], "Save a sync", "parent", "Repair", "Merge side")
    assert "\x1b" not in called.out
    [suspect], [parent] = stored(failure).suspects, stored(failure).cleared
    assert (suspect.hash, parent.hash) == (commits["culprit"], commits["repaired"])
    assert suspect.counts.failed > 0 == parent.counts.failed
    assert not run_git("status", "--porcelain")


def test_no_commit_is_named_without_evidence(call, history, monkeypatch):
    failure, commits = history
    called = call("bisect", failure, "--good", commits["culprit"])
    assert (called.code, stored(failure).outcome) == (2, "older")
    called = call("bisect", failure, "--good", commits["good"], "--bad", commits["broken"])
    assert called.code == 254
    assert mentions(called.err, "bad commit", "SyntaxError")
    refused(call("bisect", failure, "--good", "HEAD"), "older")
    refused(call("bisect", "0000000", "--good", "HEAD~"), "0000000")

    def build(runs, commit, build=CommitRuns.build):
        if commit != commits["bad"]:
            raise KeyboardInterrupt
        build(runs, commit)

    monkeypatch.setattr(CommitRuns, "build", build)
    called = call("bisect", failure, "--good", commits["good"])
    assert (called.code, stored(failure).outcome, stored(failure).is_complete) == (130, "range", False)
    assert commits["culprit"] in [suspect.hash for suspect in stored(failure).suspects]
    assert mentions(called.out, "No commit", f"--bad {commits['bad'][:8]}")


@pytest.mark.usefixtures("call")
def test_the_search_ends_where_the_failure_was_last_seen_if_that_is_newer():
    run_git("init", "--quiet")
    first, second, third = map(commit, ("One", "Two", "Three"))
    here = Path.cwd()
    assert read_history(here, first, None, second).bad == second
    assert read_history(here, first, "HEAD", second).bad == third
    for useless in (first, "0" * 40, None):
        assert read_history(here, second, None, useless).bad == third
    subjects = read_subjects(here, read_history(here, first, None, None))
    assert subjects == {first: "One", second: "Two", third: "Three"}
    with pytest.raises(UsageError, match="older"):
        read_history(here, third, first, None)


@pytest.mark.nightly
def test_a_service_is_built_at_each_commit_and_another_bug_is_ignored(call):
    run_git("init", "--quiet")
    always_fails = "def balanced(stack, calls):\n    assert not calls\n\nalways = [balanced]\n"
    client = CLIENT.replace("n > 2", "n == 3") + always_fails
    files = {"src/api.py": SERVER, "ci/client.py": client, "splitbrain.toml": SETTINGS}
    answer = Path("src/answer.txt")
    for name, text in {
        **files,
        answer: "ANSWER = b'right'",
        ".gitignore": "answer.py\n__pycache__\n",
    }.items():
        Path(name).parent.mkdir(exist_ok=True)
        Path(name).write_text(text)
    good = commit("Begin")
    answer.unlink()
    broken = commit("Break the build")
    answer.write_text("ANSWER = b'right'")
    commit("Repair the build")
    answer.write_text("ANSWER = b'wrong'")
    culprit = commit("Change the answer")
    failure = failure_of(call, title="wrong answer")
    assert len(failures(call, "open")) == 2
    called = call("bisect", failure, "--good", good)
    assert called.code == 0, called
    assert mentions(called.out, f"{broken[:8]} is skipped")
    assert [suspect.hash for suspect in stored(failure).suspects] == [culprit]
