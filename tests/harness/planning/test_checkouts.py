"""Working trees that lack some of their commit's files."""

from __future__ import annotations

from pathlib import Path

import pytest

from harness.errors import UsageError
from harness.planning import versions
from harness.planning.versions import git
from tests.harness.planning.commits import commit
from tests.harness.report.exports import write

pytestmark = pytest.mark.needs("git")


def submodule(root: Path, *words: str) -> None:
    git(root, "-c", "protocol.file.allow=always", "submodule", "-q", *words)


@pytest.fixture
def root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A repository with the submodule ``lib``."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    write(tmp_path, {"lib/lib.h": "1", "app/src/main.c": "1", "app/other/main.c": "1"})
    for name in ("lib", "app"):
        git(tmp_path / name, "init", "-q")
        commit(tmp_path / name)
    submodule(tmp_path / "app", "add", "../lib", "lib")
    commit(tmp_path / "app")
    return tmp_path / "app"


def test_an_export_gains_a_submodule_that_is_checked_out_later(root: Path) -> None:
    submodule(root, "deinit", "-f", "lib")
    assert not (versions.tree_of(root, "HEAD") / "lib/lib.h").exists()
    submodule(root, "update", "--init")
    assert (versions.tree_of(root, "HEAD") / "lib/lib.h").exists()


def test_a_moved_submodule_must_be_checked_out(root: Path) -> None:
    base = versions.commit_of(root, "HEAD")
    write(root, {"lib/lib.h": "2"})
    commit(root / "lib")
    head = commit(root)
    versions.require_submodules(root, base)
    git(root / "lib", "checkout", "-q", "HEAD~")
    with pytest.raises(UsageError, match=r"lib.*update --init"):
        versions.require_submodules(root, base)
    submodule(root, "deinit", "-f", "lib")
    with pytest.raises(UsageError, match=r"lib.*update --init"):
        versions.require_submodules(root, base)
    versions.require_submodules(root, head)


def test_a_sparse_checkout_lacks_files_that_were_not_deleted(root: Path) -> None:
    assert versions.absent_files(root) == set()
    git(root, "sparse-checkout", "set", "--sparse-index", "src")
    (root / "src/main.c").unlink()
    assert versions.absent_files(root) == {root / "other/main.c"}
