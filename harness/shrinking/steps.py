"""Reduces a failing run of the search by steps to a list in which every step is needed."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

from checkers.faults import faults
from checkers.history import Op
from harness.planning.rounds import ending_at, rounds_of, with_rounds
from harness.planning.spec import MS, RunSpec
from harness.shrinking.delta_debugging import Find, fewer_faults, minimize
from nemeses.steps import Step, recorded_steps

DISPENSABLE = (("repeat",), ("release",), ("stall", "sync"), ("kill", "power-loss"), ("hold",), ("read",))
"""kinds of steps that many failures do not need at all"""


def written_down(spec: RunSpec, history: Sequence[Op]) -> RunSpec:
    """Return ``spec`` with the steps that it took in ``history``, in place of the search."""
    taken = [step for fault in faults(history) for step in recorded_steps(fault.evidence)]
    return with_rounds(spec, steps=tuple(taken), branches=(), parameters={})


def fewest_steps(spec: RunSpec, until_ms: int, find: Find) -> RunSpec:
    """Reduce a run with written steps, whose failure showed at ``until_ms``."""
    spec = find([ending_at(spec, until_ms)]) or spec
    for actions in DISPENSABLE:
        spec = find([_with_steps(spec, (step for step in _steps(spec) if step.do not in actions))]) or spec
    while True:
        before = spec
        for reduce in (_fewer_faults, _fewer_steps, _fewer_interruptions):
            spec = reduce(spec, find)
        if spec == before:
            spec = find(_earlier_ends(spec)) or spec
        if spec == before:
            return spec


def _steps(spec: RunSpec) -> tuple[Step, ...]:
    rounds = rounds_of(spec)
    return () if rounds is None else rounds.steps or ()


def _with_steps(spec: RunSpec, steps: Iterable[Step]) -> RunSpec:
    return with_rounds(spec, steps=tuple(steps))


def _fewer_steps(spec: RunSpec, find: Find) -> RunSpec:
    def first_failing(parts: Iterable[list[Step]]) -> list[Step] | None:
        found = find(_with_steps(spec, part) for part in parts)
        return None if found is None else list(_steps(found))

    return _with_steps(spec, minimize(_steps(spec), first_failing))


def _fewer_faults(spec: RunSpec, find: Find) -> RunSpec:
    """Remove faults beside the rounds."""
    rounds = rounds_of(spec)
    return fewer_faults(spec, lambda specs: find(one for one in specs if rounds in one.faults))


def _fewer_interruptions(spec: RunSpec, find: Find) -> RunSpec:
    """Let each step wait for the end of the round before it, unless the failure needs its exact moment."""
    for position, step in enumerate(_steps(spec)):
        if step.when:
            steps = list(_steps(spec))
            steps[position] = replace(step, when="")
            spec = find([_with_steps(spec, steps)]) or spec
    return spec


def _earlier_ends(spec: RunSpec) -> Iterator[RunSpec]:
    """Yield the run with less idle time after its last step."""
    ends_us = (step.at_us + (step.number if step.do.startswith("run") else 0) for step in _steps(spec))
    last_ms = max(ends_us, default=0) // 1_000
    for idle_ms in (10, spec.short_ns // MS):
        if (shorter := ending_at(spec, last_ms + idle_ms)) != spec:
            yield shorter
