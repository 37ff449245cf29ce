"""Follows a page of the manual, as its reader would.

- A block of code whose first line is a comment with a path is that file.
- A link with the name of a file in a directory of ``examples/`` tells the reader to copy that file.
- In blocks of ``sh``, each line is a command that must return 0, or N if ``# exit N`` follows it.
- The commands must print each line in a block of ``output``, apart from its numbers and what ``...`` stands for.
"""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

from tests.command_line import Call, Called

DOCS = Path(__file__).parents[2] / "docs"

FILE = re.compile(r"^```(?:python|yaml|toml|dockerfile)\n# (\S+)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
COMMANDS = re.compile(r"^```sh\n(.*?)^```$", re.MULTILINE | re.DOTALL)
EXAMPLE = re.compile(r"\[((?:\w+/)*([\w.]+))\]\((\.\./examples/\w+/\2)\)")
OUTPUT = re.compile(r"^```output\n(.*?)^```$", re.MULTILINE | re.DOTALL)
PLAIN = re.compile(r"splitbrain [\w ,.:=/-]+")
"""a command of ours that needs no shell"""


def text(page: str) -> str:
    return (DOCS / page).read_text(encoding="utf-8")


def files(page: str) -> dict[str, str]:
    """Return the files that a page shows, by path."""
    return dict(FILE.findall(text(page)))


def commands(page: str) -> list[str]:
    return "".join(COMMANDS.findall(text(page))).splitlines()


def is_printed(shown: str, output: str) -> bool:
    """Return whether a line of ``output`` contains the line that a page shows."""

    def plain(line: str) -> str:
        return re.sub(r"\d+([,.]\d+)*", "0", " ".join(line.split()))

    pattern = ".*".join(re.escape(plain(part)) for part in shown.split("..."))
    return any(re.search(pattern, plain(line)) for line in output.splitlines())


def write(page: str, folder: Path) -> None:
    """Write the files that a page shows, and the examples that it tells the reader to copy."""
    examples = {path: text(source) for path, _, source in EXAMPLE.findall(text(page))}
    for path, content in (examples | files(page)).items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_text(content, encoding="utf-8")


def check_output(page: str, output: str) -> None:
    """Assert that ``output`` has each line that the page shows."""
    for shown in "".join(OUTPUT.findall(text(page))).splitlines():
        assert is_printed(shown, output), f"not printed: {shown}\n{output}"


def _execute(line: str, folder: Path, call: Call | None) -> Called:
    if call is not None and PLAIN.fullmatch(line):
        return call(*shlex.split(line)[1:])
    environment = {**os.environ, "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    done = subprocess.run(
        ["sh", "-c", line], cwd=folder, env=environment, capture_output=True, text=True, check=False
    )
    return Called(done.returncode, done.stdout, done.stderr)


def follow(
    page: str, folder: Path, call: Call | None = None, *, campaign_flags: tuple[str, str] = ("", "")
) -> int:
    """Run the page's commands in a folder, in order. Returns how many there are.

    With ``call``, which must work in that folder, our commands run in this process and need not import everything
    again. ``campaign_flags`` are added to each ``splitbrain run``, to make it shorter: the first if it must pass,
    the second if it must fail.
    """
    output = ""
    for command in commands(page):
        line, _, code = command.partition("  # exit ")
        if line.startswith("splitbrain run "):
            line += f" {campaign_flags[bool(code)]}"
        done = _execute(line, folder, call)
        assert done.code == int(code or 0), f"{command}\n{done.out}{done.err}"
        output += done.out
    check_output(page, output)
    return len(commands(page))
