"""The input of a diagnosis: a history, the checkers' results, and metadata about the run."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import msgspec

import checkers.faults
from checkers.columns import NIL, History
from checkers.result import Result, merge
from harness.diagnosis import prose, stand_ins, untimed
from harness.diagnosis.operations import Operations, last_time, of_nemesis
from harness.diagnosis.responders import responders_of
from harness.diagnosis.stand_ins import StandIns
from harness.diagnosis.step_list import count_faults
from harness.storage import run_reader
from harness.storage.experiments import Experiments, read_experiments
from harness.storage.provenance import CHECKER_OPTIONS, recorded_system
from harness.storage.run_reader import Run
from harness.storage.shrunk import FOLDER, read_shrunk
from nemeses.phrases import mapping
from nodes.description import LED, Roles


class Case(msgspec.Struct, kw_only=True):
    """A checked history, and what is known of the run that produced it."""

    operations: Operations
    results: list[Result]
    verdict: str
    nodes: list[str]
    spares: int = 0
    """how many more nodes run outside the cluster, ready to join it"""
    directory: Path | None = None
    """the directory of a run"""
    trace: Path | None = None
    history_file: Path | None = None
    """a run's ``history.jsonl``, for the fields that the columns lack"""
    roles: Roles = LED
    """the roles that members of the system can have; by default those of Raft"""
    schedule: list[dict[str, Any]] = []
    means: dict[str, str] = {}
    """Maps each fault family to the mechanism that injected it, such as ``netem``."""
    is_shrunk: bool = False
    """True if this run is the result of shrinking, even if the search did not finish."""
    is_smallest: bool = False
    """True if shrinking verified that the failure disappears when any one of the faults is removed."""
    experiments: Experiments | None = None
    """the replays without each type of fault, if any were made"""
    tolerance: int | None = None
    """how many Byzantine nodes the system tolerates; None if that was not recorded"""
    smallest: Case | None = None
    """the result of shrinking this run"""
    defect: str = ""
    """the bug that was planted in the system, in words"""
    is_led: bool = False
    """whether members pass requests on to the leader, which decides on the answer"""
    has_own_log: bool = False
    """whether the nodes store their records in Splitbrain's write-ahead log"""
    is_uncalibrated: bool = False
    """whether a third-party system was checked without knowing how long it takes to recover"""
    sends_malformed: bool = False
    """whether the nodes were sent malformed requests after the last operation"""
    delivered: int = 0
    """how many messages the nodes received from each other; 0 if that was not counted"""
    is_run: bool = True
    """True for a run made by the harness, False for an imported history."""
    is_timed: bool = True
    """whether the history has real times; otherwise each op counts as one second"""
    is_real: bool = False
    """True for a run whose nodes were real programs."""
    stand_ins: StandIns | None = None
    """what the keys and values of the history stand for, if the nodes got others"""

    def as_nodes_saw(self) -> Case:
        """Return the case with the keys and values that the nodes got, in its operations and its anomalies."""
        if self.stand_ins is None:
            return self
        operations = Operations(self.history, self.stand_ins.op, self.operations.responders)
        indexes = {index for result in self.results for one in result.anomalies for index in one.op_indexes}
        cited = self.operations.by_index(indexes)
        results = [self.stand_ins.result(result, cited) for result in self.results]
        return msgspec.structs.replace(self, operations=operations, results=results, stand_ins=None)

    @property
    def history(self) -> History:
        return self.operations.history

    @property
    def size(self) -> str:
        """Return the run's size, as in ``3 operations, 2 nodes and no faults``."""
        faults = self._count_injected()
        spares = f" (plus {self.spares} that may join)" if self.spares else ""
        return prose.listing(
            [
                prose.count(len(self.operations), "operation"),
                prose.count(len(self.nodes), "node") + spares,
                prose.count(faults, "fault") if faults else "no faults",
            ]
        )

    def _count_injected(self) -> int:
        """Return how many faults began. If a script's steps were not recorded, its planned ones count."""
        planned = dict(enumerate(self.schedule))
        return sum(
            count_faults(fault.evidence or planned.get(fault.number, {}))
            for fault in checkers.faults.faults(of_nemesis(self.history))
            if fault.start is not None
        )

    @property
    def has_keys(self) -> bool:
        return bool((self.history.key.kind != NIL).any())

    @property
    def begin(self) -> int:
        """Return the start time of the report's timeline, in ns."""
        return 0 if self.is_run or not len(self.history) else int(self.history.time.min())

    @property
    def end(self) -> int:
        """Return the time of the last op in ns."""
        return last_time(self.history)


def of_run(run: Run) -> Case:
    """Return the case of a stored run, including the result of shrinking it."""
    shrunk, smallest = read_shrunk(run.folder), run.folder / FOLDER
    system = recorded_system(run.spec, run.made_by)
    bug = system.bugs.get(str(run.spec.get("bug")))
    world = mapping(run.summary.get("world"))
    means = mapping(world.get("means"))
    # A run with generated operations was found by trying seeds, and may fail alike without one of its faults.
    is_reseeded = shrunk is not None and "invalid" in shrunk.without and not run.spec.get("operations")
    tolerance = mapping(run.made_by.get(CHECKER_OPTIONS)).get("may_lie")
    return Case(
        operations=Operations(run.history, responders=responders_of(run, system)),
        results=run.results,
        verdict=run.verdict,
        nodes=run.nodes(),
        spares=spares if isinstance(spares := run.spec.get("spares"), int) else 0,
        directory=run.folder,
        trace=run.folder / "trace.jsonl",
        history_file=run.folder / "history.jsonl",
        roles=system.roles,
        schedule=run.schedule,
        means={str(family): str(how) for family, how in means.items()},
        is_shrunk=shrunk is not None,
        is_smallest=shrunk is not None and shrunk.complete and shrunk.repeats == 1 and not is_reseeded,
        experiments=read_experiments(run.folder),
        tolerance=tolerance if isinstance(tolerance, int) else None,
        has_own_log=system.has_wal,
        is_uncalibrated="recovery_s" not in system.stated
        and not run.traits.is_simulated
        and not run.spec.get("recovery_s"),
        smallest=None if read_shrunk(smallest) is None else of_run(run_reader.read(smallest)),
        defect="" if bug is None else f"{bug.defect} ({bug.name})",
        is_led=system.forwards,
        sends_malformed=bool(mapping(run.spec.get("options")).get("malformed")),
        delivered=delivered if isinstance(delivered := world.get("delivered"), int) else 0,
        is_real=not run.traits.is_simulated,
        stand_ins=stand_ins.of_spec(run.spec),
    )


def of_history(history: History, results: Sequence[Result], trace: Path | None = None) -> Case:
    """Return the case of a standalone history, such as one recorded by another tool."""
    is_timed = untimed.is_timed(history)
    if not is_timed:
        history = untimed.with_synthetic_times(history)
    return Case(
        operations=Operations(history),
        results=list(results),
        verdict=merge(results),
        nodes=run_reader.nodes_in(history),
        trace=trace,
        is_run=False,
        is_timed=is_timed,
    )
