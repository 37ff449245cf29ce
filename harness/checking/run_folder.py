"""Reads the workload, checker options and results of a run, even if the tested system is not installed."""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence
from pathlib import Path
from typing import Any

import msgspec

from checkers.history import Op
from checkers.result import Result
from harness.errors import UsageError
from harness.storage.store import NEEDS_FILE, RUN_FILE
lazy from harness.running.replay import load_spec, recorded_results
lazy from harness.running.verdict.cut_off_runs import cut_off_options
lazy from harness.storage.earlier_runs import upgrade_made_by
lazy from harness.storage.provenance import recorded_options
lazy from workloads import registry as workloads
lazy from workloads.port import Workload

TIME_LIMITS = frozenset({"allowance_s", "catch_up_s", "failover_s", "patience_s", "settle_s"})
"""Checkers choose one limit from several of these options, so a recorded one could override the user's."""


def is_run(folder: Path) -> bool:
    return (folder / RUN_FILE).is_file()


def workload_of(folder: Path) -> Workload | None:
    """Return the workload of a run; None if it is not installed."""
    try:
        return workloads.get(load_spec(folder)[0].workload)
    except ValueError:
        return None


def options_of(folder: Path, given: Iterable[str] = ()) -> dict[str, Any]:
    """Return the options that the run gave to its checkers, except those that would override ``given`` ones."""
    spec, made_by = load_spec(folder)
    workload = workload_of(folder)
    made_by = upgrade_made_by(made_by, {"system": spec.system, "bin": spec.bin}, spec.member_names())
    derived = recorded_options(made_by, folder / RUN_FILE)
    if not TIME_LIMITS.isdisjoint(given):
        derived = {name: value for name, value in derived.items() if name not in TIME_LIMITS}
    return {
        **derived,
        **_needs(folder / NEEDS_FILE),
        **(workload.checker_options if workload is not None else {}),
        **spec.options.get("checker", {}),
    }


def _needs(path: Path) -> dict[str, Any]:
    """Return the option that says which groups each operation needed, if the run recorded that."""
    try:
        return {"needs": msgspec.json.decode(path.read_bytes(), type=dict[str, list[int]])}
    except FileNotFoundError:
        return {}
    except (OSError, msgspec.MsgspecError) as e:
        raise UsageError(f"{path}: expected names of groups with lists of op indexes: {e}") from e


def _recorded(folder: Path) -> list[Result] | None:
    """Return the results of a run, or None if it was interrupted before it was checked."""
    try:
        return recorded_results(folder)
    except UsageError:
        return None


def early_end_options(folder: Path, ops: Sequence[Op]) -> dict[str, Any]:
    """Return the checker options that a run needs if it was interrupted."""
    return cut_off_options(ops) if _recorded(folder) is None else {}


def with_recorded(folder: Path, fresh: list[Result], *, is_changed: bool) -> list[Result]:
    """Complete the ``fresh`` results of a run's history with those that the run recorded, to give its verdict.

    A run that did not pass keeps its results, because it knew more than its history. If the user has changed the
    checkers' settings (``is_changed``), it keeps only those of the checkers that did not run again.
    """
    recorded = _recorded(folder)
    if recorded is None:
        return [Result("unknown", "run", why="the run did not finish, so it cannot pass"), *fresh]
    if not is_changed and any(result.verdict != "valid" for result in recorded):
        return recorded
    rechecked = {result.checker for result in fresh}
    return [*fresh, *(old for old in recorded if old.verdict != "valid" and old.checker not in rechecked)]


def other_failures(folder: Path, checked: Container[str]) -> list[str]:
    """Return a note for each checker, except those in ``checked``, that found the run invalid."""
    return [
        f"the original run failed the {result.checker} checker, which was not run this time; see the run's report"
        for result in _recorded(folder) or ()
        if result.verdict == "invalid" and result.checker not in checked
    ]
