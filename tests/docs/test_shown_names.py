"""Every import, name, command and flag that the manual shows exists. These are what users' programs may rely on."""

import re
from collections.abc import Iterator
from functools import cache
from importlib.util import find_spec
from pkgutil import resolve_name

import pytest
import typer

from harness.cli.app import app_of
from pytest_splitbrain import PACKAGES
from tests.docs import pages

ROOT = pages.DOCS.parent
PAGES = [
    ROOT / "README.md",
    ROOT / "CONTRIBUTING.md",
    *sorted(pages.DOCS.glob("*.md")),
    *(page for name in (*PACKAGES, "examples") for page in sorted((ROOT / name).rglob("README.md"))),
]

MODULE = rf"(?:{'|'.join(PACKAGES)})\b(?:\.\w+)*"
FROM_IMPORT = re.compile(rf"\bfrom ({MODULE}) import (?:\(([^)]*)\)|([\w, ]+))")
IMPORT = re.compile(rf"(?:^ *|`)import ({MODULE})", re.MULTILINE)
NAMES_IN_MODULE = re.compile(rf"\| ((?:`\w+`(?:, | and )?)+) in `({MODULE})` \|")
"""a row of the stable interfaces"""
DOTTED = re.compile(r"(?<![\w./-])splitbrain(?:\.[A-Za-z]\w*)+")
NOT_PYTHON = re.compile(r"splitbrain\.(toml|yaml|harness|systems|nemeses|lies)")
"""files, the label of containers, and groups of entry points"""
PROGRAM = re.compile(rf"\bpython3? -m ({MODULE})")

COMMAND = re.compile(r"(?:^ *(?:\$ )?|`)splitbrain ([a-z][^`#|;\n]*)", re.MULTILINE)
QUOTED = re.compile(r"""'[^']*'|"[^"]*\"""")
LONE_FLAG = re.compile(r"`(--[a-z][a-z-]*)")
ARGPARSE_FLAG = re.compile(r'(?:add_argument|addoption)\(\s*"--([a-z-]+)"')
OTHERS_FLAGS = {"--cov", "--lf", "--pdb", "--env-file", "--dashboard-address", "--no-dashboard"}
"""flags of pytest, Compose and Dask"""
ABOUT_OTHER_PROGRAMS = {"differences.md", "store.md", "measurements.md", "CONTRIBUTING.md"}
"""pages that name many flags of other programs, so that only their ``splitbrain`` commands are checked"""


def imported_names(text: str) -> Iterator[str]:
    """Yield the dotted names in our packages that a page imports or mentions."""
    for module, in_brackets, in_line in FROM_IMPORT.findall(text):
        yield from (
            f"{module}.{name.split()[0]}" for name in (in_brackets or in_line).split(",") if name.strip()
        )
    for names, module in NAMES_IN_MODULE.findall(text):
        yield from (f"{module}.{name}" for name in re.findall(r"`(\w+)`", names))
    yield from IMPORT.findall(text)
    yield from (name for name in DOTTED.findall(text) if not NOT_PYTHON.fullmatch(name))


def unknown_names(text: str) -> Iterator[str]:
    for name in imported_names(text):
        try:
            resolve_name(name)
        except ImportError, AttributeError:
            yield name
    yield from (module for module in PROGRAM.findall(text) if find_spec(module) is None)


@cache
def command_line():
    return typer.main.get_command(app_of([]))


def flags_of(command) -> set[str]:
    return {"--help", *(flag for param in command.params for flag in (*param.opts, *param.secondary_opts))}


@cache
def all_flags() -> set[str]:
    """Return the flags of all commands, and those of the plugin and the programs that use argparse."""
    flags, commands = set(), [command_line()]
    for command in commands:  # grows while it is read
        flags |= flags_of(command)
        commands += getattr(command, "commands", {}).values()
    for package in (*PACKAGES, "pytest_splitbrain"):
        for file in (ROOT / package).rglob("*.py"):
            names = ARGPARSE_FLAG.findall(file.read_text("utf-8"))
            flags.update(f"--{prefix}{name}" for name in names for prefix in ("", "no-"))
    return flags


def unknown_words(text: str) -> Iterator[str]:
    """Yield the subcommands and flags in a page's ``splitbrain`` commands that the command line does not have."""
    for line in COMMAND.findall(text.replace("\\\n", " ")):
        command = command_line()
        for word in QUOTED.sub("", line).partition(" -- ")[0].split():
            if word.startswith("--"):
                if word.partition("=")[0] not in flags_of(command):
                    yield word
            elif word in getattr(command, "commands", ()):
                command = command.commands[word]
            elif hasattr(command, "commands") and re.fullmatch("[a-z-]+", word):
                yield word


def unknown(text: str, page: str = "") -> list[str]:
    lone_flags = [] if page in ABOUT_OTHER_PROGRAMS else LONE_FLAG.findall(text)
    unknown_flags = [flag for flag in lone_flags if flag not in all_flags() | OTHERS_FLAGS]
    return [*unknown_names(text), *unknown_words(text), *unknown_flags]


def test_everything_that_the_manual_shows_exists():
    found = [f"{page}: {word}" for page in PAGES for word in unknown(page.read_text("utf-8"), page.name)]
    assert found == []


@pytest.mark.parametrize(
    ("text", "wrong"),
    [
        ("    splitbrain test --seed 1 --option 'a=--b' --sead 2  # --comment", ["--sead"]),
        ("Run `splitbrain cluster upp` or `splitbrain cluster up --nodes 3`.", ["upp"]),
        ("    splitbrain hunt --first \\\n        --schedule x", ["--schedule"]),
        ("Add `--minutes 5`, `--splitbrain-seed` or `--minuets 5`.", ["--minuets"]),
        ("from splitbrain import Promises, Promise as P", ["splitbrain.Promise"]),  # data
        ("from splitbrain.faults import (\n    Family,\n    Gone,\n)", ["splitbrain.faults.Gone"]),
        ("import harness.spec\nimport nodes.tcp", ["harness.spec"]),
        ("Call `splitbrain.run`, not `splitbrain.adapters.run`.", ["splitbrain.adapters.run"]),
        ("| `check` and `judge` in `checkers` | here |", ["checkers.judge"]),
        ("    python -m nodes.tcp.asks", ["nodes.tcp.asks"]),
    ],
)
def test_a_wrong_name_is_found(text, wrong):
    assert unknown(text) == wrong
