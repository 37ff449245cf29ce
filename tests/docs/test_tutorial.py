"""docs/tutorial.md. ``make test`` follows it up to the fix, with shorter campaigns."""

from __future__ import annotations

from pathlib import Path

import pytest

from harness.cli.init_templates import CLIENT
from tests.command_line import Call
from tests.docs import pages
from tests.golden import screen_lines, without_progress

PAGE = "tutorial.md"
VARYING = pages.REAL_RUNS | {
    r"(?m)^before using the GitHub workflow.*\n": "",  # depends on how Splitbrain was installed
    r"\b[0-9a-f]{10}\b": "COMMIT",
    r"(?m)^(Failed: do not merge\.).*": r"\1",  # several checkers can notice the lost write
}


def test_the_bug_and_its_fix(tmp_path: Path, call: Call) -> None:
    # One seed may miss the bug: if the killed backup restarts slowly, it may serve no stale read in that run.
    # In a store of its own, the second campaign does not replay the failure of the first.
    flags = ("--seeds 1 --store fixed", "--seeds 2 --no-shrink")
    until = "4. Make a harmful change"
    assert pages.follow(PAGE, tmp_path, call, campaign_flags=flags, varying=VARYING, until=until) == 4


@pytest.mark.nightly
@pytest.mark.needs("git")
def test_the_page(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    project = tmp_path / "project"
    project.mkdir()
    (tmp_path / "gitconfig").write_text("[user]\nname = a\nemail = a@example.org\n")
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", str(tmp_path / "gitconfig"))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("SPLITBRAIN_STORE", "store")
    assert pages.follow(PAGE, project, varying=VARYING) == 11


def test_the_client_file_is_shown_as_init_writes_it() -> None:
    assert f"```python\n{CLIENT}```" in pages.text(PAGE)


@pytest.mark.nightly
def test_the_failure_is_short(call: Call) -> None:
    call("init", "--example")
    called = call("run", "splitbrain/campaign.yaml")
    assert called.code == 1
    assert screen_lines(called.out) <= 16, called.out
    assert len(without_progress(called.out).split()) <= 165, called.out
