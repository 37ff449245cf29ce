"""Gives a copy of a project's files a ``.git``, because builds and programs ask git for their version."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

from harness.planning.cache_access import PRIVATE
from harness.planning.versions import OF_A_BUILD, git

NEW_HISTORY = "new"
"""A copy gets a first commit of its own for this, where the project's commits are not at hand."""
WITHOUT_HOOKS = ("-c", f"core.hooksPath={os.devnull}")
INDEX_AHEAD_S = 2
"""Git rereads each file that is not older than the index, and compares whole seconds."""


def tags_of(repository: Path) -> str:
    """Return the repository's tags, as commands that create them."""
    return git(repository, "for-each-ref", "--format=create %(refname) %(objectname)", "refs/tags")


def check_out(copy: Path, original: Path, commit: str) -> None:
    """Make a directory a repository at a commit of the ``original``, whose objects it borrows. No file changes.

    It gets the tags, but not the configuration, which may hold credentials. Raises UsageError, OSError.
    """
    shared = original / git(original, "rev-parse", "--git-common-dir")
    _initialize(copy, f"--object-format={git(original, 'rev-parse', '--show-object-format')}")
    (copy / ".git/objects/info/alternates").write_bytes(os.fsencode(shared / "objects"))
    if (shared / "shallow").is_file():
        shutil.copy(shared / "shallow", copy / ".git")
    commands = ["option no-deref", f"update HEAD {commit}", *tags_of(original).splitlines(), ""]
    git(copy, *WITHOUT_HOOKS, "update-ref", "--stdin", stdin="\n".join(commands))
    git(copy, *WITHOUT_HOOKS, "read-tree", "HEAD")


def add_for_build(copy: Path, original: Path, commit: str) -> None:
    """Give a copy the repository in which it is built. Its differences from the ``commit`` are staged.

    ``git status`` then reads no file, which would look like a use of that file by the build.
    """
    if commit == NEW_HISTORY:
        _initialize(copy)
    else:
        check_out(copy, original, commit)
    (copy / ".git" / OF_A_BUILD).touch()
    git(copy, "config", "core.trustctime", "false")
    git(copy, *WITHOUT_HOOKS, "-c", "core.safecrlf=false", "add", "--all")
    if commit == NEW_HISTORY:
        author = ("-c", "user.name=Splitbrain", "-c", "user.email=splitbrain@localhost")
        git(copy, *WITHOUT_HOOKS, *author, "commit", "--allow-empty", "--no-gpg-sign", "--message=Copy")
    index = copy / ".git/index"
    ahead = index.stat().st_mtime + INDEX_AHEAD_S
    os.utime(index, (ahead, ahead))


def _initialize(copy: Path, *flags: str) -> None:
    (copy / ".git").mkdir(PRIVATE)  # Its objects may have the content of files that others cannot read.
    git(copy, "init", "--quiet", "--template=", *flags)
