"""Makes sure that the base executes no changed code, so that the gate never compares a change with itself."""

from __future__ import annotations

from collections.abc import Collection
from pathlib import Path

from harness.errors import UsageError
from harness.gating.versions.change import DOCUMENTATION_SUFFIXES, Change
from harness.planning import checks, versions
from harness.planning.reach import Reach
from harness.planning.system_under_test import SystemUnderTest


def reject_shared(change: Change, base: SystemUnderTest) -> None:
    """Raise UsageError if the base has loaded a changed module of the working tree, as by its path or a link."""
    fields = ("build", "messages", "records", *checks.FIELDS)
    reach = Reach([getattr(base.as_protocol, name) for name in fields])
    loaded = {Path(namespace["__file__"]).resolve() for namespace, _ in reach.sources.values()}
    for edit in change.edits(loaded.intersection(change.files)):
        raise UsageError(
            f"gate: the base loads the working tree's {Path(edit.file).relative_to(change.root)} in place of its "
            "own; import that module by name, or find it from `__file__`"
        )


def generator_inputs(change: Change, files: Collection[Path]) -> list[Path]:
    """Return the changed files from which one of ``files`` seems to be generated, as ``a_pb2.py`` from ``a.proto``.

    Git ignores a generated module, so both versions share it.
    """
    generated = [one for one in files if one not in change.sources and versions.is_ignored(change.root, one)]
    if not generated:
        return []
    texts = {one.stem: one.read_text("utf-8", "replace") for one in generated if one.is_file()}
    return [
        file
        for file in change.files
        if file.suffix not in DOCUMENTATION_SUFFIXES and file not in files
        if any(f"{stem}_".startswith(f"{file.stem}_") or file.name in text for stem, text in texts.items())
    ]
