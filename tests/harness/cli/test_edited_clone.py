"""An installed Splitbrain refuses to test its own protocols in a clone that has other ones."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from harness.cli.init_templates import PROTOCOL
from harness.planning import clones
from harness.planning.plan import is_valid
from harness.planning.spec import RunSpec
from nodes.systems import SYSTEMS
from splitbrain_loader.names import ROOT
from tests.command_line import refused

CORE = "nodes/raft/core.py"
SHORT = ("--system=raft", "--time-limit=1", "--rate=20", "--seed=1")


@pytest.fixture
def clone(tmp_path, monkeypatch):
    """Make the working directory a subdirectory of a clone that equals the running Splitbrain."""
    root = tmp_path / "clone"
    for package in clones.PACKAGES:
        shutil.copytree(ROOT / package, root / package, ignore=shutil.ignore_patterns("__pycache__"))
    shutil.copy(ROOT / "pyproject.toml", root)
    (root / "work").mkdir()
    monkeypatch.chdir(root / "work")
    return root


def edit(clone):
    with (clone / CORE).open("a") as file:
        file.write("EDITED = 1\n")


@pytest.mark.parametrize(
    "command",
    [
        ("test", *SHORT),
        ("run", "quick"),
        ("hunt", "--system=gossip", "--runs=1"),
        ("bugs",),
        ("cluster", "up", "--system=raft", "--env=process"),
    ],
    ids=lambda command: command[0],
)
def test_every_command_refuses_and_names_the_file(call, clone, command):
    edit(clone)
    refused(call(*command), CORE, "make setup")


def test_a_stored_run_is_not_replayed_on_other_code(call, clone, monkeypatch):
    monkeypatch.chdir(clone.parent)
    assert call("test", *SHORT).code == 0
    run = next(Path("store").rglob("run.yaml")).parent.resolve()
    edit(clone)
    monkeypatch.chdir(clone)
    refused(call("replay", str(run)), CORE)


def test_only_what_runs_the_built_in_protocols_is_refused(clone):
    edit(clone)
    Path("own.py").write_text(PROTOCOL)
    Path("derived.py").write_text("from nodes.raft.system import SYSTEM\n")
    accepted = [name for name in (*SYSTEMS, "own.py", "derived.py") if is_valid(RunSpec(system=name))]
    assert accepted == ["own.py"]


@pytest.mark.parametrize(
    ("change", "is_accepted"),
    [
        (lambda root: (root / "nodes/README.md").write_text("Other prose."), True),
        (lambda root: (root / "fleet/notes.py").unlink(), False),
        (lambda root: (root / "nodes/raft/new.py").write_text(""), False),
        (lambda root: (edit(root), (root / "pyproject.toml").write_text("[project]\nname = 'mine'")), True),
    ],
    ids=["prose", "deleted", "added", "another project"],
)
def test_only_other_code_in_a_clone_counts(clone, change, is_accepted):
    change(clone)
    assert is_valid(RunSpec(system="raft")) == is_accepted
