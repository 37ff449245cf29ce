"""Makes local programs print their stack when they crash, with crash_stack.c or through their runtime's settings."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import ExitStack
from pathlib import Path

from harness.errors import UsageError
from harness.live.faults import clock_build
from harness.planning.spec import RunSpec

LIBRARY = "libsplitbrain-crash.so"
RUST = {"RUST_BACKTRACE": "1", "RUST_LIB_BACKTRACE": "0"}
"""The second spares a healthy program from capturing a stack for each error value."""


def install(spec: RunSpec, cleanup: ExitStack) -> Path | None:
    """Return the library, which ``cleanup`` removes. Return None if it cannot be compiled, or in the guest.

    A run in the guest must not depend on this machine's compiler.
    """
    if spec.traits.is_guest:
        return None
    try:
        library = clock_build.preloadable(Path(__file__).with_suffix(".c"))
        return clock_build.install(cleanup, files={LIBRARY: library}) / LIBRARY
    except UsageError:
        return None


def with_stacks(environment: Mapping[str, str], library: Path | None) -> dict[str, str]:
    """Return a node's environment with the variables that make it print stacks."""
    if library is None:
        return dict(environment)
    return {
        **({} if "RUST_BACKTRACE" in environment else RUST),
        **environment,
        "LD_PRELOAD": f"{environment.get('LD_PRELOAD', '')} {library}".strip(),
        "ASAN_OPTIONS": f"verify_asan_link_order=0:{environment.get('ASAN_OPTIONS', '')}".rstrip(":"),
    }
