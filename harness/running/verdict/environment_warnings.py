"""Passes on what an environment says that a run has not tested, such as the node of a host that was lost."""

from __future__ import annotations

from collections.abc import Sequence

from checkers.declarations import Topic
from checkers.result import Result

NAME = "environment"


def environment_warnings(warnings: Sequence[str]) -> list[Result]:
    """Return a result with these warnings, if there are any."""
    return [Result("valid", NAME, why="; ".join(warnings), topic=Topic.RUN)] if warnings else []
