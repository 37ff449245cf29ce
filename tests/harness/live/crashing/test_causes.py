"""One bug has one cause, whatever varies in its report, and two bugs have two."""

import re
from pathlib import Path

import pytest

from checkers.runs.crash_causes import gist
from tests.harness.live.crashing.causes import cause_in

NOISE = "ERROR: a peer is slow\n"
HANDLED = 'Traceback (most recent call last):\n  File "a.py", line 1, in retry\nOSError: refused\n'
BANNER = "!" * 20
RECORDED = {
    "asan": (1, "AddressSanitizer: heap-buffer-overflow in overrun"),
    "faulthandler": (-11, "SIGSEGV in peek, called by <module>"),
    "go": (2, "panic: invalid memory address or nil pointer dereference in (*raft).forward"),
    "go-fatal": (2, "fatal error: sync: unlock of unlocked mutex in (*raft).release"),
    "hs_err": (-6, "SIGSEGV in Unsafe_PutLong"),
    "java": (1, "CompletionException: java.lang.NumberFormatException: For input string in Bugs.parse"),
    "node": (1, "Error: ENOENT: no such file or directory, open … in Log.open"),
    "python": (1, "RuntimeError: entry … is lost in chained"),
    "python-library": (1, "JSONDecodeError: Expecting value: line … column … (char …) in load"),
    "redis": (-11, "SIGSEGV in debugCommand, called by call"),
    "rust": (101, 'assertion "self.0.len() > 0" failed in Log::check'),
    "zap": (1, "exit status 1: discovery failed: walpb: crc mismatch in startEtcdOrProxyV2"),
}
LINES = [
    ("db: log.c:12: append: Assertion `len > 0' failed.", -6, 'assertion "len > 0" failed in append'),
    ("db: log.c:12: append: Assertion `len > 1' failed.", 134, 'assertion "len > 1" failed in append'),
    (
        "a: a.cc:1: T db::Log<T>::at(int) [with T = int]: Assertion `i' failed.",
        -6,
        'assertion "i" failed in Log::at',
    ),
    ("7:M 09 Jan 2027 01:39:22.413 # ==> list.c:53 'n' is not true", -11, 'assertion "n" failed'),
    ('TRAP: failed Assert("n > 0"), File: "heap.c", Line: 7, PID: 9', -6, 'assertion "n > 0" failed'),
    (
        '2027-01-09 CET [7] PANIC:  could not fsync file "7A": I/O error',
        -6,
        "panic: could not fsync file …: I/O error",
    ),
    (f"{BANNER}\nRAFT PANIC\n{BANNER}\n\nentry 7 is missing\nerrors: none", -6, "panic: entry … is missing"),
    ("terminate called after throwing an instance of 'Torn'\n  what():  page 7", -6, "Torn: page …"),
    ("free(): invalid pointer", -6, "abort: free(): invalid pointer"),
    ("thread 'a' panicked at src/log.rs:1:2:\nno entry", 101, "panic: no entry in log.rs"),
    ("thread 'a' panicked at 'no entry', src/log.rs:1:2", 101, "panic: no entry in log.rs"),
    ('level=fatal msg="cannot save" err="disk full" n=7', 1, "exit status 1: cannot save: disk full"),
    ("2027-01-09 [main] ERROR cannot open /a/7.log: bad sum", 1, "exit status 1: cannot open …: bad sum"),
    (HANDLED, -11, "SIGSEGV"),
    (HANDLED, -6, "SIGABRT"),
    ("panic: this is a key", 137, "SIGKILL"),
]


@pytest.mark.parametrize("name", RECORDED)
def test_a_recorded_crash_keeps_its_cause_if_lines_and_paths_change(tmp_path, name):
    status, cause = RECORDED[name]
    log = (Path(__file__).parent / "recorded" / f"{name}.txt").read_text()
    moved = re.sub(r"(?<=:)\d+\b|(?<=line )\d+", "4321", log).replace("/src/", "/home/ci/work/")
    assert [cause_in(tmp_path, text, status) for text in (log, NOISE + moved)] == [cause, cause]


@pytest.mark.parametrize(("log", "status", "cause"), LINES)
def test_a_crash_without_a_stack(tmp_path, log, status, cause):
    assert cause_in(tmp_path, f"{NOISE}{log}\n", status) == cause


@pytest.mark.parametrize("line", ["compacting", "INFO: no errors so far", ""])
def test_an_exit_is_not_named_after_a_routine_line(tmp_path, line):
    assert cause_in(tmp_path, line, 3) == "exit status 3"


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ("peer 8e9e05c52164694d at 10.0.0.1:7 is gone", "peer 12345 at 10.0.0.22:2380 is gone"),
        ('cannot parse "a b" of {x: [1, 2]}', "cannot parse 'c' of {}"),
        ("Mon Jan 9 lost ./a/b.wal on east", "Tue Feb 10 lost /c/d.wal on west"),
    ],
)
def test_what_varies_is_dropped(first, second):
    assert gist(first, ["east", "west"]) == gist(second, ["east", "west"])
    assert gist(first)
