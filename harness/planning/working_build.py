"""Runs a project's build command in its working tree, so that no run tests an outdated program.

The command is skipped if it has already succeeded on the same files. Parallel tests therefore do not rebuild a
program that others are running.
"""

from __future__ import annotations

import hashlib
import os
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any
lazy import fcntl

import msgspec

from harness.errors import UsageError, one_line
from harness.planning import versions
from harness.planning.cache import cache_directory
from harness.planning.run_options import IMAGE
from harness.planning.spec import RunSpec
from harness.systems.compose.project import is_compose
from splitbrain_io.console import say
from splitbrain_io.platforms import require_linux
lazy from splitbrain_io.progress import say_progress

IMAGE_VARIABLE = "SPLITBRAIN_IMAGE"
"""This variable tells the build command how to tag an image."""
BUILD_S = 3600.0
"""A build that takes longer is assumed to hang."""
LOG_LINES = 30


def with_build(fields: Mapping[str, Any]) -> Mapping[str, Any]:
    """Build the working tree, if that is what these fields test. Add the image that was built. Raises UsageError."""
    command = fields.get("build")
    if not isinstance(command, str) or not command or fields.get("version") is not None:
        return fields
    tag = _build(command)
    options = fields.get("options", {})
    if IMAGE_VARIABLE in command and isinstance(options, dict) and not is_compose(str(fields.get("system"))):
        return {**fields, "options": {IMAGE.name: tag, **options}}
    return fields


def rebuild(spec: RunSpec) -> None:
    """Build the working tree before a stored run is repeated on it. Raises UsageError."""
    if spec.build and spec.version is None:
        _build(spec.build)


def _build(command: str) -> str:
    """Run the command unless its results are current, and return the tag for its image."""
    require_linux("build")
    name = hashlib.sha256(os.fsencode(Path.cwd()) + os.fsencode(command)).hexdigest()[:20]
    record = cache_directory() / "working-builds" / name
    tag = f"splitbrain-project:{name}"
    try:
        record.parent.mkdir(0o700, parents=True, exist_ok=True)
        with record.with_suffix(".lock").open("wb") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if IMAGE_VARIABLE in command or not _is_current(record):  # An image may have been removed since.
                record.unlink(missing_ok=True)
                _run(command, tag, record.with_suffix(".log"))
                with suppress(UsageError):  # Outside a repository, every command builds.
                    record.write_bytes(msgspec.json.encode([_sources(), list(_products())]))
    except OSError as error:
        raise UsageError(one_line(f"build: {error}")) from error
    return tag


def failure(log: Path, problem: str) -> UsageError:
    """Print the end of a failed build's output, and return the error, which has its last line."""
    lines = log.read_text("utf-8", "replace").splitlines()[-LOG_LINES:] or ["no output"]
    for line in lines[:-1]:
        say(f"  | {line}")
    return UsageError(one_line(f"{problem} ({log}): {lines[-1]}"))


def _run(command: str, tag: str, log: Path) -> None:
    say_progress(f"building: {one_line(command)}")
    with log.open("wb") as output:
        try:
            status = subprocess.call(
                ["/bin/sh", "-c", command],
                env={**os.environ, IMAGE_VARIABLE: tag},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                timeout=BUILD_S,
            )
        except subprocess.TimeoutExpired:
            raise failure(log, f"build: no result within {BUILD_S / 60:g} minutes") from None
    if status:
        raise failure(log, f"build: exit status {status}")


def _is_current(record: Path) -> bool:
    """Return whether the sources and the products are as the last build has left them."""
    try:
        sources, products = msgspec.json.decode(record.read_bytes())
        return bool(sources == _sources() and set(products) <= set(_products()))
    except FileNotFoundError, msgspec.DecodeError, UsageError:
        return False


def _sources() -> str:
    """Return a checksum of the names, sizes and times of the repository's files, except those that git ignores."""
    root = versions.repository_of(Path.cwd())
    tracked = versions.git(root, "ls-files", "-z", "--recurse-submodules")
    added = versions.git(root, "ls-files", "-z", "--others", "--exclude-standard")
    names = [name for name in f"{tracked}{added}".split("\0") if name and not name.endswith(".pyc")]
    return hashlib.sha256("\0".join(_described(root / name) for name in names).encode()).hexdigest()


def _products() -> Iterator[str]:
    """Describe the files that git ignores. Of a directory that it ignores, only the name counts."""
    root = versions.repository_of(Path.cwd())
    listed = versions.git(
        root, "ls-files", "-z", "--others", "--ignored", "--exclude-standard", "--directory"
    )
    for name in filter(None, listed.split("\0")):
        if not name.endswith(".pyc"):
            yield ascii(name) if name.endswith("/") else _described(root / name)


def _described(file: Path) -> str:
    try:
        status = file.lstat()
    except OSError:
        return ascii(str(file))
    return ascii((str(file), status.st_size, status.st_mtime_ns, status.st_mode))
