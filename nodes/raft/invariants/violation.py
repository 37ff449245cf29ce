"""The error by which an invariant reports that it does not hold."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager


class ViolationError(AssertionError):
    """A failure of the invariant ``name``."""

    def __init__(self, name: str, why: str) -> None:
        super().__init__(f"{name}: {why}")
        self.name, self.why = name, why


@contextmanager
def supposing(what: str) -> Iterator[None]:
    """Say in a violation that it happened in a trial, and not in the run itself."""
    try:
        yield
    except AssertionError as e:  # the core has assertions too
        name, why = (
            (e.name, e.why) if isinstance(e, ViolationError) else ("TrialPassed", f"it would raise {e!r}")
        )
        raise ViolationError(name, f"if {what}, {why}").with_traceback(e.__traceback__) from None
