"""Refuses a command whose program belongs to neither build, because the gate would compare it with itself."""

from __future__ import annotations

import os
import shutil
import sys
from collections.abc import Sequence
from pathlib import Path

from harness.errors import UsageError
from harness.gating.real.builds import is_program
from harness.gating.real.subject import Subject
from harness.live.third_party.versions import Version
from harness.planning.compose_upgrades import is_generated_directory


def reject_shared(subject: Subject, command: Sequence[str], run: Path) -> None:
    """Check the command of a base's node in the directory ``run``. Raises UsageError."""
    base = Version(subject.base)
    if base.repository is None or not command:
        return
    program = shutil.which(command[0], path=base.variables()["PATH"]) or command[0]
    for file in map(Path, filter(os.path.isabs, (program, *command[1:]))):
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


def _is_dependency(file: Path, root: Path) -> bool:
    """Return whether a file of the working tree is in a directory of installed packages."""
    directories = (root / parent for parent in file.relative_to(root).parents[:-1])
    return any(
        one == Path(sys.prefix) or one.name == "node_modules" or is_generated_directory(one)
        for one in directories
    )
