"""Makes git commits."""

from __future__ import annotations

from pathlib import Path

from harness.planning.versions import commit_of, git


def commit(repository: Path) -> str:
    git(repository, "add", "--all")
    git(repository, "-c", "user.name=t", "-c", "user.email=t@example.org", "commit", "-qm", "Change")
    return commit_of(repository, "HEAD")
