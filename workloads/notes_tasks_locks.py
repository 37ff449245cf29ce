"""Three workloads at once, for a system that keeps notes without consensus, and tasks and locks with it.

Every client mixes the operations of ``lww-register``, ``tasks`` and ``lock``. Each of their checkers sees only the
operations of its own workload.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

import msgspec

from checkers.history import NEMESIS, Op
from checkers.operations import Operation
from workloads import locks, lww_register, tasks
from workloads.generators import Context, Emission, Gen, any_of, phases
from workloads.options import resolve
from workloads.port import Call, Workload
from workloads.probes import Step

NAME = "notes-tasks-locks"
NOTES, LOCKS, TASKS = PARTS = (lww_register.WORKLOAD, locks.WORKLOADS[0], tasks.WORKLOAD)
SHARED = ("stats", "availability", "progress")
"""the checkers that see the whole history"""
OPTIONS = tuple({option.name: option for part in PARTS for option in part.options}.values())


def part_of(op: Op) -> Workload:
    """Return the workload of an op. Locks and tasks both have ``release``, but only tasks have names as keys."""
    if op.f in NOTES.requests:
        return NOTES
    return LOCKS if op.f in LOCKS.requests and not isinstance(op.key, str) else TASKS


def _sees(part: Workload, op: Op) -> bool:
    return op.process == NEMESIS or part_of(op) is part


class Own(msgspec.Struct, frozen=True):
    """A generator that learns only of the operations of ``part``, and of each that ends its client's process."""

    part: Workload
    gen: Gen

    def op(self, ctx: Context) -> Emission:
        answer = self.gen.op(ctx)
        return None if answer is None else (answer[0], Own(self.part, answer[1]))

    def update(self, ctx: Context, op: Op) -> Gen:
        if part_of(op) is self.part or (op.type == "info" and self.part is LOCKS):
            return Own(self.part, self.gen.update(ctx, op))
        return self


class MixedClient:
    def __init__(self) -> None:
        self._clients = {part.name: part.client() for part in PARTS}

    async def invoke(self, op: Op, node: str, call: Call) -> Op:
        return await self._clients[part_of(op).name].invoke(op, node, call)


def _each(make: Callable[[Workload], Any], options: dict[str, Any]) -> list[Gen]:
    o = resolve(NAME, OPTIONS, options)
    return [Own(part, make(part)({option.name: o[option.name] for option in part.options})) for part in PARTS]


def _probe(operations: Sequence[Operation]) -> list[Step]:
    steps = []
    for part in PARTS:
        assert part.probe is not None
        own = [done for done in operations if part_of(done.invoke) is part]
        steps += part.probe(own)
    return steps


SEES: dict[str, Callable[[Op], bool]] = {
    name: is_seen
    for part in PARTS
    for is_seen in [partial(_sees, part)]
    for name in part.checkers
    if name not in SHARED
}
WORKLOAD = Workload(
    name=NAME,
    doc="Combines `lww-register`, `tasks` and `lock`, and finds the same bugs. Hunts use it only for the "
    "hybrid system.",
    client=MixedClient,
    generator=lambda options: any_of(*_each(lambda part: part.generator, options)),
    final=lambda options: phases(*_each(lambda part: part.final, options)),
    probe=_probe,
    reads=NOTES.reads | TASKS.reads,
    checkers=(*SEES, *SHARED),
    requests=tuple(dict.fromkeys(request for part in PARTS for request in part.requests)),
    checker_options=NOTES.checker_options,
    options=OPTIONS,
    spare={**LOCKS.spare, **TASKS.spare},
    extras=TASKS.extras,
    sees=SEES,
)
