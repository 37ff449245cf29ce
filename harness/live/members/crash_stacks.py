"""Finds the functions of a program's own code in the stack that it printed with a crash.

They are part of the crash's cause, so they lose whatever differs between builds (checkers/runs/crash_causes.py).
"""

from __future__ import annotations

import re
import subprocess
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from itertools import groupby, islice
from pathlib import Path, PurePosixPath
from typing import NamedTuple

lazy from elftools.common.exceptions import ELFError
lazy from elftools.elf.elffile import ELFFile

from checkers.runs.crash_causes import function_name
from harness.live.members.last_words import DUMP_BYTES
from harness.storage.stack_traces import PYTHON_START
from splitbrain_io.log_lines import COLOUR

STACK_BYTES, LINE_MAX, NAME_MAX = 32 << 10, 1000, 80
FUNCTIONS_MAX = 2
LEAD_LINES, GAP_LINES = 12, 5
"""how many other lines may come before the first frame, and between two frames"""
RECURSION = 16
"""A function that is this often among the frames has overflowed the stack, whichever came last."""
LOOKUP_S = 20

FRAMES = tuple(
    re.compile(pattern)
    for pattern in (
        r"  (?P<offset>0x[0-9a-f]+) (?P<function>\S+) in (?P<file>.+)",  # crash_stack.c
        r"(?P<file>[^()]*)\((?P<function>[\w.]*)(?:\+0x\w+)?\) ?\[0x\w+\]",  # glibc, as in Redis and PostgreSQL
        r" +#\d+ 0x\w+ (?:in (?P<function>.+) )? ?(?P<file>\S+?)(?: \(BuildId: \w+\))?",  # sanitizers
        r" +@ +0x\w+ +(?:(?:\d+|\(unknown\)) +)?(?P<function>.+)",  # glog and Abseil
        r" +\d+: +(?:0x\w+ - )?(?P<function>[\w<].*)",  # Rust
        r"(?P<go>[\w./%-]+\.(?:\(\*?[\w.\[\]]+\)\.)?[\w.\[\]-]+)(?:\(.*\))?(?=\n\t\S+:\d+)",
        r'.*  File "(?P<file>.*)", line \d+,? in (?P<function>\S+)',  # Python
        r"\s+at (?:\S+/)?(?P<method>[\w$.<>`]+)\(.*",  # the JVM and .NET
        r"# +[CVJj] .*?(?:\[(?P<file>\S+)\+0x\w+\] +)?(?P<function>[A-Za-z_][\w$.:<>]*)(?:\(.*|\+0x\w+)",  # its crash
        # Node.js
        r"    at (?:async |new )?(?:(?P<function>\S+)(?: \[as \w+\])? \()?(?P<file>[^()]+):\d+:\d+\)?(?: \{)?",
        r"(?:\tfrom )?(?P<file>\S+\.rb):\d+:in [`'](?:block .*?in )?(?P<function>[^']+)'.*",
    )
)
"""the forms of a frame. Only Go's looks at the following line"""
BEGINNING = re.compile(rf"{re.escape(PYTHON_START.decode())}|^Caused by: |^Current thread |^\d+ \S+ \*$")
"""begins the stack that counts: of the last exception in a chain, or of the crashed thread in Python and Redis"""

RUNTIME_FILE = re.compile(
    r"(?:^|[/(])(?:lib(?:c|m|pthread|gcc_s|stdc\+\+|c\+\+\w*|[almt]san|ubsan|jemalloc)[.-]|ld-linux|linux-vdso)|"
    r"/libsanitizer/|/compiler-rt/|/sysdeps/|^node:|^<frozen |/lib/python[\d.t]+/(?!\w+-packages/)"
)
RUNTIME_FUNCTION = re.compile(
    r"<?(?:std|core|alloc|google|absl|__\w+)::|<[^:]* as (?:std|core|alloc)::|__(?!\w+__$)|_ZN?K?St|"
    r"_start$|rust_begin_unwind$|(?:javax?|jdk|sun|kotlin|scala|System|com\.google\.common)\.|"
    r"(?:runtime|internal|sync|reflect|syscall|log|bytes|strings|sort|slices|maps|container|encoding)[./]|"
    r".*/(?:zap|logrus|zerolog|[gk]log|capnslog)[./]"
)
HELPER = re.compile(
    r"panic|assert|abort|fatal|backtrace|stack_?trace|sig\w*handler|(?:crash|bug)_?(?:report|handler)|unreachable|"
    r"^(?:die|ExceptionalCondition|errfinish|<?unknown>?)$",
    re.IGNORECASE,
)
"""the names of functions that only report a failure of their caller"""
GENERATED = re.compile(
    r"::h[0-9a-f]{16}$|::\{+closure.*|\.(?:cold|part|isra|constprop|lto_priv|llvm|func\d|gowrap|deferwrap).*|"
    r"\[[^]]*\]|\$\d+|^Object\."
)
"""what compilers add to the name of a function"""


class Frame(NamedTuple):
    """``function`` is as it was printed, and ``name`` is its short form."""

    function: str
    name: str
    file: str = ""
    offset: str = ""

    @property
    def is_own(self) -> bool:
        is_runtime = RUNTIME_FILE.search(self.file) or RUNTIME_FUNCTION.match(self.function)
        return bool(self.name) and not (is_runtime or HELPER.search(re.split(r"[.:]", self.name)[-1]))


def own_stack(report: bytes) -> list[str]:
    """Return the innermost functions of the stack that follows the first line of ``report``."""
    first, _, rest = COLOUR.sub(b"", report[:STACK_BYTES]).decode(errors="replace").partition("\n")
    first = (
        first.partition('"stacktrace":')[2].replace(r"\n", "\n").replace(r"\t", "\t").lstrip(' "') or first
    )
    frames = _frames([line[:LINE_MAX].rstrip() for line in f"{first}\n{rest}".split("\n")])
    recursive = [frame for frame, count in Counter(frames).items() if count >= RECURSION]
    if names := sorted(set(_own_names(recursive))):
        return names[:FUNCTIONS_MAX]
    return [name for name, _ in islice(groupby(_own_names(frames)), FUNCTIONS_MAX)]


def stack_of_exit(log: Path, last_words: str) -> list[str]:
    """Return the innermost functions of the stack that belongs to a program's last words, if it has one."""
    try:
        with log.open("rb") as file:
            file.seek(max(0, log.stat().st_size - DUMP_BYTES))
            tail = file.read(DUMP_BYTES)
    except OSError:
        return []
    before, words, after = tail.rpartition(last_words.encode(errors="replace") or b"\0")
    if not words:
        return []
    _, start, frames = before.rpartition(PYTHON_START)
    precedes = start and all(line.startswith(b" ") for line in frames.splitlines()[1:])
    return own_stack(start + frames[-STACK_BYTES // 2 :] if precedes else words + after)


def _frames(lines: list[str]) -> list[Frame]:
    """Return the frames of the first stack, the innermost first."""
    frames: list[Frame] = []
    is_reversed, patience = False, LEAD_LINES
    for line, following in zip(lines, [*lines[1:], ""], strict=True):
        if BEGINNING.search(line):
            frames, is_reversed, patience = [], "most recent call last" in line, GAP_LINES
        elif (frame := _frame(line, following)) is not None:
            frames.append(frame)
            patience = GAP_LINES
        elif is_reversed and frames and not line.startswith(" ") and following:
            break  # the exception, and no other is chained to it
        elif not (frames and line.startswith((" ", "\t"))) and (patience := patience - 1) < 0:
            break
    return frames[::-1] if is_reversed else frames


def _frame(line: str, following: str) -> Frame | None:
    for pattern in FRAMES:
        found = (
            pattern.match(f"{line}\n{following}") if "go" in pattern.groupindex else pattern.fullmatch(line)
        )
        if found is None:
            continue
        parts = found.groupdict("")
        if function := parts.get("go"):
            return Frame(function, GENERATED.sub("", function.rpartition("/")[2].partition(".")[2]))
        if function := parts.get("method"):
            return Frame(function, GENERATED.sub("", ".".join(function.split(".")[-2:])))
        function, file = parts["function"].strip("?"), parts.get("file", "")
        is_anonymous = line.startswith("    at ") and (not function or "<anonymous>" in function)
        name = PurePosixPath(file).name if is_anonymous else _short(function)
        return Frame(function, name, file, parts.get("offset", ""))
    return None


def _short(function: str) -> str:
    """Return ``Log::append`` for ``db::Log<T>::append(int)``, and for Rust's ``<db::Log as db::Store>::append``."""
    function = re.sub(r"^<&?(?:mut )?([\w:]+).*>::(?=\w)", r"\1::", GENERATED.sub("", function))
    return function_name(function)


def _own_names(frames: list[Frame]) -> Iterator[str]:
    """crash_stack.c knows only exported functions. To look up others blocks the run, so this does it on demand."""
    symbols: dict[str, dict[int, list[str]]] = {}
    for frame in frames:
        if frame.offset and frame.file not in symbols and not RUNTIME_FILE.search(frame.file):
            offsets = [other.offset for other in frames if other.offset and other.file == frame.file]
            symbols[frame.file] = _functions_at(frame.file, offsets)
        functions = symbols.get(frame.file, {}).get(int(frame.offset or "0", 16), [])
        named = [Frame(function, _short(function)) for function in functions] or [frame]
        yield from (each.name[:NAME_MAX] for each in named if each.is_own)


def _functions_at(file: str, offsets: list[str]) -> dict[int, list[str]]:
    """Return the function at each offset, after those that were inlined there."""
    with suppress(OSError, ValueError, ELFError, subprocess.SubprocessError):
        if not Path(file).is_file():
            return {}
        with Path(file).open("rb") as program:
            if not ELFFile(program).has_section(".symtab"):
                return {}  # addr2line would name the nearest exported function
        command = [
            "addr2line",
            "--addresses",
            "--functions",
            "--inlines",
            "--demangle",
            f"--exe={file}",
            *offsets,
        ]
        said = subprocess.run(command, capture_output=True, errors="replace", timeout=LOOKUP_S, check=True)
        places = (place.splitlines() for place in re.split(r"(?m)^0x", said.stdout)[1:])
        return {int(lines[0], 16): [name.strip("?") for name in lines[1::2]] for lines in places}
    return {}
