"""Errors raised when a node of a real cluster fails to start."""

from __future__ import annotations

from harness.errors import UsageError


class StartError(UsageError):
    """A node could not be launched or did not initialise correctly. The message is a single line."""


class OutOfReachError(StartError):
    """A node could not be started because its host is unreachable. This does not count as a failure of the node."""
