"""The reason for a crash is the line that explains it, whatever the program logs afterwards."""

from pathlib import Path

import pytest

from harness.live.members.last_words import last_error, recent_from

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


@pytest.mark.parametrize(
    ("before", "cause", "after"),
    [
        ("Traceback (most recent call last):", "KeyError: 'peer'", ""),
        ("thread 'main' panicked at src/main.rs:3:5:", "no leader", "note: run with `RUST_BACKTRACE=1`"),
    ],
)
def test_an_uncaught_error_wins_over_earlier_ones(
    tmp_path: Path, before: str, cause: str, after: str
) -> None:
    assert reason(tmp_path, "FATAL: a peer is too slow", before, cause, after) == cause  # data


def test_a_logged_reply_is_no_error_of_the_node(tmp_path: Path) -> None:
    reply = 'sent {"type": "error", "in_reply_to": 3, "code": 20, "text": "no such key"}'
    assert reason(tmp_path, reply, "giving up") == "giving up"


@pytest.mark.parametrize(("later_s", "expected"), [(1, "ERROR: a peer is slow"), (5, "giving up")])  # data
def test_an_error_long_before_the_end_is_not_the_reason(tmp_path: Path, later_s: int, expected: str) -> None:
    log = tmp_path / "log"
    first = "ERROR: a peer is slow\n"
    sizes = [(0, len(first)), (later_s * 10**9, log.write_text(f"{first}giving up\n"))]
    assert last_error(log, recent_from(log, sizes)) == expected


@pytest.mark.parametrize(
    "fatal",
    [
        '{"level":"fatal","msg":"cannot save the state","error":"input/output error"}',
        'level=panic msg="cannot save the state" error=EIO',
    ],
)
def test_a_structured_logs_fatal_line_is_preferred_to_an_earlier_field_called_error(tmp_path, fatal):
    log = tmp_path / "stderr.log"
    log.write_text(f'{{"level":"info","msg":"no host","error":"could not find a default route"}}\n{fatal}\n')
    assert last_error(log) == fatal
