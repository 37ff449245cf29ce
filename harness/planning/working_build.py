"""Runs a project's build command in its working tree, so that no run tests an outdated program.

The command is skipped if it was the last to run, and succeeded on the same files. Parallel tests therefore do not
rebuild a program that others are running.
"""

from __future__ import annotations

import hashlib
import os
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any
lazy import fcntl
lazy import pwd

import msgspec

from harness.errors import UsageError, one_line
from harness.planning import versions
from harness.planning.build_command import IMAGE_VARIABLE, run_build, variables_of
from harness.planning.cache import cache_directory
from harness.planning.run_options import IMAGE
from harness.planning.spec import RunSpec
from harness.systems.compose.project import is_compose
from splitbrain_io.platforms import require_linux, sudo_caller
from splitbrain_io.stored_files import MARKER
lazy from splitbrain_io.progress import say_progress

OWN_IMAGES = "splitbrain-project:"
"""The tag of a working tree's image begins with this."""


class _Record(msgspec.Struct):
    """The last build of a working tree. There is only one, because any other may have replaced its products."""

    recipe: str
    sources: str
    """This is empty if a source was edited during the build."""
    products: set[str]


def with_build(fields: Mapping[str, Any]) -> Mapping[str, Any]:
    """Build the working tree, if that is what these fields test. Add the image that was built. Raises UsageError."""
    command = fields.get("build")
    if not isinstance(command, str) or not command or fields.get("version") is not None:
        return fields
    tag = _tag_for(command)
    _build(command, tag)
    options = fields.get("options", {})
    if (
        IMAGE_VARIABLE not in command
        or not isinstance(options, dict)
        or is_compose(str(fields.get("system")))
    ):
        return fields
    # A regression test names the image of the clone in which it was written.
    is_open = str(options.get(IMAGE.name, tag)).startswith(OWN_IMAGES)
    return {**fields, "options": {**options, IMAGE.name: tag}} if is_open else fields


def rebuild(spec: RunSpec) -> None:
    """Build the working tree before a stored run is repeated on it. Raises UsageError."""
    if spec.build and spec.version is None:
        image = str(spec.options.get(IMAGE.name))
        _build(spec.build, image if image.startswith(OWN_IMAGES) else _tag_for(spec.build))


def forget() -> None:
    """Make the next run build again. The build of a copy may install files that the working tree's runs use."""
    with suppress(OSError):
        _record_file().unlink()


def is_outdated() -> bool:
    """Return whether the sources have changed since the working tree was built."""
    record = _read_record()
    with suppress(UsageError):
        return record is not None and record.sources != _sources()
    return False


def _checksum(*parts: object) -> str:
    return hashlib.sha256(ascii(parts).encode()).hexdigest()[:20]


def _tag_for(command: str) -> str:
    return OWN_IMAGES + _checksum(Path.cwd(), command)


def _record_file() -> Path:
    return cache_directory() / "working-builds" / _checksum(Path.cwd())


def _read_record() -> _Record | None:
    try:
        return msgspec.json.decode(_record_file().read_bytes(), type=_Record)
    except OSError, msgspec.DecodeError:
        return None


def _build(command: str, tag: str) -> None:
    """Run the command unless its results are current."""
    require_linux("build")
    file, recipe = _record_file(), _checksum(command, variables_of(command))
    try:
        file.parent.mkdir(0o700, parents=True, exist_ok=True)
        with file.with_suffix(".lock").open("wb") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if IMAGE_VARIABLE not in command and _is_current(recipe):  # An image may have been removed since.
                return
            file.unlink(missing_ok=True)
            before = _tracked_content()
            _run(command, tag, file.with_suffix(".log"))
            if before is not None:  # Where git does not see the sources, every command builds.
                sources = _sources() if _tracked_content() == before else ""
                file.write_bytes(msgspec.json.encode(_Record(recipe, sources, set(_products()))))
    except OSError as error:
        raise UsageError(one_line(f"build: {error}")) from error


def _run(command: str, tag: str, log: Path) -> None:
    say_progress(f"building: {one_line(command)}")
    account, variables = ({}, {}) if IMAGE_VARIABLE in command else _as_owner()
    variables = {**os.environ, **variables, IMAGE_VARIABLE: tag}
    run_build(command, log, "build: {problem}", env=variables, **account)


def _as_owner() -> tuple[dict[str, Any], dict[str, str]]:
    """Under ``sudo``, return the arguments and the variables that start a process as the project's owner.

    Root would leave files in the working tree that the owner's next build cannot replace.
    """
    caller = sudo_caller()
    if caller is None or Path.cwd().stat().st_uid != caller[0]:
        return {}, {}
    user, group = caller
    try:
        entry = pwd.getpwuid(user)
    except KeyError:
        return {}, {}
    account = {"user": user, "group": group, "extra_groups": os.getgrouplist(entry.pw_name, group)}
    return account, {"HOME": entry.pw_dir, "USER": entry.pw_name, "LOGNAME": entry.pw_name}


def _is_current(recipe: str) -> bool:
    """Return whether the last build had this recipe, and the sources and the products are as it has left them."""
    record = _read_record()
    if record is None or record.recipe != recipe:
        return False
    with suppress(UsageError):
        return record.sources == _sources() and record.products <= set(_products())
    return False


def tree_state() -> str:
    """Return a checksum of the repository's files, including those that git ignores. Raises UsageError."""
    if _tracked_content() is None:
        raise UsageError("git does not see the working directory")
    return _checksum(_sources(), *_products())


def _tracked_content() -> str | None:
    """Return a checksum of the content of the tracked files; None if git does not see the working directory."""
    try:
        root = versions.repository_of(Path.cwd())
        if versions.is_ignored(root, Path.cwd()):
            return None
        edits = versions.git(root, "diff", "--binary", "--no-ext-diff", "--no-textconv")
        return _checksum(versions.git(root, "ls-files", "--stage"), edits)
    except UsageError:
        return None


def _sources() -> str:
    """Return a checksum of the names, sizes and times of the repository's files, except those that git ignores."""
    root = versions.repository_of(Path.cwd())
    listed = (*versions.tracked_files(root), *versions.untracked_files(root))
    names = [name for name in listed if not name.endswith(".pyc")]
    return hashlib.sha256("\0".join(_described(root / name) for name in names).encode()).hexdigest()


def _products() -> Iterator[str]:
    """Describe the files that git ignores. Of an ignored directory only the name counts, and of a store nothing."""
    root = versions.repository_of(Path.cwd())
    names = versions.ignored_entries(root)
    stores = tuple(name for name in names if os.path.exists(root / name / MARKER))  # noqa: PTH110  never raises
    for name in names:
        if not name.endswith((".pyc", "__pycache__/")) and not name.startswith(stores):
            yield ascii(name) if name.endswith("/") else _described(root / name)


def _described(file: Path) -> str:
    try:
        status = file.stat()
    except OSError:
        return ascii(str(file))
    return ascii((str(file), status.st_size, status.st_mtime_ns, status.st_mode))
