"""A cycle of transactions: a ring of boxes with an arrow for each dependency, and the transactions' statements."""

from __future__ import annotations

from collections.abc import Mapping
from math import cos, hypot, pi, sin
from pathlib import Path
from typing import Any

import msgspec

from harness.storage import run_reader

BOXES_MAX = 8
"""The maximum number of transactions in a drawn cycle. Longer cycles are only described in text."""
WIDTH, BOX_WIDTH, BOX_HEIGHT = 860, 232, 62
GAP = 9
"""the distance between a box and the ends of its arrows"""
LINE_CHARS, KEY_CHARS = 36, 12


KINDS = {
    "ww": "the second transaction overwrote a value written by the first",
    "wr": "the second transaction read a value written by the first",
    "rw": "the second transaction overwrote a value read by the first",
    "process": "the same process ran the second transaction after the first",
    "realtime": "the second transaction began after the first completed",
}
"""Legend text for each kind of dependency. "It" is the transaction that the arrow points to."""


class Box(msgspec.Struct):
    """A transaction's box, with top left corner (``x``, ``y``), label ``lines`` and tooltip ``title``."""

    name: str
    x: int
    y: int
    lines: list[str]
    title: str


class Arrow(msgspec.Struct):
    """An SVG path between boxes. ``kind`` is ww, wr, rw, process or realtime; ``label`` also has the key."""

    path: str
    kind: str
    label: str
    x: int
    y: int
    width: int
    title: str


class Ring(msgspec.Struct):
    """A picture of transactions that depend on each other in a cycle. ``alt`` describes it in words."""

    width: int
    height: int
    boxes: list[Box]
    arrows: list[Arrow]
    alt: str
    legend: list[tuple[str, str]]
    box_width: int = BOX_WIDTH
    box_height: int = BOX_HEIGHT


class Transaction(msgspec.Struct):
    """A transaction of a cycle, such as ``T1``, and the SQL statements that its client sent."""

    name: str
    statements: list[str]


class _Part(msgspec.Struct):
    """The fields of a cycle's part that identify its transaction."""

    txn: str
    ops: list[int]


def transactions(cycle: Any, history_file: Path | None) -> list[Transaction]:
    """Return the transactions of a ``cycle`` whose statements the history records."""
    try:
        parts = msgspec.convert(cycle, list[_Part])[:BOXES_MAX]
    except msgspec.ValidationError:
        return []
    if history_file is None:
        return []
    sent = run_reader.statements(history_file, {index for part in parts for index in part.ops})
    return [Transaction(part.txn, sent[index]) for part in parts for index in part.ops if index in sent]


def ring(cycle: Any) -> Ring | None:
    """Lay out a dependency ``cycle`` (format: checkers/txn/descriptions.py); None if malformed or too long."""
    if not isinstance(cycle, list) or not 2 <= len(cycle) <= BOXES_MAX:
        return None
    if not all(isinstance(part, Mapping) for part in cycle):
        return None
    parts = [
        {name: str(part.get(name, "")) for name in ("txn", "who", "when", "micro", "edge", "key", "why")}
        for part in cycle
    ]
    n = len(parts)
    centres, height = _centres(n)
    boxes = [_box(part, *centre) for part, centre in zip(parts, centres, strict=True)]
    arrows = []
    for number, part in enumerate(parts):
        source, target = centres[number], centres[(number + 1) % n]
        arrows.append(_curve(part, source, target) if n == 2 else _straight(part, source, target))
    names = [part["txn"] for part in parts]
    steps = [
        f"{a} before {b} ({part['edge']})"
        for a, b, part in zip(names, [*names[1:], names[0]], parts, strict=True)
    ]
    legend = [(kind, meaning) for kind, meaning in KINDS.items() if any(a.kind == kind for a in arrows)]
    return Ring(WIDTH, height, boxes, arrows, f"A cycle of {n} transactions: {', '.join(steps)}.", legend)


def _centres(n: int) -> tuple[list[tuple[float, float]], int]:
    """Return the centres of ``n`` boxes, clockwise from the top (two go side by side), and the total height."""
    if n == 2:
        return [(BOX_WIDTH / 2 + 10, 110.0), (WIDTH - BOX_WIDTH / 2 - 10, 110.0)], 220
    across, down = WIDTH / 2 - BOX_WIDTH / 2 - 12, 70.0 + 26 * n
    middle = down + BOX_HEIGHT / 2 + 8
    turns = [2 * pi * i / n - pi / 2 for i in range(n)]
    return [(WIDTH / 2 + across * cos(t), middle + down * sin(t)) for t in turns], round(2 * middle)


def _box(part: Mapping[str, str], x: float, y: float) -> Box:
    lines = [_truncate(part["micro"]), _truncate(part["when"])]
    who = _truncate(f"{part['txn']}  {part['who']}")
    title = f"{part['txn']}: {part['who']}, {part['when']}: {part['micro']}"
    return Box(who, round(x - BOX_WIDTH / 2), round(y - BOX_HEIGHT / 2), lines, title)


def _truncate(text: str) -> str:
    return text if len(text) <= LINE_CHARS else f"{text[: LINE_CHARS - 1]}\u2026"


def _curve(part: Mapping[str, str], source: tuple[float, float], target: tuple[float, float]) -> Arrow:
    """Draw an arrow between two boxes side by side: above them if it points right, else below."""
    side = -1 if source[0] < target[0] else 1
    (x1, y), (x2, _) = source, target
    start, end = y + side * (BOX_HEIGHT / 2 + GAP), y + side * (BOX_HEIGHT / 2 + GAP)
    bend = y + side * 105
    path = f"M{x1:.0f} {start:.0f} C{x1:.0f} {bend:.0f} {x2:.0f} {bend:.0f} {x2:.0f} {end:.0f}"
    return _arrow(part, path, (x1 + x2) / 2, y + side * 86)


def _straight(part: Mapping[str, str], source: tuple[float, float], target: tuple[float, float]) -> Arrow:
    (x1, y1), (x2, y2) = _border_point(source, target), _border_point(target, source)
    return _arrow(part, f"M{x1:.0f} {y1:.0f} L{x2:.0f} {y2:.0f}", (x1 + x2) / 2, (y1 + y2) / 2)


def _border_point(source: tuple[float, float], target: tuple[float, float]) -> tuple[float, float]:
    """Return the point where a line towards ``target`` exits the box centred at ``source``, plus a small margin."""
    dx, dy = target[0] - source[0], target[1] - source[1]
    share = min(
        BOX_WIDTH / 2 / abs(dx) if dx else 1.0, BOX_HEIGHT / 2 / abs(dy) if dy else 1.0
    ) + GAP / hypot(dx, dy)
    return source[0] + dx * share, source[1] + dy * share


def _arrow(part: Mapping[str, str], path: str, x: float, y: float) -> Arrow:
    kind, key = part["edge"], part["key"]
    label = f"{kind} {key}" if 0 < len(key) <= KEY_CHARS else kind
    return Arrow(path, kind, label, round(x), round(y), 16 + 8 * len(label), part["why"])
