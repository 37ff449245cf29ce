"""Names the cause of a crash, in a short text that is the same on every node, in every run and in every build.

Users commit ids that are checksums of this text. So it has no line numbers, addresses, times, counters, paths or
quoted data, and a change to these rules renames their failures.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from contextlib import suppress

import msgspec

READ_MAX, MESSAGE_MAX = 1000, 120
"""how many characters of a line are read, and how many of its message are kept"""
GAP = "\u2026"
"""stands for whatever varies"""

ASSERTIONS = tuple(
    re.compile(pattern)
    for pattern in (
        r"(?::\d+: (?P<function>.*): )?Assertion [`'](?P<condition>.*)' failed",  # glibc
        r"Assertion failed: (?P<condition>.*) \(\S+: (?P<function>\w+): \d+\)",  # musl
        r"==> \S+ '(?P<condition>.*)' is not true",  # Redis
        r'TRAP: [Ff]ailed ?Assert\w*\("(?P<condition>.*?)"\)?, File',  # PostgreSQL
        r"panicked at .*assertion failed: (?P<condition>.*?)(?:', \S+:\d+)?$",  # Rust
        r"panicked at .*assertion `(?P<condition>.*?)` failed",
        r"Check failed: (?P<condition>.*?)(?: \(\S+ vs\. .*)?$",  # glog and Abseil
    )
)
ANNOUNCEMENTS = tuple(
    (re.compile(pattern), label)
    for pattern, label in (
        (r"panicked at (?:'(?P<old>.*)', \S+$|\S+ ?(?P<message>.*))", "panic"),
        (r"Guru Meditation: (?P<message>.*?)(?: #\S+)?$", "panic"),
        (r"(?:^panic:|\bPANIC:?) +(?:runtime error: )?(?P<message>.*?)(?: \[recovered.*)?$", "panic"),
        (r"^(?:fatal (?:runtime )?error|FATAL ERROR): (?P<message>.*)", "fatal error"),
        (r"(?P<label>\w+Sanitizer): (?!SEGV)(?P<message>[a-zA-Z -]+?)(?= on | \(|:|$)", ""),
        (
            r"^terminate called after throwing an instance of '(?P<label>.*?)'(?: +what\(\):(?P<message>.*))?",
            "",
        ),
        (r"^\*\*\* (?P<message>.* detected) \*\*\*", "abort"),
        (
            r"^(?P<message>(?:(?:free|\w*alloc\w*|munmap_chunk)\(\): |double free or |corrupted (?:size|double)).*)",
            "abort",
        ),
        (
            (
                r'(?:^|^Exception in thread ".*?" |^(?:Exception in thread|Process) .*?: |^Unhandled exception\. )'
                r"(?:[\w$]+\.)*(?P<label>[\w$]*(?:Error|Exception))(?: \[\w+\])?(?::(?P<message>.*)|$)"
            ),
            "",
        ),
        (
            r'^(?:Exception in thread (?:".*?"|.*?:)|Process .*?:) (?:[\w$]+\.)*(?P<label>[\w$]+)(?P<message>.*)',
            "",
        ),
    )
)
"""How programs say why they crash, and what to call that. The first that matches counts."""
IS_ERROR = re.compile(
    r"error|fatal|panic|critical|severe|emerg|exception|fail|abort|cannot|can't|could ?n[o']t|unable|invalid|"
    r"corrupt|damage|mismatch|unexpected|missing|wrong|\bbad\b|denied|refus|no such|no space|not found|out of|"
    r"in use|too many|^[EF]\d{4} ",
    re.IGNORECASE,
)
IS_ROUTINE = re.compile(r'\b(?:INFO|DEBUG|TRACE)\b|\blevel"?[=:] ?"?(?:info|debug|trace)\b')

FIELDS = ("msg", "message", "error", "err")
"""the fields of a structured log line that describe an error"""
FIELD = re.compile(rf'\b(?:{"|".join(FIELDS)})(?:=|": ?)"((?:[^"\\]|\\.)*)')
LEVEL = re.compile(r"^(?:.*?\b(?:ERROR|FATAL|CRITICAL|SEVERE)\b|(?i:error|fatal):)(?=\W*\w)")
"""the beginning of a log line, up to its level"""
ENCLOSED = re.compile(r"\[[^][]*\]|\{[^{}]*\}")
VARYING = re.compile(
    r"""(?<!\w)b?(?:"(?:[^"\\]|\\.)*(?:"|$)|'(?:[^'\\]|\\.)*(?:'|$))|[\[{].*|"""  # quoted, or cut off
    r"\b(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun|Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec|AM|PM|UTC)\b|"
    r"(?<![\w.@+~-])(?!I/O\b|[Ii]nput/output)[\w.@+~-]*[\d/](?:[\w@+~/-]|[.:](?=[\w/]))*|"  # numbers, ids and paths
    r"\b[a-f]{8,}\b|(?<==)[^\s,)]+|\b(?:true|false|True|False)\b"
)
GAPS = re.compile(rf"\(\W*{GAP}\W*\)|{GAP}(?:[^\w()]*{GAP})*")
TEMPLATE_ARGUMENTS = re.compile(r"(?<=\w)(?:::)?<[^<>]*>")


def cause(
    signal: str = "",
    lines: Sequence[str] = (),
    stack: Sequence[str] = (),
    *,
    status: int | None = None,
    names: Iterable[str] = (),
) -> str:
    """Return the cause of a crash or an exit.

    ``lines`` are what the program may have said about it, the best first. ``stack`` has its own functions, the
    innermost first. ``names`` are those of the nodes.
    """
    lines = [_without(names, line[:READ_MAX].strip()) for line in lines if line]
    place = f" in {stack[0]}" if stack else ""
    for line in lines:
        if found := next(filter(None, (pattern.search(line) for pattern in ASSERTIONS)), None):
            function = function_name(found.groupdict().get("function") or "")
            return failed_assertion(found["condition"]) + (f" in {function}" if function else place)
        if announced := _announced(line):
            return announced + place
    if signal:
        return signal + place + (f", called by {stack[1]}" if len(stack) > 1 else "")
    errors = (gist(line) for line in lines if IS_ERROR.search(line) and not IS_ROUTINE.search(line))
    ending = "exit" if status is None else f"exit status {status}"
    return f"{ending}: {next(errors, '')}".removesuffix(": ") + place


def failed_assertion(condition: str) -> str:
    """A condition is source code, so its numbers and quotations do not vary."""
    return f'assertion "{" ".join(condition.split())[:MESSAGE_MAX]}" failed'


def exception(text: str, names: Iterable[str] = ()) -> str:
    """Describe an exception that is given as ``Type: message``."""
    name, _, message = text[:READ_MAX].partition(":")
    return f"{name}: {gist(_without(names, message))}".removesuffix(": ")


def _without(names: Iterable[str], text: str) -> str:
    """Remove the names of nodes. Those with a digit go with all other numbers."""
    for name in names:
        if not any(map(str.isdigit, name)):
            text = re.sub(rf"(?<![\w-]){re.escape(name)}(?![\w-])", GAP, text)
    return text


def _announced(line: str) -> str:
    for pattern, label in ANNOUNCEMENTS:
        if found := pattern.search(line):
            parts = found.groupdict()
            message = gist(parts.get("old") or parts["message"] or "")
            return f"{label or parts['label']}: {message}".removesuffix(": ")
    return ""


def description(line: str) -> str:
    """Return the message and error of a structured log line, or else the line."""
    with suppress(msgspec.MsgspecError, RecursionError):
        fields = msgspec.json.decode(line.encode(errors="replace"), type=dict[str, object])
        return ": ".join(str(fields[name]) for name in FIELDS if fields.get(name)) or line
    return ": ".join(FIELD.findall(line)).replace('\\"', '"') or line


def gist(line: str) -> str:
    """Return a message without the beginning of its log line, and with a ``GAP`` for whatever varies."""
    text = LEVEL.sub("", description(line))
    text = GAPS.sub(GAP, VARYING.sub(GAP, _replace_nested(ENCLOSED, GAP, text)))
    text = " ".join(re.sub(r"^[^\w`(]+|[^\w`)]+$", "", text).split())
    return text if len(text) <= MESSAGE_MAX else f"{text[: MESSAGE_MAX // 2]}{GAP}{text[-MESSAGE_MAX // 2 :]}"


def function_name(signature: str) -> str:
    """Return ``Log::append`` for a signature such as ``int Log<T>::append(int) [with T = int]``."""
    signature = re.sub(r"(?:\(anonymous namespace\)|\{anonymous\})::|\[abi:\w+\]", "", signature)
    name = _replace_nested(TEMPLATE_ARGUMENTS, "", signature).partition("(")[0]
    return name.strip().rpartition(" ")[2].lstrip("*&")


def _replace_nested(pattern: re.Pattern[str], replacement: str, text: str) -> str:
    count = 1
    while count:
        text, count = pattern.subn(replacement, text)
    return text
