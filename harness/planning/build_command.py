"""Runs a project's build command, in its working tree or in a copy."""

from __future__ import annotations

import os
import re
import subprocess
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path
from typing import Any

from harness.errors import UsageError, one_line
from splitbrain_io.console import say

IMAGE_VARIABLE = "SPLITBRAIN_IMAGE"
"""This variable tells the build command how to tag an image."""
BUILD_S = 3600.0
"""A build that takes longer is assumed to hang."""
LOG_LINES = 30
TOOL_VARIABLE = re.compile(
    r"\w*FLAGS|PATH|CC|CXX|JAVA_HOME|GOTOOLCHAIN|RUSTUP_TOOLCHAIN|(CGO|CMAKE|CARGO)_\w+"
)


def variables_of(command: str) -> dict[str, str]:
    """Return the environment variables that a build command names, and those of compilers."""
    named = re.findall(r"\$\{?(\w+)", command)
    names = (name for name in sorted(os.environ) if name in named or TOOL_VARIABLE.fullmatch(name))
    return {name: os.environ[name] for name in names}


@contextmanager
def _started(command: list[str], **options: Any) -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, **options) as process:
        try:
            yield process
        finally:
            process.kill()


def run_build(
    command: str,
    log: Path,
    error: str,
    start: Callable[..., AbstractContextManager[subprocess.Popen[bytes]]] = _started,
    **options: Any,
) -> None:
    """Let ``start`` run a shell command with these ``options`` of ``Popen``, and write its output to the ``log``.

    If it fails, print the end of that, and raise UsageError with the text ``error``, which has ``{problem}`` in it.
    """
    log.touch(0o600)
    try:
        with (
            log.open("wb") as output,
            start(["/bin/sh", "-c", command], stdout=output, stderr=output, **options) as shell,
        ):
            if not shell.wait(BUILD_S):
                return
        problem = f"exit status {shell.returncode}"
    except subprocess.TimeoutExpired:
        problem = f"no result within {BUILD_S / 60:g} minutes"
    *earlier_lines, last_line = log.read_text("utf-8", "replace").splitlines()[-LOG_LINES:] or ["no output"]
    for line in earlier_lines:
        say(f"  | {line}")
    raise UsageError(one_line(f"{error.replace('{problem}', problem)} ({log}): {last_line}"))
