"""What ``splitbrain replay`` does with a run of the deterministic guest: compares, rewinds and branches it."""

from __future__ import annotations

import math
import re
from collections.abc import Sequence
from pathlib import Path

from harness.cli.common import say
from harness.errors import VERDICT_CODES, UsageError
from harness.planning.spec import SECOND
from harness.report import run_report
from harness.running.replay import Replayed, recorded_plan
from harness.storage import guest_file
from splitbrain_io.console import say_error
from splitbrain_io.english import listing
from splitbrain_io.progress import status_line
lazy from harness.vm.branching import find_turning_point
lazy from harness.vm.rewinding import run_at

INPUTS_MAX = 5
UNITS_NS = {"ms": SECOND // 1000, "s": SECOND, None: SECOND}


def say_comparison(result: Replayed) -> None:
    """Say whether a replay was the same run, and which inputs differ."""
    if result.changed_inputs:
        say(
            f"inputs that differ from the recorded run: {listing(result.changed_inputs, INPUTS_MAX)}",
            "yellow",
        )
    if result.identical:
        say(f"identical: the history and every system call (trace {result.sums[guest_file.TRACE]})")
    elif not result.sums[guest_file.TRACE]:
        say("the guest did not finish, so the runs cannot be compared")
    elif result.changed_inputs:
        say(
            "NOT identical: the same faults were injected, but with another timing; --times 10 tries more",
            "yellow",
        )
    else:
        say("NOT identical, although no recorded input differs; see the limits in docs/vm.md", "bold red")


def explore(folder: Path, until: str | None, command: str | None, *, is_branching: bool) -> int:
    """Do what the flags --until, --run and --branch ask for, and return the exit code."""
    if until is None and command is not None:
        raise UsageError("replay: --run requires --until")
    if until is not None and is_branching:
        raise UsageError("replay: --until and --branch are mutually exclusive")
    if guest_file.read(folder) is None:
        raise UsageError(f"{folder}: --until and --branch need a run that has ended with `--env vm`")
    return _branch(folder) if until is None else _rewind(folder, until, command)


def _rewind(folder: Path, until: str, command: str | None) -> int:
    """Run a command or a shell in a run's world at a moment, and return its exit status. Its output stays clean."""
    parsed = re.fullmatch(r"(\d{1,9}(?:\.\d+)?) ?(ms|s)?", until)
    if parsed is None:
        raise UsageError(
            f"replay: --until: expected a time of the history, such as 12.5s or 800ms, got {until!r}"
        )
    planned = recorded_plan(folder)

    def warn(changed: Sequence[str]) -> None:
        say_error(f"this may not be the recorded run, because inputs differ: {listing(changed, INPUTS_MAX)}")

    return run_at(planned, folder, round(float(parsed[1]) * UNITS_NS[parsed[2]]), command, warn)


def _branch(folder: Path) -> int:
    """Find when a run's failure became inevitable, and add that to its report."""
    recorded_plan(folder)  # rejects a host that cannot run guests
    say_turning_point(folder, math.inf)
    say(f"report: {folder / 'report.html'}")
    return VERDICT_CODES["invalid"]


def say_turning_point(folder: Path, until: float) -> None:
    """Branch a failed run until a monotonic time at most, print the result, and add it to the run's report."""
    with status_line("trying other timings"):
        branchings = find_turning_point(folder, until)
    say(guest_file.turning_point(branchings))
    run_report(folder)
