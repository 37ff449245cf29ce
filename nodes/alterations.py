"""Describes how a Byzantine node's message differs from the one that its honest core meant to send."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import msgspec

from nodes.kernel import Effect, Reply, Send, Trace

ALTERED = "altered"
"""the kind of the trace event"""
VALUE_MAX = 200
"""a value whose JSON is longer is recorded as the beginning of that text"""


def alteration(true: Send | Reply, instead: Sequence[Effect]) -> dict[str, Any] | None:
    """Describe the message that replaces ``true``; None if that was withheld, delayed or sent as it is.

    The result has the receiver ``to`` and the ``type``. If these are as they should be, it has the first ``field``
    that differs, with its ``true`` and its ``false`` value. Otherwise ``instead_of`` has the true receiver and type.
    """
    false = next((effect for effect in instead if isinstance(effect, Send | Reply)), None)
    if false is None or true in instead:
        return None
    if _address(false) != _address(true):
        return {**_address(false), "instead_of": _address(true)}
    for field, true_value, false_value in _differences("", _content(true), _content(false)):
        return {**_address(false), "field": field, "true": _short(true_value), "false": _short(false_value)}
    return None


def traced(data: dict[str, Any]) -> list[Effect]:
    return [Trace(ALTERED, data)]


def _content(word: Send | Reply) -> Any:
    return word.message if isinstance(word, Send) else word.body


def _address(word: Send | Reply) -> dict[str, str]:
    content = _content(word)
    if isinstance(content, dict):
        name = content.get("type", "message")
    else:
        name = getattr(getattr(content, "__struct_config__", None), "tag", None) or type(content).__name__
    return {"to": word.to if isinstance(word, Send) else word.client, "type": str(name)}


def _differences(path: str, true: Any, false: Any) -> Iterator[tuple[str, Any, Any]]:
    if isinstance(true, msgspec.Struct) and type(true) is type(false):
        true, false = msgspec.structs.asdict(true), msgspec.structs.asdict(false)
    if isinstance(true, Mapping) and isinstance(false, Mapping) and true.keys() == false.keys():
        for name in true:
            yield from _differences(f"{path}.{name}" if path else str(name), true[name], false[name])
    elif isinstance(true, list | tuple) and isinstance(false, list | tuple) and len(true) == len(false):
        for place, pair in enumerate(zip(true, false, strict=True)):
            yield from _differences(f"{path}[{place}]", *pair)
    elif true != false:
        yield path, true, false


def _short(value: Any) -> Any:
    try:
        text = msgspec.json.encode(value, enc_hook=repr).decode()
        return msgspec.json.decode(text) if len(text) <= VALUE_MAX else f"{text[:VALUE_MAX]}\u2026"
    except (TypeError, ValueError, OverflowError, RecursionError):
        return ascii(value)[:VALUE_MAX]
