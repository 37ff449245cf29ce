"""Finds, checks and changes the fault ``step:rounds`` of a run."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from msgspec.structs import replace

from harness.errors import UsageError
from harness.planning.spec import RunSpec
from nemeses.fault import Fault
from nemeses.steps import ROUNDS, SENTENCES, Step


def is_rounds(fault: Fault) -> bool:
    return (fault.family, fault.shape) == ("step", ROUNDS)


def rounds_of(spec: RunSpec) -> Fault | None:
    return next(filter(is_rounds, spec.faults), None)


def with_rounds(spec: RunSpec, **fields: Any) -> RunSpec:
    """Return the run with these fields of its fault ``step:rounds`` replaced."""
    return replace(spec, faults=[replace(one, **fields) if is_rounds(one) else one for one in spec.faults])


def ending_at(spec: RunSpec, limit_ms: int) -> RunSpec:
    """Return the run with a main phase of at most ``limit_ms``. Later permanent faults move to its end."""
    limit_ms = max(1, limit_ms)
    faults = [
        replace(
            fault,
            start_ms=min(fault.start_ms, limit_ms - 1),
            stop_ms=min(fault.stop_ms, limit_ms),
            steps=fault.steps and tuple(step for step in fault.steps if step.at_us < limit_ms * 1_000),
        )
        for fault in spec.faults
        if fault.start_ms < limit_ms or fault.permanent
    ]
    return replace(spec, faults=faults, time_limit=min(spec.time_limit, limit_ms / 1_000))


def check_rounds(faults: Sequence[Fault], nodes: Sequence[str]) -> None:
    """Raise UsageError unless the steps of a schedule can be taken on these nodes."""
    for number, fault in enumerate(faults):
        where = f"faults[{number}]"
        if not is_rounds(fault):
            if fault.steps is not None or fault.branches:
                raise UsageError(f"{where}: only step:{ROUNDS} has steps or branches")
            continue
        if any(map(is_rounds, faults[:number])):
            raise UsageError(f"{where}: expected at most one step:{ROUNDS} in a run")
        if fault.permanent:
            raise UsageError(f"{where}.permanent: step:{ROUNDS} always ends; set `permanent` to `false`")
        if fault.target != "all" and set(fault.target) != set(nodes):
            raise UsageError(f"{where}.target: step:{ROUNDS} runs all nodes; expected `all`")
        for position, step in enumerate(fault.steps or ()):
            _check_nodes(step, nodes, f"{where}.steps[{position}]")
        for position, branch in enumerate(fault.branches):
            _check_names([branch.node] if branch.node else [], nodes, f"{where}.branches[{position}].node")


def _check_nodes(step: Step, nodes: Sequence[str], where: str) -> None:
    for field, value in (("node", step.node), ("peer", step.peer)):
        if f"{{{field}}}" not in SENTENCES[step.do]:
            if value:
                raise UsageError(f"{where}.{field}: `{step.do}` takes no {field}")
            continue
        _check_names(value.split(" ") if step.do.startswith("cut") else [value], nodes, f"{where}.{field}")


def _check_names(names: Sequence[str], nodes: Sequence[str], where: str) -> None:
    for name in names:
        if name not in nodes:
            raise UsageError(f"{where}: expected one of {', '.join(nodes)}, got {name!r}")
