"""Finds out whether a change edits, adds, moves or deletes the file with the gate's own settings."""

from __future__ import annotations

from pathlib import Path

from harness.errors import UsageError
from harness.gating.answers import Answer, Finding, SourceRange
from harness.gating.versions.change import Change
from harness.planning import project_file
from harness.planning.project_root import PROJECT_FILE


def edit_of(change: Change) -> Answer | None:
    """Return the answer that lists the edit, which could hide a failure; None if the settings are the base's."""
    old, new = _nearest(change, change.tree), _nearest(change, change.root)
    if old == new and (new is None or _lines(change.tree / new) == _lines(change.root / new)):
        return None
    text = f"The change edits {PROJECT_FILE}, and only its new settings were used."
    places = [] if new is None else [SourceRange(str(change.root / new), 1, 1)]
    return Answer(
        summary=f"The change edits {PROJECT_FILE}.",
        findings=[Finding(text=text, level="warning", places=places)],
        skipped=True,
    )


def base_was_strict(change: Change) -> bool:
    """Return whether the change edits settings that had ``strict``, so that it cannot pass by removing that key."""
    old = _nearest(change, change.tree)
    if old is None or edit_of(change) is None:
        return False
    try:
        file = project_file.read(change.tree / old)
    except UsageError:
        return False
    tables = (file.top, *file.systems.values())
    return any((table.shared | table.by_command["gate"]).get("strict") for table in tables)


def _nearest(change: Change, tree: Path) -> Path | None:
    """Return the name of the file that applies to the working directory in the version ``tree``."""
    inside = Path.cwd().relative_to(change.root)
    names = (directory / PROJECT_FILE for directory in (inside, *inside.parents))
    return next((name for name in names if (tree / name).is_file()), None)


def _lines(file: Path) -> list[bytes]:
    return file.read_bytes().splitlines()
