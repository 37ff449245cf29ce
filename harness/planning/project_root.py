"""Finds the root of the user's project, which is the directory of its ``splitbrain.toml``, and works in it."""

from __future__ import annotations

import os
import stat
from collections.abc import Iterator
from contextlib import chdir, contextmanager
from contextvars import ContextVar
from pathlib import Path

PROJECT_FILE = "splitbrain.toml"

_user_directory: ContextVar[Path | None] = ContextVar("user_directory", default=None)


def find_root() -> Path | None:
    """Return the nearest directory from the working directory upwards that has a project's file.

    The search ends at the root of the repository. Outside a repository it leaves out the directories above in which
    anybody can create files, because the file names programs to run.
    """
    here = Path.cwd()
    directories = [here, *here.parents]
    repository = repository_around(here)
    if repository is None:
        directories = [one for one in directories if one == here or not one.stat().st_mode & stat.S_IWOTH]
    else:
        directories = [one for one in directories if one.is_relative_to(repository)]
    return next((one for one in directories if os.path.lexists(one / PROJECT_FILE)), None)


def repository_around(directory: Path) -> Path | None:
    """Return the root of the git repository that contains an absolute path. This does not run git."""
    return next((one for one in (directory, *directory.parents) if os.path.lexists(one / ".git")), None)


@contextmanager
def working_in(root: Path) -> Iterator[None]:
    """Make ``root`` the working directory, from which the nodes' commands and the project's paths start."""
    with _user_directory.set(user_directory()), chdir(root):
        yield


def user_directory() -> Path:
    """Return the directory in which the command was given. Paths that are printed must work there."""
    return _user_directory.get() or Path.cwd()
