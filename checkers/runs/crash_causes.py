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

C_ASSERTION = re.compile(r":\d+: .*: Assertion `.*' failed\.|Assertion failed: .* \(\S+: \w+: \d+\)")
"""exactly what ``assert`` of glibc or musl prints. Checks that release builds keep have other forms"""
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
HEAP_CHECK = (
    r"^(?:(?:free|malloc\w*|realloc|munmap_chunk)\(\): (?:invalid|double|corrupted|unaligned|unsorted)|"
    r"double free or corruption \(|corrupted (?:size vs\. prev_size|double-linked list)|"
    r"\*\*\* [a-z ]+ detected \*\*\*)"
)
"""begins the messages with which glibc aborts a program that has damaged its memory"""
ANNOUNCEMENTS = tuple(
    (re.compile(pattern), label)
    for pattern, label in (
        (r"panicked at (?:'(?P<old>.*)', \S+$|\S+ ?(?P<message>.*))", "panic"),
        (r"Guru Meditation: (?P<message>.*?)(?: #\S+)?$", "panic"),
        (r"(?:^panic:|\bPANIC:) +(?:runtime error: )?(?P<message>.*)", "panic"),
        (r"^(?:fatal (?:runtime )?error|FATAL ERROR): (?P<message>.*)", "fatal error"),
        (r"(?P<label>\w+Sanitizer): (?!SEGV)(?P<message>[a-zA-Z -]+?)(?= on | \(|:|$)", ""),
        (r"^terminate called after throwing .*? '(?P<label>.*?)'(?: +what\(\):(?P<message>.*))?", ""),
        (rf"(?P<message>{HEAP_CHECK}.*|^terminate called .*)", "abort"),
    )
)
"""How programs say why they abort, and what to call that. The first that matches counts."""
THREAD = r'(?:Exception in thread (?:".*?"|.*?:)|Process .*?:|Unhandled exception\.) '
EXCEPTIONS = tuple(
    (re.compile(pattern), "")
    for pattern in (
        rf"^(?:{THREAD})?(?:[\w$]+\.)*(?P<label>[\w$]*(?:Error|Exception))(?: \[\w+\])?(?::(?P<message>.*)|$)",
        rf"^{THREAD}(?:[\w$]+\.)*(?P<label>[\w$]+)(?P<message>.*)",
        r"\.rb:\d+:in \S.*?': (?P<message>.*) \((?P<label>[\w:]+)\)$",
    )
)
SOURCE_FILE = re.compile(r"panicked at (?:'.*', )?(?:\S*/)?(\w+\.rs):")
"""is all that Rust says about the place of a panic, unless it prints a stack"""
ABORTING_SIGNALS = ("SIGABRT", "SIGILL", "SIGTRAP")
REDIS = re.compile(r"' is not true$|Guru Meditation: ")
"""After these, older versions of Redis end themselves with a segmentation fault."""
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
    r"\b[a-f]{8,}\b|(?<==)[^\s,)]+|\b(?:true|false|True|False)\b|with (?:length|capacity) \d+"
)
GAPS = re.compile(rf"\(\W*{GAP}\W*\)|{GAP}(?:[^\w()]*{GAP})*")
EDGES = re.compile(rf"^[^\w`(]+|(?<=[\w`)])(?! {GAP})[^\w`)]+$|(?<= {GAP})[^\w`)]+$")
"""the punctuation and gaps around a message, except for a gap that ends its sentence"""
TEMPLATE_ARGUMENTS = re.compile(r"(?<=\w)(?:::)?<[^<>]*>")


def cause(
    *,
    reports: Sequence[str] = (),
    last_words: str = "",
    signal: str = "",
    status: int | None = None,
    stack: Sequence[str] = (),
    names: Sequence[str] = (),
) -> str:
    """Return the cause of a crash or an exit.

    ``reports`` are the lines in which a crash was reported, in order, whereas ``last_words`` may be about something
    else. ``stack`` has the program's own functions, the innermost first. ``names`` are those of the nodes.
    """
    place = f" in {stack[0]}" if stack else ""
    candidates = [(line, ANNOUNCEMENTS + EXCEPTIONS) for line in reports]
    if not signal:
        candidates.append((last_words, ANNOUNCEMENTS + EXCEPTIONS))
    elif signal in ABORTING_SIGNALS or REDIS.search(last_words):
        candidates.append((last_words, ANNOUNCEMENTS))
    for whole, forms in candidates:
        line = whole[:READ_MAX].strip()
        file = SOURCE_FILE.search(line)
        where = place or (f" in {file[1]}" if file else "")
        if found := next(filter(None, (pattern.search(line) for pattern in ASSERTIONS)), None):
            function = function_name(found.groupdict().get("function") or "")
            return failed_assertion(found["condition"]) + (f" in {function}" if function else where)
        if announced := _announced(line, forms, names):
            return announced + where
    if signal:
        return signal + place + (f", called by {stack[1]}" if len(stack) > 1 else "")
    ending = "exit" if status is None else f"exit status {status}"
    is_error = IS_ERROR.search(last_words) and not IS_ROUTINE.search(last_words)
    return f"{ending}: {gist(last_words, names)}".removesuffix(": ") + place if is_error else ending


def is_exit(cause: str) -> bool:
    """Return whether a cause is that of a plain exit."""
    return re.match(r"exit\b", cause) is not None


def is_signal(cause: str) -> bool:
    """Return whether a cause is a signal about which the program said nothing."""
    return re.match(r"SIG[A-Z]+\b|signal \d", cause) is not None


def is_c_assertion(line: str) -> bool:
    """Return whether a line reports a failed ``assert`` of C or C++."""
    return C_ASSERTION.search(line[:READ_MAX]) is not None


def failed_assertion(condition: str) -> str:
    """A condition is source code, so its numbers and quotations do not vary."""
    return f'assertion "{" ".join(condition.split())[:MESSAGE_MAX]}" failed'


def exception(text: str, names: Sequence[str] = ()) -> str:
    """Describe an exception that is given as ``Type: message``."""
    name, _, message = text.partition(":")
    return f"{name}: {gist(message, names)}".removesuffix(": ")


def _announced(line: str, forms: Iterable[tuple[re.Pattern[str], str]], names: Sequence[str]) -> str:
    for pattern, label in forms:
        if found := pattern.search(line):
            parts = found.groupdict()
            message = gist(parts.get("old") or parts["message"] or "", names)
            return f"{label or parts['label']}: {message}".removesuffix(": ")
    return ""


def description(line: str) -> str:
    """Return the message and error of a structured log line, or else the line."""
    with suppress(msgspec.MsgspecError, RecursionError):
        fields = msgspec.json.decode(line.encode(errors="replace"), type=dict[str, object])
        return ": ".join(str(fields[name]) for name in FIELDS if fields.get(name)) or line
    return ": ".join(FIELD.findall(line)).replace('\\"', '"') or line


def gist(line: str, names: Sequence[str] = ()) -> str:
    """Return a message without the beginning of its log line, and with a ``GAP`` for whatever varies."""
    text = LEVEL.sub("", description(line)[:READ_MAX])
    for name in names:
        text = re.sub(rf"(?<![\w./-]){re.escape(name)}(?![\w./-])", GAP, text)
    text = GAPS.sub(GAP, VARYING.sub(GAP, _replace_nested(ENCLOSED, GAP, text)))
    text = " ".join(EDGES.sub("", text).split())
    return text if len(text) <= MESSAGE_MAX else f"{text[: MESSAGE_MAX // 2]}{GAP}{text[-MESSAGE_MAX // 2 :]}"


def function_name(signature: str) -> str:
    """Return ``Log::append`` for a signature such as ``int db::Log<T>::append(int) [with T = int]``."""
    signature = re.sub(r"(?:\(anonymous namespace\)|\{anonymous\})::|\[abi:\w+\]", "", signature)
    name = _replace_nested(TEMPLATE_ARGUMENTS, "", signature).partition("(")[0]
    return "::".join(name.strip().rpartition(" ")[2].lstrip("*&").split("::")[-2:])


def _replace_nested(pattern: re.Pattern[str], replacement: str, text: str) -> str:
    count = 1
    while count:
        text, count = pattern.subn(replacement, text)
    return text
