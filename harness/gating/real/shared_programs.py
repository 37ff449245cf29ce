"""Refuses a command whose program belongs to neither build, because the gate would compare it with itself."""

from __future__ import annotations

import os
import re
import shutil
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

from harness.errors import UsageError
from harness.gating.real.builds import is_program
from harness.gating.real.subject import Subject
from harness.live.third_party.versions import NAME_CHARACTER, SCRIPT_BYTES, Version
from harness.planning.compose_upgrades import is_generated_directory

SHELL, COMMENT = re.compile(r"#!.*sh\b"), re.compile(r"(^|\s)#.*")
ABSOLUTE = re.compile(rf"""[\s=]["']?(/{NAME_CHARACTER}+)""")
COMMAND = re.compile(r"(?:(?<!\\\n)^|[;&|]|\bexec\s)[ \t]*(?!exec\s)([\w.-]+)(?!\S)", re.MULTILINE)


def reject_shared(subject: Subject, command: Sequence[str], run: Path) -> None:
    """Check the command of a base's node in the directory ``run``. Raises UsageError."""
    base = Version(subject.base)
    if base.repository is None or not command:
        return
    path = base.variables()["PATH"]
    words = [shutil.which(command[0], path=path) or command[0], *command[1:]]
    start = base.working_directory or base.directory
    words += [program for word in words for program in _started_by(start / word, path)]
    for file in map(Path, filter(os.path.isabs, words)):
        if file.is_relative_to(base.directory) or file.is_relative_to(run.absolute()) or not is_program(file):
            continue
        for built in subject.programs:
            if Path(built).name == file.name:
                raise UsageError(
                    f"gate: both versions would run {file}; expected the command to name {built}, "
                    "which --build makes in each"
                )
        if file.is_relative_to(base.repository) and not _is_dependency(file, base.repository):
            raise UsageError(
                f"gate: both versions would run {file} of the working tree; expected --build to make or copy it"
            )


def _started_by(script: Path, path: str) -> Iterator[str]:
    """Yield the programs that a shell script names by an absolute path, or starts from the search ``path``."""
    if not os.path.isfile(script) or not os.access(script, os.R_OK):  # noqa: PTH113 (never raises)
        return
    with script.open(encoding="utf-8", errors="replace") as file:
        text = file.read(SCRIPT_BYTES)
    if script.suffix == ".sh" or SHELL.match(text):
        text = COMMENT.sub("", text)
        yield from ABSOLUTE.findall(text)
        if not re.search(r"\bPATH=", text):
            yield from filter(None, (shutil.which(name, path=path) for name in COMMAND.findall(text)))


def _is_dependency(file: Path, root: Path) -> bool:
    """Return whether a file of the working tree is in a directory of installed packages."""
    directories = (root / parent for parent in file.relative_to(root).parents[:-1])
    return any(
        one == Path(sys.prefix) or one.name == "node_modules" or is_generated_directory(one)
        for one in directories
    )
