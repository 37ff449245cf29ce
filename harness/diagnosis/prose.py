"""Format values, times and counts as plain text. HTML escaping is left to the templates."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Container, Mapping
from typing import Any

import msgspec

import checkers.requests
from checkers.history import Op
from checkers.result import Anomaly
from splitbrain_io import english

SECOND = 1_000_000_000
QUOTE_MAX, DEED_MAX = 400, 160
ITEMS_MAX, VALUE_MAX = 6, 80
"""how many items of a list or mapping ``plain`` shows, and how many characters"""
WORD_MAX = 24
CODE = re.compile(r"(?<![\w`])`([^`\s](?:[^`\n]{0,200}[^`\s])?)`(?!`)")
MICROSECONDS = re.compile(r"(?<=\d\.\d{3})\d{3}(?= s\b)")

# Re-exported so that reports and fault descriptions format counts, lists and durations alike.
count, listing, duration = english.count, english.listing, english.duration

_OUTCOMES = {
    "ok": "ok",
    "fail": "failed: did not take effect",
    "info": "unknown: may take effect at any later time",
}


def outcomes(counts: Mapping[str, int]) -> str:
    """Return the counts in words, as in ``1,002 (1,000 ok, 2 without a response)``."""
    named = (("ok", "ok"), ("fail", "failed"), ("info", "unknown"), ("open", "without a response"))
    parts = [f"{counts[kind]:,} {name}" for kind, name in named if counts[kind]]
    return f"{sum(counts.values()):,} ({', '.join(parts)})" if parts else "0"


def outcome(kind: str | None) -> str:
    """Return the completion's type in words. None means that no completion was recorded."""
    return "no response" if kind is None else _OUTCOMES.get(kind, kind)


def compact(value: Any) -> str:
    """Return the value as JSON on one line, or as Python's repr if JSON cannot express it."""
    try:
        return msgspec.json.encode(value).decode()
    except TypeError, ValueError:
        return repr(value)


def shorten(text: str, limit: int) -> str:
    """Truncate ``text`` to ``limit`` characters. If it was longer, append an ellipsis and its original length."""
    return text if len(text) <= limit else f"{_start_of(text, limit)}\u2026 ({len(text)} characters)"


def cut(text: str, limit: int) -> str:
    return text if len(text) <= limit else f"{_start_of(text, limit - 1)}\u2026"


def without_middle(text: str, limit: int) -> str:
    """Return the whole words at both ends of a longer text."""
    if len(text) <= limit:
        return text
    half = limit // 2
    start = re.sub(rf" \S{{,{WORD_MAX}}}$", "", text[: half + 1])[:half]
    end = re.sub(rf"^\S{{,{WORD_MAX}}} ", "", text[-half - 1 :])[-half:]
    return f"{start} \u2026 {end}"


def _start_of(text: str, length: int) -> str:
    """Return up to ``length`` characters of a longer text. A number is not cut, because it would read as another.

    Nor is a word, unless it is very long or most of the text.
    """
    start = text[:length]
    space = start.rfind(" ", max(length // 2, length - WORD_MAX))
    if space > 0 and start[-1].isalpha() and text[length].isalpha():
        return start[: space + 1]
    return (start.rstrip("0123456789") or start) if text[length].isdigit() else start


def deed(op: Op) -> str:
    """Describe an invocation briefly as a noun phrase, such as ``the write of 3 to key 1``."""
    if op.f == "cas":
        is_pair = isinstance(op.value, list) and len(op.value) == 2
        return cut(checkers.requests.deed(op), DEED_MAX) if is_pair else "the cas"
    if op.f == "commit" and (committed := offsets(op.value)):
        return f"the commit of {committed}"
    if op.f == "tasks":
        return f"the listing of tasks {plain(op.value)}" if op.value else "the listing of tasks"
    if op.f == "committed":
        return "the read of committed offsets"
    if isinstance(op.value, list | dict):
        return f"the {op.f} {plain(op.value)}" + ("" if op.key is None else f" on key {plain(op.key)}")
    return cut(checkers.requests.deed(op), DEED_MAX)


def offsets(v: Any) -> str:
    """Format a map from the keys of logs to offsets, as in ``offset 2 for key 4``; "" for any other value."""
    if not isinstance(v, dict) or any(type(offset) is not int for offset in v.values()):
        return ""
    return (
        listing([f"offset {offset} for key {plain(key)}" for key, offset in v.items()], ITEMS_MAX)
        or "no offset"
    )


def plain(v: Any, first: Container[str] = ()) -> str:
    """Format a value for a sentence: ``null`` for None, the tail of a long list, and a mapping's fields.

    The fields named in ``first`` precede the others. An ellipsis marks every omission.
    """
    if isinstance(v, dict):
        names = sorted(v, key=lambda name: str(name) not in first)
        # A name such as 4 needs a colon, or it would look like one more value.
        fields = [f"{name}{'' if str(name)[:1].isalpha() else ':'} {plain(v[name])}" for name in names]
        shown = [*fields[:ITEMS_MAX], "\u2026"] if len(fields) > ITEMS_MAX else fields
        return f"({cut(', '.join(shown), VALUE_MAX)})" if v else "{}"
    if isinstance(v, list):
        items = ["\u2026", *v[1 - ITEMS_MAX :]] if len(v) > ITEMS_MAX else v
        return f"[{cut(', '.join(map(plain, items)), VALUE_MAX)}]"
    if v is None:
        return "null"
    return cut(v if isinstance(v, str) and v else compact(v), VALUE_MAX)


def code_spans(text: str) -> list[tuple[str, bool]]:
    """Split a text at the names in backticks. Return each part, and whether it is such a name."""
    return [(part, bool(place % 2)) for place, part in enumerate(CODE.split(text)) if part]


def for_summary(text: str) -> str:
    """Adapt a checker's text to a summary, which has times with three decimals."""
    return MICROSECONDS.sub("", text)


def value(f: str, v: Any) -> str:
    """Return an op's value in words: ``1 -> 2`` for a cas, ``append 1 5, r 1 = [5]`` for a transaction."""
    if v is None:
        return ""
    if isinstance(v, str):
        return v or '""'
    if f == "cas" and isinstance(v, list) and len(v) == 2:
        return f"{compact(v[0])} \u2192 {compact(v[1])}"
    if isinstance(v, list) and v and all(is_step(step) for step in v):
        return ", ".join(_step(step) for step in v)
    return compact(v)


def value_of(op: Op) -> str:
    """Return the value of an op in words. A read that found nothing gives ``null``."""
    return seen(op.f, op.value, ok=op.type == "ok")


def seen(f: str, v: Any, *, ok: bool) -> str:
    """Format the value ``v`` of an operation with function ``f``. A successful read of None gives ``null``."""
    return "null" if v is None and ok and f in ("read", "get") else value(f, v)


def is_step(step: Any) -> bool:
    return isinstance(step, list) and len(step) == 3 and isinstance(step[0], str)


def _step(step: list[Any]) -> str:
    f, key, v = step
    if v is None:
        return f"{f} {compact(key)}"
    return f"{f} {compact(key)} {'= ' if f == 'r' else ''}{compact(v)}"


def brief(f: str, v: Any) -> str:
    """Format an operation's value as a short label. Long lists show only their tail, where they usually differ."""
    if isinstance(v, list) and v and all(is_step(step) for step in v):
        text = ", ".join(_step([name, key, _tail(item)]) for name, key, item in v)
    else:
        text = value(f, _tail(v))
    return text.replace('["\u2026",', "[\u2026 ").replace('"\u2026"', "\u2026")


def _tail(v: Any) -> Any:
    return ["\u2026", *v[-3:]] if isinstance(v, list) and len(v) > 5 else v


def error(e: Any) -> str:
    if e is None:
        return ""
    if isinstance(e, list) and len(e) == 2 and isinstance(e[0], int) and isinstance(e[1], str):
        return f"{e[1].rstrip(': ')}, code {e[0]}"  # an error as Maelstrom's protocol writes it
    return e if isinstance(e, str) else compact(e)


def seconds(ns: int, digits: int = 3) -> str:
    """Format ns as seconds, truncated to match the checkers' explanations: 4,103,900,000 gives ``4.103``."""
    unit = SECOND // 10**digits
    scaled = abs(ns) // unit
    whole, part = divmod(scaled, 10**digits)
    sign = "\u2212" if ns < 0 and scaled else ""
    return f"{sign}{whole}.{part:0{digits}d}" if digits else f"{sign}{whole}"


def span(start: int, stop: int | None, digits: int = 1) -> str:
    """Return a span of time, as in ``4.1\u20136.0 s``. ``stop`` is None if it never ended."""
    if stop is None:
        return f"from {seconds(start, digits)} s to the end"
    a, b = seconds(start, digits), seconds(stop, digits)
    if digits < 3 and (a == b or stop - start < SECOND // 2):
        return span(start, stop, 3)
    return f"{a} s" if a == b else f"{a}\u2013{b} s"


def measure(name: str, v: Any) -> tuple[str, str]:
    """Format a statistic as (label, text) by the unit in its name: ``ok_ppm`` 930388 gives ("ok", "93.04 %")."""
    label = name.replace("_", " ")
    if isinstance(v, int) and name.endswith("_ppm"):
        return label.removesuffix(" ppm"), f"{v / 10_000:.2f} %"
    if isinstance(v, int) and name.endswith("_rate_milli"):
        return label.removesuffix(" milli"), f"{v / 1000:,.1f} per second"
    if isinstance(v, list) and len(v) == 2 and name.endswith("_ns"):
        return label.removesuffix(" ns"), span(*v)
    if name.endswith("_ms") and (text := _milliseconds(v)):
        return label.removesuffix(" ms"), text
    return label, figure(v)


def _milliseconds(v: Any) -> str:
    """Format a number of milliseconds, or a mapping to such numbers; "" for any other value."""
    if isinstance(v, dict) and all(type(item) in (int, float) for item in v.values()):
        return listing([f"{name} {_milliseconds(item)}" for name, item in v.items()], 12)
    return duration(round(v * 1_000_000)) if type(v) in (int, float) else ""


def figure(v: Any) -> str:
    """Format a statistic without a unit. Show only the keys of nested dicts, and the length of lists of dicts."""
    if isinstance(v, bool):
        return "yes" if v else "no"
    if isinstance(v, int):
        return f"{v:,}"
    if isinstance(v, float):
        return f"{v:,.3f}".rstrip("0").rstrip(".")
    if isinstance(v, list) and any(isinstance(item, dict) for item in v):
        return count(len(v), "entry", "entries")
    if isinstance(v, dict):
        parts = [
            str(k) if isinstance(item, dict) else f"{k}{':' * str(k).isdigit()} {figure(item)}"
            for k, item in v.items()
        ]
        return listing(parts, 12) or "none"
    return "none" if v == [] else shorten(value("", v), 160)


def quote(anomaly: Anomaly) -> str:
    """Return the checker's own words on one line, without a final period, and cut to ``QUOTE_MAX`` characters."""
    text = anomaly.summary or anomaly.explanation
    return textwrap.shorten(text, QUOTE_MAX, placeholder=" \u2026").removesuffix(".")


def sentence(text: str, names: Container[str] = ()) -> str:
    """End ``text`` in punctuation and capitalize it, unless it begins with one of ``names`` or an identifier (n2)."""
    first = text.split(" ", 1)[0]
    begun = text[0].upper() + text[1:] if first.isalpha() and first not in names else text
    return begun if begun.endswith((".", "!", "?", ":", ";", "\u2026")) else f"{begun}."
