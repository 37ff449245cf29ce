"""Finds the images that a Dockerfile uses, and the files of its context."""

from __future__ import annotations

import posixpath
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
READING = re.compile(
    r"^[ \t]*(?:ONBUILD[ \t]+)?(COPY|ADD|RUN)((?:[ \t]+--\S+)*)[ \t]+(.*)", re.MULTILINE | re.IGNORECASE
)
EVERYTHING = "**"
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
    start: int


def images(text: str, arguments: Mapping[str, str], target: str = "") -> list[Reference]:
    """Return the images that the stage ``target``, or else the last stage, starts from, copies from or mounts."""
    _, found = _needed(_stages(text, arguments), target)
    return sorted(found, key=lambda used: used.start)


def used_text(text: str, arguments: Mapping[str, str], target: str = "") -> str:
    """Return a Dockerfile without the stages that ``target`` does not need."""
    stages = _stages(text, arguments)
    needed, _ = _needed(stages, target)
    starts = [*(stage.start for stage in stages), len(text)]
    return text[: starts[0]] + "".join(text[starts[n] : starts[n + 1]] for n in sorted(needed))


def context_paths(text: str) -> list[str]:
    """Return patterns for the paths that a Dockerfile copies or mounts from its context. They may match too much."""
    found = []
    for keyword, flags, rest in READING.findall(_instructions_only(text)):
        if keyword.upper() == "RUN":
            mounts = (dict(re.findall(r"(\w+)=([^,]*)", one)) for one in re.findall(r"--mount=(\S+)", flags))
            binds = (mount for mount in mounts if mount.get("type", "bind") == "bind" and "from" not in mount)
            found += [mount.get("source", mount.get("src", ".")) for mount in binds]
        elif not SOURCE.search(flags):
            found += (re.findall(r'"([^"]*)"', rest) if rest.startswith("[") else rest.split())[:-1]
    paths = (posixpath.normpath(f"/{path}").strip("/") for path in found)
    return [path if path and not re.search(r"""[$"'\\]""", path) else EVERYTHING for path in paths]


def _needed(stages: list[_Stage], target: str) -> tuple[list[int], list[Reference]]:
    """Return the numbers of the stages that ``target`` needs, and the images that these use."""
    if not stages:
        return [], []
    names = [stage.name for stage in stages]
    needed = [names.index(target.lower()) if target and target.lower() in names else len(stages) - 1]
    found = []
    for number in needed:  # grows while it is read
        stage = stages[number]
        for used in (stage.base, *stage.sources):
            visible, name = names[:number] if used is stage.base else names, used.name.lower()
            others = [n for n, other in enumerate(visible) if name in (other, str(n)) or UNKNOWN in name]
            needed += [other for other in others if other not in needed]
            if not others:
                found.append(used)
    return needed, found


def _stages(text: str, arguments: Mapping[str, str]) -> list[_Stage]:
    stages: list[_Stage] = []
    variables: dict[str, str] = {}
    for line in INSTRUCTION.finditer(_instructions_only(text)):
        keyword, _, first, rest = line.groups()
        if keyword.upper() == "FROM":
            base = Reference(_expanded(first, variables), *line.span(3))
            stages.append(_Stage("".join(rest.lower().split()[1:2]), base, [], line.start()))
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
