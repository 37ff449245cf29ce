"""Turns a system's promises into a choice of checkers and their options (docs/promises.md)."""

from __future__ import annotations

from collections.abc import Collection, Container, Iterable, Mapping
from functools import cache
from pathlib import Path
from typing import Any

import msgspec

from checkers import registry as checkers
from checkers.declarations import Description, Topic
from checkers.result import Result
from checkers.txn import isolation
from harness.errors import UsageError, as_usage_error, nearest
from harness.planning.skipped_faults import skipped_aims
from harness.planning.spec import RunSpec
from harness.planning.system_under_test import SystemUnderTest
from nodes.description import Claims, constant
from nodes.promises import Promises, numbered
from workloads import registry as workloads
from workloads.port import Workload

LINEARIZABLE, EVENTUAL = "linearizable", "eventual"
LEVELS = {LINEARIZABLE: "strict-serializable", "sequential": "strong-session-serializable"}
"""consistency model -> the isolation level that says the same about transactions"""
NAMED_NODES = 100
"""Without groups, ``skip_faults`` may name so many nodes, because the runs of a hunt differ in size."""
ASSUMPTION = "assumption"
"""the entry of an anomaly's ``data`` that names the declaration under which it would be none"""


def with_promises(sut: SystemUnderTest, stated: Mapping[str, Any]) -> SystemUnderTest:
    """Return ``sut`` with the promises that a run ``stated``, and without the monitors that do not apply.

    Raises ValueError for a promise that is misspelt or has no effect.
    """
    if not (stated or sut.unpromised) and sut.promises == Promises():
        return sut
    fields = {**msgspec.structs.asdict(sut.promises), **stated}
    if "consistency" in stated and "isolation" not in stated:
        fields["isolation"] = None  # a run's consistency model replaces all that the system says
    for name in fields.keys() - Promises.__struct_fields__:
        raise ValueError(f"promises: unknown promise {name!r}{nearest(name, Promises.__struct_fields__)}")
    for name in ("skip", "unclaimed", "skip_faults"):
        if isinstance(fields[name], str):
            fields[name] = [part.strip() for part in fields[name].split(",")]
    try:
        promises = msgspec.convert(fields, Promises)
    except msgspec.ValidationError as e:
        raise ValueError(f"promises: {e}".replace("$.", "")) from e
    _level(promises)
    _transaction_level(promises)
    try:
        nodes = [node for group in sut.groups for node in group.nodes] or numbered("n", NAMED_NODES)
        places = sut.places(nodes)
        exemptions = msgspec.structs.replace(
            sut.exemptions, skipped=tuple(skipped_aims(promises.skip_faults, places))
        )
    except ValueError as e:
        raise ValueError(f"promises: skip_faults: {e}") from e
    for problem in _problems(tuple(promises.skip), sut.monitors):
        raise ValueError(f"promises: skip: {problem}")
    sut = msgspec.structs.replace(
        sut, promises=promises, exemptions=exemptions
    )  # which updates ``unpromised``
    if promises.drift_ppm is not None:
        sut = msgspec.structs.replace(sut, drift_ppm=constant(promises.drift_ppm))
    unknown = tuple(name for name in sut.unpromised if not checkers.is_built_in(name))
    for problem in _problems(unknown, sut.monitors):
        raise ValueError(f"promises: unclaimed or unpromised: {problem}")
    # An unclaimed monitor stays if the protocol asks for it. Only its workload is kept out of hunts.
    listed = sut.protocol.monitors if sut.protocol is not None else ()
    skipped = {*promises.skip, *(name for name in sut.unpromised if name not in listed)}
    monitors = tuple(name for name in sut.monitors if name not in skipped)
    left_out = tuple(name for name in sut.monitors if name in skipped)
    return msgspec.structs.replace(sut, monitors=monitors, skipped_monitors=left_out)


@cache
def _problems(skipped: tuple[str, ...], monitors: tuple[str, ...]) -> list[str]:
    """Say which of the ``skipped`` checkers would never have run."""
    usual = {
        *monitors,
        *(name for workload in workloads.names() for name in workloads.get(workload).checkers),
    }
    return [
        f"{name} never runs on this system, so skipping it has no effect"
        if name in checkers.names() and name not in ("bite", "fault-effect")
        else f"{name!r} is not a checker that can be skipped, or the file of one{nearest(str(name), sorted(usual))}"
        for name in skipped
        if name not in usual and not (str(name).endswith(".py") and Path(name).is_file())
    ]


def _level(promises: Promises) -> str | None:
    """Return the promised isolation level, if there is one. Raises ValueError for an unknown model."""
    name = promises.consistency
    if name is None or name == EVENTUAL:
        return None
    try:
        return isolation.known(LEVELS.get(name, name))
    except ValueError as e:
        hint = nearest(name, (*LEVELS, EVENTUAL, *isolation.STRONGER))
        raise ValueError(f"promises: consistency: unknown model {name!r}{hint}") from e


def _transaction_level(promises: Promises) -> str | None:
    """Return the level that is promised for transactions, if there is one. Raises ValueError for an unknown one."""
    name = promises.isolation
    if name is None:
        return _level(promises)
    try:
        return isolation.known(name)
    except ValueError as e:
        raise ValueError(
            f"promises: isolation: unknown level {name!r}{nearest(name, isolation.STRONGER)}"
        ) from e


def _described(checker: str) -> Description:
    """Return a checker's declarations. Raises UsageError, because promises are applied before a run is validated."""
    with as_usage_error((LookupError, ValueError), "checkers: "):
        return checkers.describe(checker)


def of_correctness(names: Iterable[str]) -> list[str]:
    """Return those of the checkers that look at what requests return."""
    return [name for name in names if _described(name).topic is Topic.CORRECTNESS]


def _is_listed(checker: str, names: Collection[str]) -> bool:
    """Return whether ``names`` has a checker, or any path of its file."""
    if checker.endswith(".py"):
        return any(Path(name).resolve() == Path(checker).resolve() for name in names)
    return checker in names


def _is_promised(promises: Promises, checker: str) -> bool:
    if _is_listed(checker, promises.skip):
        return False
    if promises.consistency is None and promises.isolation is None:
        return True  # without importing the checker
    requires = _described(checker).requires
    if requires.level is None or requires.level == EVENTUAL or not is_level_stated(promises, [checker]):
        return True
    with as_usage_error(ValueError, f"{checker}: requires: "):
        required = isolation.known(LEVELS.get(requires.level, requires.level))
    level = _transaction_level(promises) if requires.transactional else _level(promises)
    return level is not None and isolation.FORBIDDEN[level] >= isolation.FORBIDDEN[required]


def is_level_stated(promises: Promises, chosen: Collection[str]) -> bool:
    """Return whether the promises say which consistency model or isolation level the ``chosen`` checkers demand."""
    if promises.isolation is not None and any(_described(name).requires.transactional for name in chosen):
        return True
    return promises.consistency is not None


def is_weak(system: Claims) -> bool:
    """Return whether a system disclaims linearizability, by any of its promises."""
    is_disclaimed = "linearizability" in system.unpromised and system.promises.consistency is None
    return is_disclaimed or not _is_promised(system.promises, "linearizability")


def is_claimed(system: Claims, workload: str) -> bool:
    """Return whether the unclaimed checkers leave this workload to be chosen without being named."""
    chosen = workloads.get(workload).checkers
    return not of_correctness(name for name in chosen if _is_listed(name, system.unpromised))


def applicable(sut: SystemUnderTest, workload: Workload) -> tuple[str, ...]:
    """Return the workload's checkers that apply to the system."""
    unclaimed = {name for name in workload.checkers if _is_listed(name, sut.unpromised)}
    released = unclaimed.difference(of_correctness(unclaimed))
    return tuple(
        name for name in workload.checkers if name not in released and _is_promised(sut.promises, name)
    )


def fitting_workloads(sut: SystemUnderTest) -> list[str]:
    """Return the workloads whose requests the system serves, and that have a check left under its promises."""
    return [
        name
        for name in workloads.names()
        if of_correctness(applicable(sut, workload := workloads.get(name)))
        if not sut.workloads or name in sut.workloads
        if not sut.requests or sut.requests >= set(workload.requests) - set(workload.spare)
    ]


def default_workload(sut: SystemUnderTest) -> str:
    """Return ``register``, unless the system does not support it or promise what it checks, and another one fits."""
    if sut.workloads and "register" not in sut.workloads:
        return sut.workloads[0]
    if sut.requests == {"add", "read"}:
        return "g-set"
    if not is_weak(sut) and (not sut.requests or sut.requests >= {"read", "write"}):
        return "register"
    return next((name for name in fitting_workloads(sut) if is_claimed(sut, name)), "register")


def with_fitting_workload(spec: RunSpec, stated: Container[str], sut: SystemUnderTest) -> RunSpec:
    """Replace ``register`` by the system's default workload, unless the run asked for it."""
    if "workload" in stated or spec.workload != "register":
        return spec
    return msgspec.structs.replace(spec, workload=sut.defaults.get("workload") or default_workload(sut))


def check_workload(sut: SystemUnderTest, workload: Workload, chosen: Collection[str]) -> None:
    """Raise UsageError if the promises took from the ``chosen`` checkers all that look at results."""
    dropped = of_correctness(name for name in workload.checkers if name not in chosen)
    if "health" in sut.skipped_monitors and not of_correctness(chosen):
        raise UsageError(
            "promises: skip: `health` is the only check of a stack without functions; pass --checks"
        )
    if dropped and not of_correctness(chosen):
        fitting = ", ".join(fitting_workloads(sut)) or "none of the built-in ones"
        raise UsageError(
            f"workload: {workload.name!r} checks only {', '.join(dropped)}, which {sut.name} does not promise; "
            f"workloads that fit: {fitting}"
        )


def promised_options(promises: Promises, chosen: Collection[str]) -> dict[str, Any]:
    """Return the options that make the ``chosen`` checkers demand what is promised."""
    level, options = _level(promises), dict[str, Any]()
    model = _transaction_level(promises)
    transactional = (one for one in map(_described, chosen) if one.requires.transactional)
    if model is not None and any(one.has_option("model") for one in transactional):
        options["model"] = model
    if level == LEVELS[LINEARIZABLE]:
        options["linearizable"] = True
    is_real_time = level is not None and "G-single-realtime" in isolation.FORBIDDEN[level]
    if promises.consistency is not None and not is_real_time and "kafka" in chosen:
        options["stale_commits"] = True
    if promises.drift_ppm and "leases" in chosen:
        options["server_drift_ppm"] = promises.drift_ppm
    if promises.panics_by_design:
        options["panics_by_design"] = True
    if promises.fresh_reads is not None:
        options["linearizable"] = promises.fresh_reads
    if promises.unacknowledged_converge is not None:
        options["unacknowledged_converge"] = promises.unacknowledged_converge
    return options


def with_fresh_reads(spec: RunSpec, sut: SystemUnderTest, hunted: Iterable[str]) -> RunSpec:
    """Hold sets and counters to linearizability if one of the ``hunted`` workloads holds registers to it.

    What the system or the user has stated is kept.
    """
    chosen = {checker for name in hunted for checker in applicable(sut, workloads.get(name))}
    own = sut.checker_options(len(spec.node_names()), spec.options.get("config", {}))
    is_stated = (
        sut.promises.consistency is not None
        or sut.promises.fresh_reads is not None
        or "linearizable" in {**own, **spec.options.get("checker", {})}
    )
    if is_stated or "linearizability" not in chosen:
        return spec
    if not any(_described(name).has_option(LINEARIZABLE) for name in sorted(chosen)):
        return spec
    return msgspec.structs.replace(spec, promises={**spec.promises, "fresh_reads": True})


def with_assumptions(
    results: Iterable[Result], assumed: Collection[str], chosen: Collection[str]
) -> list[Result]:
    """Add to each failure that rests on an ``assumed`` consistency model how to state another."""
    return [
        _with_hint(result, hint)
        if result.verdict == "invalid" and (hint := _hint(result, assumed, chosen))
        else result
        for result in results
    ]


def _with_hint(failure: Result, hint: str) -> Result:
    anomalies = [
        msgspec.structs.replace(one, data={ASSUMPTION: hint, **one.data}) for one in failure.anomalies
    ]
    why = f"{failure.why}; {hint}" if failure.why else hint
    return msgspec.structs.replace(failure, why=why, anomalies=anomalies)


def _hint(failure: Result, assumed: Collection[str], chosen: Collection[str]) -> str:
    demanding = (one.name for one in map(_described, chosen) if one.requires.level)
    if "consistency" in assumed and failure.checker in demanding:
        return "if the system promises less, state that with Promises(consistency=...) or --promise consistency=..."
    may_be_stale = failure.checker == "pn-counter" or any(one.type == "stale" for one in failure.anomalies)
    if may_be_stale and "fresh_reads" in assumed:
        return (
            "if reads of sets and counters may be stale, state that with Promises(fresh_reads=False) or "
            "--promise fresh_reads=false"
        )
    return ""
