"""The error by which an invariant reports that it does not hold."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from nodes import design_choices


class ViolationError(AssertionError):
    """A failure of the invariant ``name``."""

    def __init__(self, name: str, why: str) -> None:
        super().__init__(f"{name}: {why}")
        self.name, self.why = name, why


def departs(name: str, why: str) -> None:
    """Report that a node does not follow a choice of this design. A user's subclass gets only a warning."""
    __tracebackhide__ = True
    design_choices.departs(why, partial(ViolationError, name))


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
