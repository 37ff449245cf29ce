"""Observes which files a user's protocol reads.

Both versions make some short runs with faults, in a new process, because this one has already imported the protocol.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

from harness.errors import UsageError
from harness.executing.jobs import DiedError
from harness.executing.worker_pool import RunProcess
from harness.gating.opened_files import is_called_by_harness, loaded_module_files, observed
from harness.gating.simulated.failures.repetitions import ERROR, observe
from harness.gating.versions.change import Change, is_splitbrain_file
from harness.gating.versions.changed_files import IGNORED_FILE, ChangedFiles
from harness.gating.versions.edits import Edit
from harness.gating.versions.file_comparison import DISTINCTIVE_BYTES, resembles, size
from harness.hunting.preparing.preparation import prepare
from harness.hunting.recipes.simulated.short_runs import short_run
from harness.limitations import Kind, Limitation
from harness.planning import versions
from harness.planning.other_version import in_version
from harness.planning.spec import RunSpec
from splitbrain_io.english import listing

RUNS, CPU_S = 30, 2.0
"""Each version makes this many runs, unless they take longer than this."""
NAMES_MAX = 3


def changed_and_read(change: Change, spec: RunSpec) -> set[Path]:
    """Return the changed or deleted files that a run of either version asks for. Raises UsageError.

    If the working tree cannot complete its runs, that is all of them. Modules that are loaded here are left out.
    """
    source = versions.source_of(spec)
    changed = {change.root / name for name in ChangedFiles(change, ()).changed} - {
        source,
        *loaded_module_files(),
    }
    repository = versions.root_of(source)
    if not changed or not repository.is_relative_to(change.root):
        return set()
    process = RunProcess()
    try:
        read = process.call(partial(_read_by_runs, spec), str(change.old(repository)))
    except DiedError:
        read = None
    finally:
        process.interrupt()
        process.end()
    if read is None:
        return changed
    _reject_copies(change, {file for file in changed if file.resolve() not in read}, read)
    return {file for file in changed if {file.resolve(), change.old(file).resolve()} & read}


def unread_files(change: Change, files: ChangedFiles, tested: Sequence[Edit]) -> list[str]:
    """Return the names of the changed files that have edits, of which none is among the ``tested`` ones."""

    def has_edits(file: Path) -> bool:
        try:
            return bool(change.edits([file]))
        except UsageError:  # It is no valid Python.
            return True

    paths = {change.root / name: name for name in files.expected_to_be_read}
    untested = paths.keys() - {Path(edit.file) for edit in tested}
    return sorted(paths[file] for file in untested if not is_splitbrain_file(file) and has_edits(file))


def lack_of_reading(unread: Sequence[str]) -> Iterator[Limitation]:
    """Warn of changed files that the short runs did not ask for, because a rarer situation may need them."""
    if names := listing(unread, NAMES_MAX):
        lack = f"no protocol imports {names}, and a sample of at most {RUNS} short runs did not read that"
        remedy = f"review that by hand, or list it in {IGNORED_FILE} if it cannot affect the protocol"
        yield Limitation(Kind.UNTRIED, lack, remedy, names=tuple(unread))


def _reject_copies(change: Change, unread: Collection[Path], read: Collection[Path]) -> None:
    """Raise UsageError if runs have ``read`` a copy of a changed file in its place, as after ``pip install .``."""
    for file in sorted(unread):
        namesakes = (path for path in read if path.name == file.name and not path.is_relative_to(change.tree))
        for path in namesakes:
            if path in change.sources or is_splitbrain_file(path):
                continue
            # Many packages have the same short ``__init__.py``.
            is_telling = (
                file.stem != "__init__"
                or path.parent.name == file.parent.name
                or size(path) >= DISTINCTIVE_BYTES
            )
            if is_telling and resembles(path, (change.old(file), file)):
                raise UsageError(
                    f"gate: both versions would use {path} in place of {file.relative_to(change.root)}; "
                    "install this working tree with `pip install -e`, so that the base can load its own code"
                )


def _read_by_runs(spec: RunSpec, base: str) -> set[Path] | None:
    """In a worker, return the files that both versions import, open or look for. Return None after an error."""
    looked_for: set[Path] = set()
    for name in ("stat", "lstat", "access"):  # Python has no audit event for these.
        setattr(os, name, _noting(getattr(os, name), looked_for))

    def run_both() -> bool:
        with suppress(UsageError):  # The base may lack the protocol.
            _completes_runs(in_version(spec, base))
        with suppress(UsageError):
            return _completes_runs(spec)
        return False

    is_complete, opened = observed((), run_both)
    return {file.resolve() for file in list(looked_for)} | opened if is_complete else None


def _noting(ask: Callable[..., Any], paths: set[Path]) -> Callable[..., Any]:
    def noted(path: Any, *arguments: Any, **keywords: Any) -> Any:
        if not isinstance(path, int) and not is_called_by_harness():
            paths.add(Path(os.fsdecode(path)))
        return ask(path, *arguments, **keywords)

    return noted


def _completes_runs(spec: RunSpec) -> bool:
    space = prepare(spec).space
    until = time.process_time() + CPU_S
    for seed in range(RUNS):
        if ERROR in observe(short_run(space, seed)).failures:
            return False
        if time.process_time() > until:
            break
    return True
