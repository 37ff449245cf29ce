"""Lets a command repeat a run of a gate, or one from a redacted artifact, on any machine."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from harness.running.replay import moving_paths
from harness.storage.gate_origin import change_of
from harness.storage.gate_sources import SOURCES_FILE
from harness.storage.supplied_secrets import filled, read_redacted, require_variables, secrets_of_nodes
from splitbrain_io.console import say
lazy from harness.gating.versions.restoring import restored


@contextmanager
def with_gate_versions(run: Path, note: Callable[[str], None] = say) -> Iterator[None]:
    """Restore what a gate has tested, if the run is a gate's, and the secrets that an artifact lacks.

    Before 0.9.0, gates did not record their versions. Raises UsageError.
    """
    with ExitStack() as stack:
        found = change_of(run)
        if found is not None and (found[0] / SOURCES_FILE).is_file():
            stack.enter_context(restored(run, found[0], note))
        if read_redacted(run) is not None:
            require_variables(run)
            stack.enter_context(moving_paths(filled))
            if secrets := secrets_of_nodes(run):
                note(
                    f"the nodes had these secrets, so the replay needs yours if they matter: {', '.join(secrets)}"
                )
        yield
