"""Errors raised when a node of a real cluster fails to start."""

from __future__ import annotations

from harness.errors import UsageError


class StartError(UsageError):
    """A node that could not be started, or did not behave like a node. ``str(e)`` is one line."""


class OutOfReachError(StartError):
    """A node could not be started because its host is unreachable. This does not count as a failure of the node."""
