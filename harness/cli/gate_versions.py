"""Lets a command repeat a run of a gate on any machine."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path

from harness.storage.gate_origin import change_of
from harness.storage.gate_sources import SOURCES_FILE
from splitbrain_io.console import say


def with_gate_versions(run: Path, note: Callable[[str], None] = say) -> AbstractContextManager[None]:
    """Restore what a gate has tested, if the run is a gate's. Before 0.9.0, gates did not record that."""
    found = change_of(run)
    if found is None or not (found[0] / SOURCES_FILE).is_file():
        return nullcontext()
    from harness.gating.versions.restoring import restored  # noqa: PLC0415 (slow to import)

    return restored(run, found[0], note)
