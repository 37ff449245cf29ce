"""Checks the messages that a node keeps for later use, in whatever containers it keeps them."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from nodes.bft.invariants.observed import Observed, name_of
from nodes.bft.messages import Certificate, Statement
from nodes.design_choices import departs, unchecked
from nodes.kernel import Message

BUFFERS = ("backlog", "early", "sync", "proposals", "proofs")
PAGES_MAX = 4
"""a node keeps no decisions from more than this many pages ahead"""


def _held(core: Any, *names: str) -> Iterator[Any]:
    """Yield the messages in these attributes of the core."""
    parts: list[Any] = []
    for name in names:
        if not hasattr(core, name):
            unchecked(f"the rules about kept messages could not read `{name}`")
            continue
        part = getattr(core, name)
        fields: Any = getattr(part, "__slots__", None) or getattr(part, "__dict__", ())
        parts += part, *(getattr(part, field, None) for field in fields)
    while parts:
        part = parts.pop()
        if isinstance(part, Message):
            yield part
        elif isinstance(part, dict):
            parts += part.values()
        elif isinstance(part, (list, tuple)):
            parts += part


def check_discarded(core: Any, forged: Any) -> None:
    """A forged message would do its harm only once the node gets to use it."""
    assert not any(m is forged for m in _held(core, *BUFFERS)), (
        f"the node kept a forged message of type {type(forged).__name__}"
    )


def check_relevance(seen: Observed) -> None:
    """Nothing is left of earlier heights, and no peer can fill the node's memory, or the place of a true message."""
    core = seen.core
    for round_, proposal in core.proposals.items():
        said = proposal.statement
        if (said.height, said.round, said.by) != (core.height, round_, seen.proposer(core.height, round_)):
            departs(
                f"the node held the {name_of(said)} by {said.by} for round {round_} of height {core.height}"
            )
    named = {proposal.statement.value for proposal in core.proposals.values()}
    for m in _held(core, "tally", "proofs", "valid"):
        if isinstance(m, (Statement, Certificate)):
            named.add(m.value)
            if m.height != core.height or m.round > core.round + 1:
                departs(f"the node counted a {name_of(m)} in round {core.round} of height {core.height}")
    if not named and (core.values or core.speakers):
        departs("the node kept values or speakers of an earlier height")
    for m in _held(core, "early"):
        is_near = abs(m.height - core.height) <= PAGES_MAX * core.config.page_heights
        if not is_near or len(m.signatures) < seen.quorum:
            departs(
                f"at height {core.height}, the node kept a distant or incomplete certificate ({name_of(m)})"
            )
