"""Finds the changed lines of code in a source file of Go, C, C++ or Rust. Comments and indentation do not count."""

from __future__ import annotations

import re
from difflib import SequenceMatcher
from pathlib import PurePosixPath
from typing import NamedTuple

from pygments.lexers import get_lexer_by_name
from pygments.token import Comment, String


class Language(NamedTuple):
    lexer: str
    remedy: str
    """how a build gets line tables; empty for a header, which may have no code of its own"""


WITH_G = "compile with -g, do not strip the program, and let -ffile-prefix-map map only the repository's root, to `.`"
LANGUAGES = {
    ".go": Language("go", "build without -s and -w in -ldflags"),
    ".rs": Language(
        "rust", "build with CARGO_PROFILE_RELEASE_DEBUG=1 or rustc -g, and do not strip the program"
    ),
    ".c": Language("c", WITH_G),
    **dict.fromkeys((".cc", ".cpp", ".cxx"), Language("cpp", WITH_G)),
    **dict.fromkeys((".h", ".hh", ".hpp", ".hxx"), Language("cpp", "")),
}
PUNCTUATION = re.compile(r"(?:[\s{}()\[\];,]|\belse\b)*")
"""A line with nothing else has no effect of its own, and compilers attribute the code of others to it."""
SHORTEST_FUNCTION = 3
"""the lines of a heading, one statement and a brace"""


class SourceLine(NamedTuple):
    number: int
    code: str
    indentation: int

    @property
    def is_indented(self) -> bool:
        return self.indentation > 0


def language_of(name: str) -> Language | None:
    return LANGUAGES.get(PurePosixPath(name).suffix)


def changed_lines(language: Language, before: bytes, after: bytes) -> list[int]:
    """Return the numbers of the lines that are new or different, and of those beside deleted statements."""
    old, new = _code(language, before), _code(language, after)
    matcher = SequenceMatcher(None, [one.code for one in old], [one.code for one in new], autojunk=False)
    found: list[SourceLine] = []
    for action, first, last, start, stop in matcher.get_opcodes():
        if action == "equal":
            continue
        added, deleted = _with_effect(new[start:stop]), _with_effect(old[first:last])
        if added:
            found += added
        elif deleted and all(one.is_indented for one in deleted):  # so they are no whole definition
            found += _with_effect(new[stop : stop + 1]) or _preceding(new[:start], deleted[0])
    return sorted({one.number for one in found})


def opening_braces(source: bytes) -> dict[int, int]:
    """Map each function's heading to the brace below it, to which compilers attribute the function's entry."""
    lines = enumerate(source.split(b"\n"), 1)
    return {number - 1: number for number, line in lines if line.rstrip() == b"{"}


def go_functions(source: bytes) -> list[range]:
    """Return the lines of each function in a formatted Go file that must have instructions if it is linked.

    A single statement may vanish where it is inlined, and ``//line`` attributes instructions to another file.
    """
    if b"//line " in source:
        return []
    functions, first = [], None
    for line in _code(LANGUAGES[".go"], source):
        if line.is_indented:
            continue
        if line.code.startswith("func "):
            first = line.number
        elif line.code == "}" and first is not None:
            functions.append(range(first, line.number + 1))
        if not line.code.endswith(("{", "(", ",", ":")) or line.code.startswith(("type ", "var ", "const ")):
            first = None
    return [lines for lines in functions if len(lines) > SHORTEST_FUNCTION]


def _preceding(earlier: list[SourceLine], deleted: SourceLine) -> list[SourceLine]:
    """Return the last earlier statement, if any, that is not in a nested block, which may never be entered."""
    return [one for one in _with_effect(earlier) if one.indentation <= deleted.indentation][-1:]


def _with_effect(lines: list[SourceLine]) -> list[SourceLine]:
    return [one for one in lines if not PUNCTUATION.fullmatch(one.code)]


def _code(language: Language, source: bytes) -> list[SourceLine]:
    """Return the lines that have more than comments."""
    text = source.decode("utf-8-sig", "replace").replace("\r", "") + "\n"
    parts = []
    for _, kind, part in get_lexer_by_name(language.lexer).get_tokens_unprocessed(text):
        is_comment = kind in Comment and kind not in (Comment.Preproc, Comment.PreprocFile)
        is_documentation = kind in String.Doc
        if is_comment or is_documentation:
            parts.append("\n" * part.count("\n"))
        else:  # a line inside a string begins no definition, so it is indented
            parts.append(part.replace("\n", "\n ") if kind in String else part)
    lines = enumerate("".join(parts).split("\n"), 1)
    return [
        SourceLine(number, " ".join(line.split()), _indentation(line))
        for number, line in lines
        if line.strip()
    ]


def _indentation(line: str) -> int:
    spaced = line.expandtabs()
    return len(spaced) - len(spaced.lstrip())
