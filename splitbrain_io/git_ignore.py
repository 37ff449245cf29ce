"""Keeps keys and exports out of commits, without a change to the project's own files."""

from __future__ import annotations

import os
import re
import subprocess
from pathlib import Path

from splitbrain_io.console import say_error
from splitbrain_io.errors import one_line

NOT_IGNORED = 1
"""the exit status of ``git check-ignore`` for a path in a repository that no pattern matches"""


def keep_out_of_git(path: Path) -> None:
    """List a file or directory in ``info/exclude`` of its repository, if it has one that does not ignore it."""
    path = path.resolve()
    try:
        if _check_ignore(path) != NOT_IGNORED:
            return
    except OSError:  # git is not installed
        return
    prefix = os.fsdecode(_git(path, "rev-parse", "--show-prefix").stdout[:-1])
    exclude = path.parent / os.fsdecode(_git(path, "rev-parse", "--git-path", "info/exclude").stdout[:-1])
    escaped = re.sub(r"[\\*?\[ ]", r"\\\g<0>", prefix + path.name)
    pattern = os.fsencode("/" + re.sub(r"[\r\n]", "?", escaped))
    try:
        exclude.parent.mkdir(exist_ok=True)
        known = exclude.read_bytes() if exclude.exists() else b""
        if pattern not in known.splitlines():
            with exclude.open("ab") as file:
                file.write(b"\n" * (known[-1:] not in b"\n") + pattern + b"\n")
    except OSError as e:
        say_error(one_line(f"warning: git does not ignore {path}: cannot write {exclude}: {e.strerror}"))
        return
    if _check_ignore(path) == NOT_IGNORED:
        say_error(
            one_line(f"warning: git does not ignore {path}: it is tracked, or a .gitignore includes it")
        )


def _check_ignore(path: Path) -> int:
    return _git(path, "check-ignore", "--quiet", f"./{path.name}").returncode


def _git(beside: Path, *arguments: str) -> subprocess.CompletedProcess[bytes]:
    """Run git in a file's repository, even in a hook of another one."""
    variables = {
        name: value for name, value in os.environ.items() if name not in ("GIT_DIR", "GIT_WORK_TREE")
    }
    command = ["git", *arguments]
    return subprocess.run(command, cwd=beside.parent, env=variables, capture_output=True, check=False)
