"""Labels that tell a campaign's cells apart: settings such as ``nodes=3``, and the names of programs."""

from __future__ import annotations

import json
import os
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any

SHOWN = frozenset({"system", "bin", "bug", "workload", "nemesis", "env"})
"""fields of a run that have a column of their own"""
TEXT_MAX = 40
"""the longest value, in characters, that is written out; a longer one is named by its place in the matrix"""


def settings(matrix: dict[str, list[Any]], cells: Sequence[dict[str, Any]]) -> list[str]:
    """Label each matrix cell with the values that differ between cells, e.g. ``nodes=3, checker.initial=0``."""
    texts = {name: _texts(name, values) for name, values in matrix.items() if name not in SHOWN}
    return [
        ", ".join(text for name in texts if (text := texts[name][matrix[name].index(cell[name])]))
        for cell in cells
    ]


def _texts(name: str, values: list[Any]) -> list[str]:
    """Return a label for each value of a matrix field, omitting nested keys that are equal in all values."""
    found = [dict(_leaves("" if name == "options" else name, value)) for value in values]
    shared = {
        place for place in found[0] if all(place in one and one[place] == found[0][place] for one in found)
    }
    return [
        ", ".join(f"{place}={_text(value, number)}" for place, value in one.items() if place not in shared)
        for number, one in enumerate(found, 1)
    ]


def _leaves(place: str, value: Any) -> Iterator[tuple[str, Any]]:
    if not isinstance(value, dict):
        yield place, value
        return
    for name, item in value.items():
        yield from _leaves(f"{place}.{name}" if place else str(name), item)


def _text(value: Any, number: int) -> str:
    text = value if isinstance(value, str) else json.dumps(value, default=str)
    return text if len(text) <= TEXT_MAX else f"({number})"


def program_names(programs: Iterable[str]) -> dict[str, str]:
    """Label each program with its file name, or with its path if another program has that name too."""
    paths = set(programs)
    namesakes = Counter(Path(path).name for path in set(map(os.path.normpath, paths)))
    return {
        path: os.path.normpath(path) if namesakes[Path(path).name] > 1 else Path(path).name for path in paths
    }
