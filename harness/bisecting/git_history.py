"""Reads the commits to search from git."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

from harness.bisecting.history import History
from harness.errors import UsageError
from harness.planning.versions import commit_of, git


def read_history(repository: Path, good: str, bad: str | None, last_seen: str | None) -> History:
    """Return the commits between two refs. Raises UsageError.

    Without ``bad``, they end where the failure was last seen. If that commit is gone or not newer, they end at HEAD.
    """
    if bad is None and last_seen:
        with suppress(UsageError):
            return read_history(repository, good, last_seen, None)
    bad = bad or "HEAD"
    good_commit, bad_commit = commit_of(repository, good), commit_of(repository, bad)
    lines = git(
        repository, "rev-list", "--topo-order", "--reverse", "--parents", bad_commit, f"^{good_commit}"
    )
    parents = {commit: named for commit, *named in map(str.split, lines.splitlines())}
    if not parents:
        raise UsageError(f"bisect: {bad} has no commit that {good} lacks; --good must be the older one")
    if not all(parents.values()) and git(repository, "rev-parse", "--is-shallow-repository") == "true":
        raise UsageError(
            f"bisect: this shallow clone lacks commits between {good} and {bad}; run `git fetch --unshallow`"
        )
    return History(parents, good_commit, bad_commit)


def read_subjects(repository: Path, history: History) -> dict[str, str]:
    """Return the subject of each commit of a history."""
    listing = ("rev-list", "--no-commit-header", "--format=%H %s")
    between = git(repository, *listing, "--boundary", history.bad, f"^{history.good}")
    good = git(repository, *listing, "--max-count=1", history.good)
    return dict(line.partition(" ")[::2] for line in f"{between}\n{good}".split("\n"))
