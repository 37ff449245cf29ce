"""A project in git for tests of the gate."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from pathlib import Path
from unittest.mock import Mock

import pytest

from harness.cli.init_templates import PROTOCOL
from harness.gating.answers import Answer, Finding, SourceRange
from harness.gating.simulated.costs import performance
from harness.gating.simulated.coverage import timing_changes
from harness.gating.simulated.failures import correctness
from harness.gating.simulated.upgrades import deployment
from harness.hunting.scheduling.scheduler import Bounds
from harness.planning import requirements
from splitbrain_loader.names import ROOT

CORRECT = PROTOCOL.replace("sync=False", "sync=True")
REFACTORED = CORRECT.replace("self.writes += 1", "self.writes = self.writes + 1")
REWRITTEN = CORRECT.replace("sync=True", "sync=self.writes < 100_000")
"""behaves the same in every run, because none writes that much"""


def git(directory, *arguments):
    identity = ("-c", "user.name=test", "-c", "user.email=test@example.invalid", "-c", "commit.gpgsign=false")
    command = ["git", "-C", str(directory), *identity, *arguments]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout.strip()


def copy_requirements(base):
    """Give a base that has only some of our packages the working tree's requirements, which are then no change."""
    for name in git(ROOT, "ls-files").splitlines():
        if requirements.is_list(ROOT / name):
            (base / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, base / name)


class Project:
    def __init__(self, root, call):
        self.root, self._call = root, call
        git(root, "init", "--quiet", "--initial-branch=main")

    def commit(self, source, **others):
        self.edit(source)
        for name, text in others.items():
            (self.root / name).write_text(text)
        git(self.root, "add", "--all")
        git(self.root, "commit", "--quiet", "--allow-empty", "--message=change")

    def edit(self, source):
        (self.root / "protocol.py").write_text(source)

    def gate(self, *flags, base="main"):
        return self._call(
            "gate", "--base", base, "--system=protocol.py", "--jobs=1", "--seed=1", "--min-runs=1", *flags
        )

    def result(self, name):
        return (self.root / "store/gate/latest" / name).read_text()

    def findings(self):
        sections = json.loads(self.result("gate.json"))["sections"]
        return [finding for section in sections for finding in section["answer"]["findings"]]


@pytest.fixture
def project(tmp_path, tmp_path_factory, call, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path_factory.mktemp("cache")))
    monkeypatch.setenv("PYTHONDONTWRITEBYTECODE", "")
    monkeypatch.setattr(sys, "dont_write_bytecode", False)
    monkeypatch.setattr(sys, "path", [*sys.path])
    monkeypatch.delenv("GITHUB_ACTIONS", raising=False)
    found = Project(tmp_path, call)
    found.commit(CORRECT)
    return found


def end_hunts_after(monkeypatch, short_runs):
    def bounds(seconds, first):
        return Bounds(seconds, runs=0, first=first, short_runs=short_runs)

    monkeypatch.setattr(correctness, "Bounds", bounds)


@pytest.fixture
def only_the_hunt(monkeypatch):
    """Skip the other questions, and end the hunt after a number of runs, however long they take."""
    for question in (deployment, performance):
        monkeypatch.setattr(question, "answer", lambda *_, **__: Answer(summary="Skipped."))
    end_hunts_after(monkeypatch, 70)
    monkeypatch.setattr(correctness, "RUNS_MIN", 10)
    monkeypatch.setattr(timing_changes, "PAIRS_PER_DIFFERENCE", 2)
    monkeypatch.setattr(correctness, "SHRINK_S", 1.0)
    monkeypatch.setattr(correctness, "EXPLAIN_S", 300.0)


@pytest.fixture
def slowdown(monkeypatch):
    """Make the gate find a slowdown of 40 %, with text that looks like markup, and nothing else."""
    text = "<script>x</script> @someone\n::error::x"

    def slower(*_, **__):
        places = [SourceRange(str(Path("protocol.py").resolve()), 1, 1)]
        return Answer(
            summary="Measured.", findings=[Finding(text=text, key="syncs", percent=40, places=places)]
        )

    monkeypatch.setattr(performance, "answer", slower)
    monkeypatch.setattr(deployment, "answer", lambda *_, **__: Answer(summary="Skipped."))
    hunter = Mock(scheduler=Mock(differing=0, runs=0), new_failure=None, hunted_s=0)
    monkeypatch.setattr(correctness, "hunt", lambda *_, **__: hunter)
    monkeypatch.setattr(correctness, "answer", lambda *_, **__: Answer(summary="Skipped."))
