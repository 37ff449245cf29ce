"""Keeps a run from passing if no node ran a version that it names."""

from __future__ import annotations

from collections.abc import Sequence

from checkers.result import Result

NAME = "versions"


def unused_versions(sources: Sequence[str]) -> list[Result]:
    """Return an unknown result for each of these directories or images, which made no difference to any node."""
    remedy = "the command must name one of its programs or files, and an image must differ (docs/upgrades.md)"
    return [Result("unknown", NAME, why=f"no node ran the version {source}: {remedy}") for source in sources]
