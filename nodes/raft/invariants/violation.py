"""The error by which an invariant reports that it does not hold."""

from __future__ import annotations


class ViolationError(AssertionError):
    """A failure of the invariant ``name``."""

    def __init__(self, name: str, why: str) -> None:
        super().__init__(f"{name}: {why}")
