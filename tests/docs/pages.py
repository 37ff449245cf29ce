"""Follows a page of the manual, as its reader would.

A block of code whose first line is a comment with a path is that file. In blocks of ``sh`` each line is a command
that must return 0, or N if ``# exit N`` follows it.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

DOCS = Path(__file__).parents[2] / "docs"

FILE = re.compile(r"^```(?:python|yaml|toml|dockerfile)\n# (\S+)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
COMMANDS = re.compile(r"^```sh\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def text(page: str) -> str:
    return (DOCS / page).read_text(encoding="utf-8")


def files(page: str) -> dict[str, str]:
    """Return the files that a page shows, by path."""
    return dict(FILE.findall(text(page)))


def write(page: str, folder: Path) -> None:
    for path, content in files(page).items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_text(content, encoding="utf-8")


def follow(page: str, folder: Path) -> int:
    """Run the page's commands in a folder, in order. Returns how many there are."""
    environment = {**os.environ, "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    commands = "".join(COMMANDS.findall(text(page))).splitlines()
    for command in commands:
        line, _, code = command.partition("  # exit ")
        done = subprocess.run(
            ["sh", "-c", line], cwd=folder, env=environment, capture_output=True, text=True, check=False
        )
        assert done.returncode == int(code or 0), f"{command}\n{done.stdout}{done.stderr}"
    return len(commands)
