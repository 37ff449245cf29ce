"""A changed requirement affects a protocol."""

from __future__ import annotations

import pytest

from harness.gating.versions.change import Change
from harness.planning import versions
from tests.harness.gating.projects import git

pytestmark = pytest.mark.needs("git")

PYPROJECT = '[project]\nversion = "1"\ndependencies = ["a==1"]\n[tool.poetry.group.x.dependencies]\nb = "1"\n'
SCRIPT = '# /// script\n# dependencies = ["a==1"]\n# ///\n# a comment\n'


@pytest.mark.parametrize(
    ("name", "before", "after", "counts"),
    [
        ("requirements-prod.txt", "a==1", "a==2", True),
        ("requirements.txt", "a==1", None, True),
        ("uv.lock", "a", "b", True),
        ("setup.py", "setup(a)", "setup(b)", True),
        ("pyproject.toml", PYPROJECT, PYPROJECT.replace("a==1", "a==2"), True),
        ("pyproject.toml", PYPROJECT, PYPROJECT.replace('b = "1"', 'b = "2"'), True),
        ("pyproject.toml", PYPROJECT, PYPROJECT.replace('version = "1"', 'version = "2"'), False),
        ("protocol.py", SCRIPT, SCRIPT.replace("a==1", "a==2"), True),
        ("protocol.py", SCRIPT, SCRIPT.replace("comment", "remark"), False),
        ("notes.txt", "a", "b", False),
    ],
)
def test_only_requirements_count(tmp_path, tmp_path_factory, monkeypatch, name, before, after, counts):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path_factory.mktemp("cache")))
    root = tmp_path.resolve()
    (root / "protocol.py").touch()
    (root / name).write_text(before)
    git(root, "init", "--quiet")
    git(root, "add", "--all")
    git(root, "commit", "--quiet", "--message=base")
    if after is None:
        (root / name).unlink()
    else:
        (root / name).write_text(after)
    change = Change(root, versions.tree_of(root, "HEAD"))
    found = change.edits(change.files_of(root / "protocol.py"))
    assert bool(found) == counts
    assert [edit.file for edit in found if edit.is_requirement] == [str(root / name)] * counts
