"""Validates a run's ``options`` up front, and warns of those that it would not use (run_options.py)."""

from __future__ import annotations

from collections.abc import Container, Iterable

import msgspec

from checkers import options as of_checkers
from checkers import registry as checkers
from checkers.linearizability.engines import engine_named
from checkers.record import Record
from harness.errors import UsageError, as_usage_error, nearest, one_line
from harness.planning.run_options import CHECKER, MAPPING, OPTIONS, WORKLOAD
from harness.planning.spec import RunSpec
from harness.planning.subject import Subject
from harness.planning.system_registry import under_test
from harness.planning.system_under_test import SystemUnderTest
from splitbrain_io.console import say_error
from workloads.port import Workload

MAPPINGS = tuple(name for name, option in OPTIONS.items() if option.kind is MAPPING)
"""the options that hold further settings"""
CLIENTS_MAX = 10_000
"""client threads in one run; a larger number is a typing error"""


def check_options(spec: RunSpec, workload: Workload) -> None:
    """Raise UsageError for an unknown option or an invalid option value."""
    for name, value in spec.options.items():
        if name not in OPTIONS:
            raise UsageError(f"options: unknown option {name!r}{_meant(name, spec, workload)}")
        if not OPTIONS[name].kind.accepts(value):
            raise UsageError(f"options.{name}: expected {OPTIONS[name].kind.words}, got {value!r}")
        try:
            msgspec.json.encode(value)
        except (TypeError, ValueError) as e:
            raise UsageError(f"options.{name}: expected a JSON-compatible value, got {value!r}") from e
    _check_checkers(spec, workload)
    given = WORKLOAD.of(spec)
    with as_usage_error((ValueError, TypeError), "options.workload: "):
        workload.generator(given)
        if workload.final is not None:
            workload.final(given)
    if spec.clients() > CLIENTS_MAX:
        raise UsageError(f"concurrency: {spec.clients()} clients; expected at most {CLIENTS_MAX}")
    if spec.bin is not None and spec.bug is not None:
        raise UsageError(
            f"bug: {spec.bug!r} can be enabled only in the built-in systems, not in the program {spec.bin}"
        )


def _meant(name: str, spec: RunSpec, workload: Workload) -> str:
    """Return a hint for an unknown option: the mapping that it belongs in, or else the nearest name."""
    mapping, _, inner = name.rpartition(".")
    if not mapping and inner in {option.name for option in workload.options}:
        mapping = "workload"
    elif not mapping and inner in of_checkers.declared((*checkers.BUILT_IN, *spec.checkers)):
        mapping = "checker"
    if mapping in MAPPINGS:
        return f"; set it as `{mapping}={{{inner}: VALUE}}`, or under `{mapping}:` in a file"
    return nearest(name, OPTIONS)


def warn_of_unused(runs: Iterable[RunSpec], sut: SystemUnderTest | None = None) -> None:
    """Print a warning for each option that none of the runs which set it would use. Raises UsageError.

    The runs are taken together because a campaign may set an option that only some of its runs use. An unused
    option is no error, because stored runs and campaigns have some. ``sut`` is the system of all runs.
    """
    is_used: dict[str, bool] = {}
    for spec in runs:
        for name in spec.options:
            if name in OPTIONS and not is_used.get(name):
                is_used[name] = OPTIONS[name].scope.includes(spec, sut or under_test(spec))
    for name, used in is_used.items():
        if not used:
            say_error(f"warning: options.{name} has no effect: it applies only {OPTIONS[name].scope.words}")


def check_read(runs: Iterable[Subject], besides: Container[str] = ()) -> None:
    """Raise UsageError if a checker option is unused in all of ``runs``. Options in ``besides`` are exempt.

    The runs are checked together because a campaign may set an option that only some of its runs use.
    """
    read: set[str] = set()
    unread: dict[str, str] = {}
    for run in runs:
        names = (
            *run.checkers,
            *run.spec.histories.values(),
            "bite",
            *run.sut.monitors,
        )
        for name in CHECKER.of(run.spec):
            try:
                of_checkers.check_read((name,), names)
            except ValueError as e:
                unread[name] = one_line(str(e))
            else:
                read.add(name)
    for name, why in unread.items():
        if name not in read and name not in besides:
            raise UsageError(f"options.checker.{why}")


def _check_checkers(spec: RunSpec, workload: Workload) -> None:
    """Validate the checker options by running each checker on an empty history. Raises UsageError."""
    given = CHECKER.of(spec)
    if not given:
        return
    names = (*workload.checkers, *spec.checkers, *spec.histories.values(), "bite")
    try:
        of_checkers.check(given, names)
    except ValueError as e:
        raise UsageError(f"options.checker.{one_line(str(e))}") from e
    try:
        if "engine" in given:
            engine_named(given["engine"])
        for name in names:
            checkers.create(name).check(Record([], options={**workload.checker_options, **given}))
    except ValueError as e:
        raise UsageError(f"options.checker: {one_line(str(e))}") from e
