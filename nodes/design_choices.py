"""Tells the choices of a built-in protocol's design from the requirements of the protocol itself.

A rule about a requirement raises AssertionError. A rule about a choice calls ``departs``, which fails only
Splitbrain's own cores. For a user's subclass it warns and returns, so that the requirements are still checked.
"""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar
from typing import NamedTuple

REQUIREMENT = " (a requirement of the protocol)"
CHOICE = " (a requirement of this implementation)"
"""how the messages of the two kinds of rules end"""
DEPARTED, UNCHECKED = "design-choice", "unchecked-rule"
"""the kinds of warnings"""


class Policy(NamedTuple):
    """How the step that is being checked is judged."""

    is_strict: bool
    warn: Callable[[str, str], None]
    """gets the kind of a warning and its message"""


policy: ContextVar[Policy | None] = ContextVar("policy", default=None)
"""The simulator sets it. Without one, nobody would see a warning, so every rule fails."""


def labelled(why: str) -> str:
    """Return a broken rule's message with its kind. Only ``departs`` and ``unchecked`` add that themselves."""
    return why if CHOICE in why else why + REQUIREMENT


def departs(why: str, error: Callable[[str], AssertionError] = AssertionError) -> None:
    """Report that a node does not follow a choice of this design."""
    __tracebackhide__ = True
    present = policy.get()
    if present is None or present.is_strict:
        raise error(why + CHOICE)
    present.warn(DEPARTED, str(error(why)))


def unchecked(why: str) -> None:
    """Warn that a rule could not be applied, as when a private field that it reads was renamed."""
    __tracebackhide__ = True
    present = policy.get()
    if present is None:
        raise AssertionError(why + CHOICE)
    present.warn(UNCHECKED, why)
