"""The reason for a crash is the line that explains it, whatever the program logs afterwards."""

from pathlib import Path

import pytest

from harness.live.members.last_words import last_error

DUMP = "slot 7 = 0x00000000\n" * 5_000
FOOTERS = ["Please submit the error log to the authors.", "Suspect RAM error? Run a test of the memory."]
CRASHES = [
    "PANIC: page 7 has no parent",
    "fatal error: all workers are asleep",
    "db: tree.c:12: split: Assertion `n > 0' failed.",
    "# Guru Meditation: unknown type of object",
    "# ==> list.c:53 'len > 0' is not true",
]


def reason(folder: Path, *lines: str) -> str:
    (folder / "log").write_text("\n".join(lines))
    return last_error(folder / "log")


@pytest.mark.parametrize("footer", [*FOOTERS, "A copy of the error was saved for later."])  # data
@pytest.mark.parametrize("crash", CRASHES)
def test_an_announced_crash_is_found_before_a_long_dump(tmp_path: Path, crash: str, footer: str) -> None:
    assert reason(tmp_path, "ERROR: a peer is slow", crash, DUMP, footer) == crash


@pytest.mark.parametrize("footer", FOOTERS)
@pytest.mark.parametrize("cause", ["[ERROR] page 7 is unreadable", "# db crashed by signal: 11"])
def test_a_footer_is_no_error(tmp_path: Path, cause: str, footer: str) -> None:
    assert reason(tmp_path, cause, "slot 7 = 0x0", footer) == cause


@pytest.mark.parametrize("cause", ["ERROR cannot open the log", "OSError: no space is left"])
def test_a_fatal_line_that_the_node_survived_is_not_the_reason(tmp_path: Path, cause: str) -> None:
    assert reason(tmp_path, "FATAL: the role does not exist", cause, "FATAL: exiting") == cause  # data
