"""A copy in the cache is readable for exactly those who can read the project."""

import os
import subprocess
import tempfile
from pathlib import Path

import pytest

from harness.gating.versions.builds import Builder, files_below
from harness.planning import cache, versions
from tests.harness.gating.projects import git

NOBODY = 65534
pytestmark = pytest.mark.needs("git", "root")


@pytest.fixture
def project(monkeypatch):
    """Make a repository and a cache in a directory that everyone can reach."""
    with tempfile.TemporaryDirectory(dir="/tmp") as top:
        Path(top).chmod(0o755)
        root = Path(top, "home/project")
        (root / "closed").mkdir(parents=True)
        for name in ("main.c", "closed/key", ".env"):
            (root / name).write_text(name)
        git(root, "init", "--quiet")
        git(root, "add", ".")
        git(root, "commit", "--quiet", "-m", "first")
        (root / "closed").chmod(0o700)
        (root / ".env").chmod(0o600)
        monkeypatch.setenv("XDG_CACHE_HOME", f"{top}/cache")
        with monkeypatch.context() as inside:
            inside.chdir(root)
            yield root


def can_read(path):
    done = subprocess.run(
        ["cat", path], user=NOBODY, group=NOBODY, extra_groups=[], capture_output=True, check=False
    )
    return done.returncode == 0


def copies(project):
    sources = {name: file for name, file in files_below(project).items() if not name.startswith(".git/")}
    return Builder(project, "echo log", str).build("new", sources).directory, versions.tree_of(
        project, "HEAD"
    )


@pytest.mark.parametrize(
    ("where", "user", "group", "mode", "is_readable"),
    [
        (".", 0, 0, 0o755, True),
        (".", 0, 0, 0o700, False),
        ("..", 0, 0, 0o700, False),
        (".", 0, NOBODY, 0o750, True),
        ("..", NOBODY, 0, 0o700, True),
        ("..", 1234, 1234, 0o750, False),
    ],
)
def test_another_user_reads_in_a_copy_what_they_read_in_the_project(
    project, where, user, group, mode, is_readable
):
    os.chown(project / where, user, group)
    (project / where).chmod(mode)
    build, export = copies(project)
    for tree in (project, build, export):
        assert can_read(tree / "main.c") == is_readable
        assert not can_read(tree / "closed/key")
        assert not can_read(tree / ".env")
    assert not can_read(build.with_suffix(".log"))
    assert build.stat().st_mode & 0o005 == 0o005  # a container may mount it, and run as any user


def test_the_copies_of_an_earlier_release_are_closed(project):
    old = cache.cache_directory() / "copies/old/.env"
    old.parent.mkdir(parents=True)
    old.touch()
    assert can_read(old)
    copies(project)
    assert not can_read(old)


def test_the_copies_of_an_ordinary_user_are_private(project, monkeypatch):
    monkeypatch.setattr(os, "geteuid", lambda: 1234)
    assert not any(can_read(tree / "main.c") for tree in copies(project))
