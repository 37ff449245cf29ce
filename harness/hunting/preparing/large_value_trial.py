"""Finds out whether a third-party system and its client file can store large values. Many take only integers."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from pathlib import Path
from textwrap import shorten

from msgspec.structs import replace

from checkers.history import Op
from checkers.liveness.streaks import error_text
from checkers.runs.stats import answers, refused
from harness.errors import UsageError, one_line
from harness.hunting.preparing.workload_trials import trial_of
from harness.hunting.recipes.real.growth import SIZE, WORKLOAD
from harness.hunting.search_space.space import SearchSpace
from harness.live.cut_off import CutOffError, cut_off_when
from harness.live.leftovers import run_scratch
from harness.planning.guest import natively
from harness.planning.plan import make_plan
from harness.planning.run_options import VALUE_BYTES
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.running.run import Recording

TIMEOUT_S = 3.0
TOO_LONG = "their trial takes too long for this hunt"


def is_wanted(space: SearchSpace) -> bool:
    """Return whether the hunt is free to choose large values, and the faults that follow them."""
    base = space.base
    is_limited = space.nemesis or base.upgrade_from or base.functions or VALUE_BYTES.name in base.options
    return space.system.has_client and WORKLOAD in space.workloads and not is_limited


def with_outcome(space: SearchSpace, why: str, say: Callable[[str], None]) -> SearchSpace:
    """Note that the system stores large values, unless ``obstacle`` has returned ``why`` not."""
    if why:
        say(f"no runs with large values: {shorten(why, 300)}")
    return replace(space, stores_large_values=not why)


def obstacle(base: RunSpec, within_s: float, start_s: float) -> str:
    """Try large values on a new cluster, which takes ``start_s`` to start. Return why they cannot be used, or ""."""
    if 2 * start_s >= within_s:
        return TOO_LONG
    if "requests" in under_test(base).stated:  # our own SQL client
        return ""
    until = time.monotonic() + within_s
    spec = natively(trial_of(base, WORKLOAD))
    options = {**spec.options, VALUE_BYTES.name: SIZE, "workload": {"keys": 1, "cas_percent": 0}}
    try:
        with run_scratch() as folder, cut_off_when(lambda: time.monotonic() > until):
            recording = Recording(
                make_plan(replace(spec, options=options, op_timeout=TIMEOUT_S)), Path(folder)
            )
            recording.make(None)
    except CutOffError:
        return TOO_LONG
    except UsageError as e:
        return one_line(str(e))
    return obstacle_in(recording.history)


def obstacle_in(history: Sequence[Op]) -> str:
    """Return what a history without faults shows against large values. A follower may reject any request."""
    written = [op.value for op in history if op.f == "write"]
    read = [op.value for op in history if (op.f, op.type) == ("read", "ok") and op.value is not None]
    errors = [op for op in history if op.error and not answers(op) and not (read and refused(op.error))]
    if errors:
        return one_line(f"a {errors[0].f} of {SIZE >> 10} KiB failed: {error_text(errors[0].error)}")
    if not read or any(value not in written for value in read):
        return "no read returned one unchanged"
    return ""
