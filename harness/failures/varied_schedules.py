"""Derives schedules from a reproducer's, without some types of faults or with related ones in their place."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from msgspec.structs import replace

from harness.diagnosis.fault_types import CRASH_POINT, OF_STEPS, setting_in_words, type_of
from harness.failures.systems import config_of
from harness.planning.plan import is_valid, make_plan
from harness.planning.spec import RunSpec
from nemeses import registry
from nemeses.crash_points import KILL, POWER_LOSS, SWEEP
from nemeses.fault import Fault
from nemeses.steps import Step

RELATED = (
    (KILL, POWER_LOSS, CRASH_POINT, "restart", "recreate", "second-failure", "vanish"),
    ("partition", "pause", "link", "lose-reply", "hold"),
    ("disk:full", "disk:full-cow", "disk:read-only", "disk:failed-sync"),
    ("disk:bit-flip", "disk:lost-sector", "disk:truncated"),
)
"""The types of each group do similar things: they stop a node, delay it, fail its writes or damage its files."""
SHAPES = {
    KILL: "one",
    POWER_LOSS: "one",
    "restart": "one",
    "recreate": "one",
    "partition": "isolated-node",
    "pause": "one",
    "link": "loss",
    "lose-reply": "all",
}
"""These types can stand in for a related one. They take this variant, unless they have one of the same name."""
CRASHES_AT_STEPS = ("crash-on-send", "crash-on-write")


def with_schedule(spec: RunSpec) -> RunSpec:
    """Return a run that states the faults that it would draw."""
    if not spec.nemesis:
        return spec
    return replace(spec, nemesis=[], swarm=0, heal="all", faults=make_plan(spec).schedule.faults)


def with_only(spec: RunSpec, kept: Collection[str]) -> RunSpec:
    """Return a run whose faults are only of the ``kept`` types. What is no fault, such as a request, stays."""
    allowed = {"", *kept}
    faults = [fault for fault in spec.faults if _type(fault) in allowed]
    return replace(spec, faults=[_with_steps_of(fault, allowed) for fault in faults])


def without_settings(spec: RunSpec, names: Collection[str]) -> RunSpec:
    """Return a run in which the settings among ``names``, such as ``mode=mvcc``, have their first values."""
    config = {
        name: value for name, value in config_of(spec).items() if setting_in_words(name, value) not in names
    }
    return spec if config == config_of(spec) else replace(spec, options=spec.options | {"config": config})


def _with_steps_of(fault: Fault, allowed: Collection[str]) -> Fault:
    if fault.steps is None:
        return fault
    return replace(fault, steps=tuple(step for step in fault.steps if OF_STEPS.get(step.do, "") in allowed))


def related_to(types: Collection[str]) -> set[str]:
    """Return these types of faults, and those that do similar things."""
    return set(types).union(*(group for group in RELATED if set(group) & set(types)))


def with_related(spec: RunSpec, needed: Collection[str]) -> Iterator[RunSpec]:
    """Yield the runs in which a related type has taken the place of a ``needed`` one, as far as the system has it."""
    for old in needed:
        for new in next((group for group in RELATED if old in group), ()):
            if new == CRASH_POINT:  # A sweep finds the points itself, so it needs the whole run.
                is_alone = len(needed) == 1 and not spec.simulated
                varied = replace(spec, faults=[], nemesis=[f"step:{SWEEP}"]) if is_alone else spec
            elif new in SHAPES or new.startswith("disk:"):
                varied = replace(spec, faults=[_replaced(fault, old, new) for fault in spec.faults])
            else:
                continue
            if new not in needed and varied != spec and is_valid(varied):
                yield varied


def _type(fault: Fault) -> str:
    return type_of(fault.family, fault.shape, fault.parameters)


def _replaced(fault: Fault, old: str, new: str) -> Fault:
    """Return a fault of the type ``old`` as one of the type ``new``, at the same time and on the same nodes."""
    if fault.steps is not None:
        return replace(fault, steps=tuple(_replaced_step(step, old, new) for step in fault.steps))
    if _type(fault) != old:
        return fault
    if fault.shape in CRASHES_AT_STEPS and new in (KILL, POWER_LOSS):
        return replace(fault, parameters={**fault.parameters, "how": new})
    family, _, shape = new.partition(":")
    names = [one.name for one in registry.get(family).shapes]
    shape = shape or (fault.shape if fault.shape in names else SHAPES[new])
    return replace(fault, family=family, shape=shape, parameters={})


def _replaced_step(step: Step, old: str, new: str) -> Step:
    if step.do == old and new in (KILL, POWER_LOSS):
        return replace(step, do=new)
    return step
