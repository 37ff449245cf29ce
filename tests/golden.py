"""Compares a command's whole output with a file, so that a change of wording is seen in review.

``SPLITBRAIN_UPDATE_GOLDEN=1`` writes the files instead. For the tutorials, see tests/docs/pages.py.
"""

from __future__ import annotations

import math
import os
import re
from difflib import unified_diff
from pathlib import Path

from splitbrain_io.progress import PREFIX

COLUMNS = 100
DIRECTORY = Path(__file__).with_name("golden_files")
_VARYING = {
    r"\d{8}T\d{6}Z(-\d+)(\.\d+)?": r"20270101T120000Z\1",
    r"(splitbrain \w+ |\brun )[0-9a-f]{7}\b": r"\g<1>7f3a09c",
    r"(?m) +$": "",
}
"""times, ids and padding, and what stands for them"""


def without_progress(output: str) -> str:
    """Return what stays on a terminal when the command has ended."""
    return "".join(line for line in output.splitlines(keepends=True) if not line.startswith(PREFIX))


def screen_lines(output: str) -> int:
    """Count the lines that the output takes on a terminal of ``COLUMNS`` columns."""
    return sum(max(1, math.ceil(len(line) / COLUMNS)) for line in without_progress(output).splitlines())


def masked(output: str, varying: dict[str, str] | None = None) -> str:
    """Replace times and ids. ``varying`` maps further patterns to what stands for them."""
    text = without_progress(output)
    for pattern, fixed in (_VARYING | (varying or {})).items():
        text = re.sub(pattern, fixed, text)
    return text


def is_updating() -> bool:
    return bool(os.environ.get("SPLITBRAIN_UPDATE_GOLDEN"))


def assert_same(path: Path, expected: str, text: str) -> None:
    """Assert that ``text`` is what the file at ``path`` expects."""
    difference = "".join(unified_diff(expected.splitlines(keepends=True), text.splitlines(keepends=True)))
    assert text == expected, f"{path} differs; accept it with SPLITBRAIN_UPDATE_GOLDEN=1\n{difference}"


def assert_golden(name: str, output: str, varying: dict[str, str] | None = None) -> None:
    """Compare the ``masked`` output with the file ``name``."""
    text = masked(output, varying)
    path = DIRECTORY / f"{name}.txt"
    if is_updating():
        DIRECTORY.mkdir(exist_ok=True)
        path.write_text(text, "utf-8")
    assert_same(path, path.read_text("utf-8"), text)
