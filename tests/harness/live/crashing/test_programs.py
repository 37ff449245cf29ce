"""Real programs crash in several ways, and each way has its own cause in every build."""

import os
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.live.processes import crash_stack
from tests.harness.live.crashing.causes import cause_in

pytestmark = [pytest.mark.nightly, pytest.mark.needs("cc")]

PROGRAMS = Path(__file__).parent / "programs"
C = {
    "header": "SIGSEGV in parse_header, called by handle",
    "body": "SIGSEGV in parse_body, called by handle",
    "assert": 'assertion "len > 0" failed in append_entries',
    "abort": "SIGABRT in give_up, called by handle",
    "divide": "SIGFPE in average, called by handle",
    "recursion": "SIGSEGV in descend",
    "sent": "SIGSEGV",
    "exit": "exit status 1: cannot open the log …: invalid checksum",
} | ({"call": "SIGSEGV in handle, called by main"} if os.uname().machine == "x86_64" else {})


@pytest.fixture
def causes(tmp_path):
    """Return a function that runs a command once for each bug, as a node would be run."""

    def of(command, bugs, **variables):
        found = {}
        for bug in bugs:
            ran = subprocess.run(
                [*command, bug],
                env=crash_stack.with_stacks(os.environ, library) | variables,
                cwd=tmp_path,
                capture_output=True,
                text=True,
                check=False,
            )
            found[bug] = cause_in(tmp_path, ran.stderr, ran.returncode)
        return found

    with ExitStack() as cleanup:
        library = crash_stack.install(SimpleNamespace(traits=SimpleNamespace(is_guest=False)), cleanup)
        yield of


def built(directory, command, source, shift=0):
    (directory / source).write_text("\n" * shift + (PROGRAMS / source).read_text())
    subprocess.run([*command.split(), "-o", "program", source], cwd=directory, check=True)
    return [directory / "program"]


def places(causes):
    return {bug: cause.rpartition(" in ")[2] for bug, cause in causes.items()}


@pytest.mark.parametrize(("flags", "shift"), [("", 0), ("-g -O2", 7), ("-g -O1 -no-pie", 3)])
def test_c(tmp_path, causes, flags, shift):
    program = built(tmp_path, f"cc {flags}", "bugs.c", shift)
    assert causes(program, C) == C
    assert places(causes(program, ["free"])) == {"free": "release"}


@pytest.mark.parametrize("flags", ["-s", "-static"])
def test_without_a_stack_the_signal_is_the_cause(tmp_path, causes, flags):
    assert causes(built(tmp_path, f"cc {flags}", "bugs.c"), ["header"]) == {"header": "SIGSEGV"}


def test_a_sanitizer_starts_with_options_of_its_own(tmp_path, causes):
    program = built(tmp_path, "cc -g -fsanitize=address", "bugs.c")
    found = causes(program, ["header", "overrun"], ASAN_OPTIONS="detect_leaks=0")
    assert found == {"header": C["header"], "overrun": "AddressSanitizer: heap-buffer-overflow in overrun"}


@pytest.mark.needs("g++")
def test_cpp(tmp_path, causes):
    expected = {
        "range": "Log::term",
        "null": "Log::append, called by main",
        "assert": "Log::truncate",
        "throw": "Log::open",
    }
    found = causes(built(tmp_path, "g++ -g", "bugs.cc"), expected)
    assert places(found) == expected
    assert causes(built(tmp_path, "g++ -g -O2", "bugs.cc", shift=5), expected) == found


@pytest.mark.needs("rustc")
def test_rust(tmp_path, causes):
    expected = {"first": "Log::first", "last": "Log::last", "index": "Log::term", "thread": "Log::check"}
    expected["poke"] = "Log::poke, called by bugs::main"
    assert places(causes(built(tmp_path, "rustc -g", "bugs.rs"), expected, RUST_BACKTRACE="1")) == expected


@pytest.mark.needs("go")
def test_go(tmp_path, causes):
    methods = {"index": "step", "nil": "forward", "panic": "commit", "fatal": "release"}
    found = causes(built(tmp_path, "go build", "bugs.go"), methods)
    assert places(found) == {bug: f"(*raft).{method}" for bug, method in methods.items()}


@pytest.mark.needs("go")
@pytest.mark.skipif(os.uname().machine != "x86_64", reason="reads the signal frames of x86-64")
def test_a_thread_of_a_c_library_in_a_go_program(tmp_path, causes):
    expected = {bug: C[bug] for bug in ("header", "body")}
    assert causes(built(tmp_path, "go build", "cgo.go"), expected) == expected


@pytest.mark.needs("node")
def test_node(causes):
    expected = {"type": "Log.term", "rejected": "Log.open"}
    assert places(causes(["node", PROGRAMS / "bugs.js"], expected)) == expected


def test_python(causes):
    expected = {"apply": "apply", "thread": "apply", "load": "load", "peek": "peek, called by <module>"}
    assert places(causes([sys.executable, PROGRAMS / "bugs.py"], expected)) == expected
