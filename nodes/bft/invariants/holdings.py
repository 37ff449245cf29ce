"""Checks that a node keeps no forged message for later use, in whatever container."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from nodes.design_choices import unchecked
from nodes.kernel import Message

BUFFERS = ("backlog", "early", "sync", "proposals", "proofs")


def _held(core: Any) -> Iterator[Any]:
    """Yield the messages in the core's buffers."""
    parts: list[Any] = []
    for name in BUFFERS:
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
    assert not any(m is forged for m in _held(core)), (
        f"the node kept a forged message of type {type(forged).__name__}"
    )
