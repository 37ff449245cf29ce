"""Finds the images that a Dockerfile uses."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import NamedTuple

COMMENT = re.compile(r"^[ \t]*#.*\n", re.MULTILINE)
HEREDOC = re.compile(
    r"""(?<!<)<<-?(["']?)([A-Za-z_]\w*)\1.*\n(?P<body>(?:.*\n)*?[ \t]*\2)\r?$""", re.MULTILINE
)
BACKTICK = re.compile(r"(?:#.*\n)*?#\s*escape\s*=\s*`", re.IGNORECASE)
INSTRUCTION = re.compile(
    r"^[ \t]*(FROM|ARG|COPY|RUN)((?:[ \t]+--\S+)*)[ \t]+(\S+)(.*)", re.MULTILINE | re.IGNORECASE
)
SOURCE = re.compile(r"""(?:--|[=,])from=["']?([^\s,"']+)""")
ASSIGNMENT = re.compile(r"""(\w+)(?:=("[^"]*"|'[^']*'|\S*))?""")
VARIABLE = re.compile(r"\$(?:(\w+)|\{(\w+)(?::?([-+?])([^${}]*))?\})")
UNKNOWN = "\0"
"""stands for a variable that only the builder knows, such as TARGETARCH"""
AUTOMATIC = re.compile(r"(?:BUILD|TARGET)(?:PLATFORM|OS|ARCH|VARIANT)")


class Reference(NamedTuple):
    """The name of an image or a stage, with its variables expanded, and where it is in the text."""

    name: str
    start: int
    end: int


class _Stage(NamedTuple):
    name: str
    base: Reference
    sources: list[Reference]


def images(text: str, arguments: Mapping[str, str], target: str = "") -> list[Reference]:
    """Return the images that the stage ``target``, or else the last stage, starts from, copies from or mounts."""
    stages = _stages(text, arguments)
    names = [stage.name for stage in stages]
    needed = [names.index(target.lower()) if target and target.lower() in names else len(stages) - 1]
    found = []
    for number in needed if stages else ():  # grows while it is read
        stage = stages[number]
        for used in (stage.base, *stage.sources):
            visible, name = names[:number] if used is stage.base else names, used.name.lower()
            others = [n for n, other in enumerate(visible) if name in (other, str(n)) or UNKNOWN in name]
            needed += [other for other in others if other not in needed]
            if not others:
                found.append(used)
    return sorted(found, key=lambda used: used.start)


def _stages(text: str, arguments: Mapping[str, str]) -> list[_Stage]:
    stages: list[_Stage] = []
    variables: dict[str, str] = {}
    for line in INSTRUCTION.finditer(_instructions_only(text)):
        keyword, _, first, rest = line.groups()
        if keyword.upper() == "FROM":
            base = Reference(_expanded(first, variables), *line.span(3))
            stages.append(_Stage("".join(rest.lower().split()[1:2]), base, []))
        elif stages:
            sources = SOURCE.finditer(line.string, *line.span(2))
            stages[-1].sources.extend(
                Reference(_expanded(one[1], variables), *one.span(1)) for one in sources
            )
        elif keyword.upper() == "ARG":
            for name, default in ASSIGNMENT.findall(first + rest):
                if name in arguments or default:
                    variables[name] = arguments.get(name, _expanded(default, variables))
    return stages


def _instructions_only(text: str) -> str:
    """Put each instruction on one line. Comments, here-documents and line continuations become as many spaces."""

    def blank(found: re.Match[str]) -> str:
        start = found.start("body" if found.re is HEREDOC else 0)
        return found.string[found.start() : start].ljust(len(found[0]))

    continuation = re.compile(("`" if BACKTICK.match(text) else r"\\") + r"[ \t]*\r?\n\s*")
    for pattern in (COMMENT, HEREDOC, continuation):
        text = pattern.sub(blank, text)
    return text


def _expanded(word: str, variables: Mapping[str, str]) -> str:
    def value(found: re.Match[str]) -> str:
        name, operator, other = found[1] or found[2], found[3], found[4]
        own = variables.get(name, UNKNOWN if AUTOMATIC.fullmatch(name) else "").replace("$", "")
        return (own and other) if operator == "+" else (own or other) if operator == "-" else own

    while (simpler := VARIABLE.sub(value, word)) != word:  # from the innermost outwards
        word = simpler
    return word.replace('"', "").replace("'", "")
