"""Restores the files and commands from which an artifact has removed secrets."""

from __future__ import annotations

import os
import re
from contextlib import suppress
from pathlib import Path

from msgspec.structs import replace

from harness.errors import UsageError
from harness.planning import versions
from harness.storage.gate_sources import File, Sources, blob_id
from harness.storage.supplied_secrets import filled, require_variables


def with_secrets(sources: Sources, clone: Path, run: Path) -> Sources:
    """Take each redacted file from the clone's commits, or else fill it from variables. Raises UsageError."""
    if sources.format == 1:
        return sources
    changed = {name: _committed(file, clone, sources.base) or file for name, file in sources.changed.items()}
    texts = {name: os.fsdecode(file.content) for name, file in changed.items() if file.blob}
    require_variables(
        run, texts | {f"the build of {recipe.name}": recipe.command or "" for recipe in sources.builds}
    )
    changed |= {name: File(os.fsencode(filled(text)), changed[name].kind) for name, text in texts.items()}
    builds = [replace(recipe, command=filled(recipe.command)) for recipe in sources.builds]
    return replace(sources, changed=changed, builds=builds)


def _committed(file: File, clone: Path, base: str) -> File | None:
    """Return the original of a redacted file, if the clone has fetched it."""
    if re.fullmatch("[0-9a-f]+", file.blob):
        with suppress(UsageError):
            content = os.fsencode(versions.git(clone, "cat-file", "blob", file.blob))
            for whole in (content, content + b"\n"):  # that output lacks its last newline
                if blob_id(whole, base) == file.blob:
                    return File(whole, file.kind)
    return None
