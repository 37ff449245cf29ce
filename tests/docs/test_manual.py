"""What holds for the manual as a whole: its commands exist, its tables match the code, and it has no lab notes."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import cache

import pytest
import typer

from harness.cli.app import app_of
from harness.running.clients.caller import DEFINITE
from nodes import kernel
from pytest_splitbrain import PACKAGES
from tests.docs import pages

ROOT = pages.DOCS.parent
MANUAL = [ROOT / "README.md", *sorted(pages.DOCS.glob("*.md"))]
BESIDE_CODE = [page for name in (*PACKAGES, "examples") for page in sorted((ROOT / name).rglob("README.md"))]

COMMAND = re.compile(r"(?:^ *(?:\$ )?|`)splitbrain ([a-z][^`#|;\n]*)", re.MULTILINE)
QUOTED = re.compile(r"""'[^']*'|"[^"]*\"""")
COMMIT = re.compile(
    r"(?<!run )(?<!replay )(?<!shrink )(?<![\w/.-])(?=[0-9]*[a-f])(?=[a-f]*[0-9])[0-9a-f]{7,8}\b"
)
HARDWARE = re.compile(r"load average|EPYC|x86-64 cores")


@cache
def command_line():
    return typer.main.get_command(app_of([]))


def unknown_words(text: str) -> Iterator[str]:
    """Yield the subcommands and flags in a page's ``splitbrain`` commands that the command line does not have."""
    for line in COMMAND.findall(text.replace("\\\n", " ")):
        command = command_line()
        for word in QUOTED.sub("", line).partition(" -- ")[0].split():
            flags = {flag for param in command.params for flag in (*param.opts, *param.secondary_opts)}
            if word.startswith("--"):
                if word.partition("=")[0] not in {*flags, "--help"}:
                    yield word
            elif word in getattr(command, "commands", ()):
                command = command.commands[word]
            elif hasattr(command, "commands") and re.fullmatch("[a-z-]+", word):
                yield word


def test_every_command_and_flag_exists():
    texts = {
        page: page.read_text(encoding="utf-8") for page in (*MANUAL, *BESIDE_CODE, ROOT / "CONTRIBUTING.md")
    }
    assert [f"{page}: {word}" for page, text in texts.items() for word in unknown_words(text)] == []


@pytest.mark.parametrize(
    ("text", "unknown"),
    [
        ("    splitbrain test --seed 1 --option 'a=--b' --sead 2  # --comment", ["--sead"]),
        ("Run `splitbrain cluster upp` or `splitbrain cluster up --nodes 3`.", ["upp"]),
        ("    splitbrain hunt --first \\\n        --schedule x", ["--schedule"]),
    ],
)
def test_a_wrong_command_is_found(text, unknown):
    assert list(unknown_words(text)) == unknown


def test_the_error_codes_are_those_of_the_nodes():
    rows = dict(re.findall(r"^\| (\d+) \| [^|]+ \| (\w+) \|", pages.text("errors.md"), re.MULTILINE))
    assert {int(code) for code, effect in rows.items() if effect == "No"} == DEFINITE
    assert {int(code) for code, effect in rows.items() if effect != "No"} == {kernel.TIMEOUT, kernel.CRASH}


def test_each_version_begins_with_a_summary_and_its_upgrade_steps():
    _, *versions = re.split(r"^## .*\n\n", pages.text("../CHANGELOG.md"), flags=re.MULTILINE)
    for version in versions:
        summary, _, sections = version.partition("### ")
        assert 0 < len(summary.split()) < 100
        assert not sections or sections.startswith("Before you upgrade")


def test_the_readme_is_short():
    assert len(pages.text("../README.md").splitlines()) < 100


def test_the_hand_written_reference_pages_are_short():
    """Leave things out, or move a maintainer's rules beside their code. Tutorials and guides have no limit."""
    names = ("api", "commands", "errors", "formats", "measurements", "stability")
    assert sum(len(pages.text(f"{name}.md").split()) for name in names) < 7_000


def test_each_earlier_version_names_its_commit():
    _, _, *earlier = re.split(r"^## .*\n\n", pages.text("../CHANGELOG.md"), flags=re.MULTILINE)
    assert all(re.match(r"Commit `[0-9a-f]{7,}`", version) for version in earlier)


def test_no_page_names_a_commit():
    texts = {page: page.read_text(encoding="utf-8") for page in MANUAL}
    assert [f"{page}: {commit}" for page, text in texts.items() for commit in COMMIT.findall(text)] == []


def test_only_the_page_of_measurements_names_hardware():
    found = [page.name for page in MANUAL if HARDWARE.search(page.read_text(encoding="utf-8"))]
    assert found == ["measurements.md"]
