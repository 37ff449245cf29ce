"""Runs the cells of the guarantee table in the simulator.

``python -m tests.workloads.guarantees.table [REGEX [SEED]]`` prints the cells whose names match.
"""

from __future__ import annotations

import re
import sys
from collections import Counter
from collections.abc import Iterator
from enum import StrEnum
from unittest.mock import patch

from msgspec import Struct

from checkers.result import Result, merge
from harness.planning.plan import make_plan
from harness.planning.promises import with_fresh_reads
from harness.planning.random_streams import Streams
from harness.planning.spec import SECOND, RunSpec
from harness.planning.system_registry import under_test
from harness.running.run import Recording
from nodes.description import Roles, System
from nodes.kernel import Effect, Event, Message, Now, Record, Reply, Request, Start, Trace
from nodes.systems import SYSTEMS
from tests.workloads.guarantees import breaks
from tests.workloads.guarantees.breaks import MAIN_NS, Exchange, Setting, Unbroken
from tests.workloads.guarantees.rows import NODES, ROWS, Row, any_difference
from tests.workloads.guarantees.services import MS
from workloads.registry import WORKLOADS

SYSTEM = "table"
ROLES = Roles(leader=None, names=("member",))
SEEDS = 25
"""how many seeds a cell may try until clients see its break"""
OF_WRITES = (breaks.LosesOne, breaks.LosesLast, breaks.RollsBack, breaks.AppliesTwice)
OF_READS = (
    breaks.OldOnce,
    breaks.OldForGood,
    breaks.OldAtOneNode,
    breaks.EmptyOnce,
    breaks.EmptyForGood,
    breaks.InventsReply,
)
OF_OPERATIONS = (breaks.RejectsOperation, breaks.IgnoresOperation)
OF_KEYS = (breaks.RejectsKey, breaks.IgnoresKey)
OF_ALL = (breaks.LosesAll, breaks.RejectsAtNode, breaks.IgnoresAtNode)
CAPABILITIES = ("or-sets", "mv-register")
"""names in ``Workload.requests`` that are never sent"""


class Expected(StrEnum):
    UNBROKEN = "unbroken"
    HARMLESS = "harmless"
    ALLOWED = "allowed"
    FORBIDDEN = "forbidden"


def label_of(wrapper: type, target: str = "") -> str:
    kind = re.sub(r"(?<=.)(?=[A-Z])", "-", wrapper.__name__).lower()
    return f"{kind}:{target}".rstrip(":")


class Cell(Struct, frozen=True):
    """One way to break the service of one row. ``target`` is a request type, or empty."""

    row: Row
    wrapper: type[Unbroken]
    target: str = ""

    @property
    def labels(self) -> tuple[str, str]:
        """The names under which a row can list the cell: with its target, and without."""
        return label_of(self.wrapper, self.target), label_of(self.wrapper)

    @property
    def name(self) -> str:
        return f"{self.row.name}/{self.labels[0]}"

    @property
    def expected(self) -> Expected:
        if self.wrapper is Unbroken:
            return Expected.UNBROKEN
        if not set(self.labels).isdisjoint(self.row.harmless):
            return Expected.HARMLESS
        return Expected.FORBIDDEN if set(self.labels).isdisjoint(self.row.allowed) else Expected.ALLOWED


def cells_of(row: Row) -> Iterator[Cell]:
    workload = WORKLOADS[row.workload]
    setup = {request["type"] for _, request in workload.setup(NODES)} if workload.setup else set()
    operations = [name for name in workload.requests if name not in {*CAPABILITIES, *setup} - {*row.writes}]
    yield Cell(row, Unbroken)
    yield from (Cell(row, wrapper, target) for wrapper in OF_WRITES for target in row.writes)
    yield from (Cell(row, breaks.InventsWrite, target) for target in row.writes[:1])
    yield from (Cell(row, wrapper, target) for wrapper in OF_READS for target in row.reads)
    yield from (Cell(row, wrapper, target) for wrapper in OF_OPERATIONS for target in operations)
    yield from (Cell(row, wrapper) for wrapper in (*OF_ALL, *(OF_KEYS if row.has_keys else ())))


CELLS = [cell for row in ROWS for cell in cells_of(row)]


class Unused(Message, frozen=True, tag="unused"):
    """The nodes share one service, so they send no messages."""


class Unwritten(Record, frozen=True, tag="unwritten"):
    """The nodes store nothing."""


class Node:
    """A core that passes each request to the wrapper that all nodes share."""

    def __init__(self, name: str, wrapper: Unbroken) -> None:
        self._name = name
        self._wrapper = wrapper
        self._view = dict.fromkeys(NODES, ("alive", 0))

    def handle(self, event: Event, now: Now) -> list[Effect]:
        if isinstance(event, Start):
            return [
                Trace("started", {}),
                Trace("member", {"member": self._name, "state": "alive", "incarnation": 0}),
            ]
        if not isinstance(event, Request):
            return []
        if self._wrapper.is_endless():
            return []
        reply = self._wrapper.answer(Exchange(now.monotonic_ns, self._name, event.client, event.body))
        if reply is None:
            return []
        return [*self._view_changes(reply.get("members", {})), Reply(event.client, event.msg_id, reply)]

    def _view_changes(self, members: dict[str, dict[str, str]]) -> list[Effect]:
        """Trace the states that this node tells its clients, because the membership checker reads the trace."""
        effects: list[Effect] = []
        for name, member in members.items():
            state, incarnation = self._view.get(name, ("", 0))
            if state != member["state"]:
                incarnation += member["state"] == "alive"
                self._view[name] = (member["state"], incarnation)
                effects.append(Trace("member", {"member": name, **member, "incarnation": incarnation}))
        return effects


class Trial(Struct):
    """One run of a cell."""

    seed: int
    wrapper: Unbroken
    results: list[Result]

    @property
    def verdict(self) -> str:
        return merge(self.results)

    def __str__(self) -> str:
        reasons = [
            f"{result.checker}: {sorted({anomaly.type for anomaly in result.anomalies}) or result.why}"
            for result in self.results
            if result.verdict != "valid"
        ]
        return f"seed {self.seed}, {self.verdict} {'; '.join(reasons)}"


def wrapper_of(cell: Cell, seed: int) -> Unbroken:
    """Return the cell's service, which breaks about a third into the main phase."""
    row = cell.row
    rules = [row.evidence[label] for label in (*cell.labels, "*") if label in row.evidence]
    evidence = rules[0] if rules and cell.expected is Expected.FORBIDDEN else any_difference
    begin_ns = Streams(seed).stream("break").between(1500, 2500) * MS
    return cell.wrapper(Setting(row.service, row.boot, cell.target, begin_ns, evidence, row.invent))


def system_of(row: Row, wrapper: Unbroken) -> System:
    return System(
        name=SYSTEM,
        build=lambda name, *_: Node(name, wrapper),
        messages=Unused,
        records=Unwritten,
        requests=frozenset(WORKLOADS[row.workload].requests),
        roles=ROLES,
        recovery_s=0.1,
    )


def spec_of(row: Row, seed: int) -> RunSpec:
    return RunSpec(
        system=SYSTEM,
        workload=row.workload,
        nodes=len(NODES),
        seed=seed,
        rate=50,
        time_limit=MAIN_NS / SECOND,
        op_timeout=0.1,
        options={"workload": dict(row.options)},
        promises={"consistency": row.consistency} if row.consistency else {},
    )


def run(cell: Cell, seed: int) -> Trial:
    """Run the cell's workload against its wrapper, and check the run as any other."""
    row = cell.row
    wrapper = wrapper_of(cell, seed)
    with patch.dict(SYSTEMS, {SYSTEM: system_of(row, wrapper)}):
        spec = spec_of(row, seed)
        spec = with_fresh_reads(spec, under_test(spec), [row.workload, *row.hunted_with])
        recording = Recording(make_plan(spec), None)
        recording.make(None)
        return Trial(seed, wrapper, recording.results())


def trial_of(cell: Cell, first_seed: int = 1) -> Trial:
    """Return the first run in which clients saw the break, or else the last run. No verdict affects the choice."""
    for seed in range(first_seed, first_seed + SEEDS):
        trial = run(cell, seed)
        if cell.expected in (Expected.UNBROKEN, Expected.HARMLESS) or trial.wrapper.was_visible():
            break
    return trial


def problem(cell: Cell, trial: Trial) -> str:
    """Say what is wrong with a cell's run; empty if nothing is."""
    if trial.wrapper.is_endless():
        return "endless"
    is_visible = trial.wrapper.was_visible()
    if cell.expected in (Expected.UNBROKEN, Expected.HARMLESS):
        if is_visible:
            return "visible"
    elif not is_visible:
        return "vacuous"
    if cell.expected is Expected.FORBIDDEN:
        return {"invalid": "", "valid": "survived"}.get(trial.verdict, "undecided")
    return "" if trial.verdict == "valid" else "rejected"


def main(pattern: str = "", first_seed: str = "1") -> int:
    counts = Counter[str]()
    for cell in CELLS:
        if re.search(pattern, cell.name):
            trial = trial_of(cell, int(first_seed))
            wrong = problem(cell, trial)
            counts.update(["cells", cell.expected.value, wrong or "right"])
            sys.stdout.write(f"{wrong.upper() or 'ok':10} {cell.name:58} {cell.expected:10} {trial}\n")
    sys.stdout.write(", ".join(f"{count} {name}" for name, count in counts.items()) + "\n")
    return int(counts["right"] != counts["cells"])


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
