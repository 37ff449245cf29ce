"""Repeats a failure's reproducer, and says of each run whether it has shown that failure."""

from __future__ import annotations

import math
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path
from typing import Literal, NamedTuple

import msgspec
from msgspec.structs import replace

from harness.diagnosis.identity import Identity
from harness.errors import UsageError, one_line
from harness.executing.entries.journal_entry import Entry
from harness.executing.entries.starved_failures import is_doubtful
from harness.executing.executor import Executor
from harness.executing.jobs import JobError
from harness.executing.planned_run import Limits
from harness.executing.time_and_memory_limits import SpentError, within
from harness.failures.known import Known, shown_in
from harness.failures.record import Record
from harness.planning import guest, project
from harness.planning.plan import make_plan
from harness.planning.project_root import working_in
from harness.planning.spec import RunSpec
from harness.running.recording.fault_statistics import FAULT_EFFECT_CHECKER
from harness.running.run import Recording
from harness.storage import node_data
from harness.storage.redaction import PLACEHOLDER
from harness.storage.supplied_secrets import filled

SIMULATED_LIMITS = Limits(real_s=60)
SEEDS = 2**63


class Trial(NamedTuple):
    """What one run says about a failure. ``unclear``: it could not have shown it, for the reason ``why``."""

    result: Literal["shown", "absent", "unclear"]
    spec: RunSpec
    failures: Sequence[Identity] = ()
    """These are all of the run's failures, with their ids."""
    why: str = ""
    directory: Path | None = None
    """A run on a real cluster has its files here."""


def attempt(spec: RunSpec, number: int) -> RunSpec:
    """Return one of several attempts at a failure. Where runs repeat exactly, only the first is the original."""
    if spec.simulated:
        return replace(spec, seed=(spec.seed + number) % SEEDS)
    return guest.attempt(spec, number)


@contextmanager
def reproducing(known: Known, record: Record) -> Iterator[RunSpec]:
    """Work where a reproducer's paths start, and yield it with the project's present build. Raises UsageError."""
    reproducer = record.reproducer
    if reproducer is None:
        raise UsageError(f"failure {record.id} has no reproducer; let a hunt find it")
    directory = known.root / reproducer.directory
    if not directory.is_dir():
        raise UsageError(f"the reproducer of failure {record.id} runs in {directory}, which does not exist")
    encoded = msgspec.json.encode(filled(msgspec.to_builtins(reproducer.spec)))
    if missing := dict.fromkeys(PLACEHOLDER.findall(encoded.decode())):
        raise UsageError(
            f"the reproducer of failure {record.id} has secrets; set these variables: {', '.join(missing)}"
        )
    with working_in(directory):
        spec, settings = msgspec.json.decode(encoded, type=RunSpec), project.load()
        stated = {"bin": spec.bin} if spec.bin else {"system": spec.system}
        build = settings.fields({**stated, "exact": True}).get("build") if settings else None
        yield replace(spec, build=build or spec.build)


def is_telling(record: Record, entry: Entry) -> bool:
    """Return whether a run that lacks a failure could have shown it."""
    if entry.verdict == "unknown" and entry.undecided in ("", "run", "starved", _checker_of(record)):
        return False
    has_served = entry.ok or not entry.operations
    has_effects = any(faults.effective for faults in entry.fault_effects.values())
    was_tested = has_served and (has_effects or entry.undecided != FAULT_EFFECT_CHECKER)
    is_simulated = entry.use is None
    return bool(was_tested or is_simulated) and not _masking(record, entry.failures)


def _masking(record: Record, failures: Sequence[Identity]) -> list[str]:
    """Return the titles of the failures behind which a run may have had this one."""
    return [one.title for one in failures if one.is_total_outage or one.may_mask(record.key)]


def _checker_of(record: Record) -> str:
    return record.reproducer.sign.partition(":")[0] if record.reproducer else ""


def simulated_trial(known: Known, record: Record, spec: RunSpec) -> Trial:
    """Execute a simulated run without files."""
    try:
        with within(SIMULATED_LIMITS):
            recording = Recording(make_plan(spec), None)
            results = recording.make_and_check(None)
    except (Exception, SpentError) as error:  # noqa: BLE001 (at another commit, a protocol may raise anything)
        return Trial("unclear", spec, why=one_line(str(error)))
    failures = known.identified(record.system, recording.failures(results))
    if shown_in(record, failures):
        return Trial("shown", spec, failures)
    undecided = [
        one.why for one in results if one.verdict == "unknown" and one.checker == _checker_of(record)
    ]
    reasons = [*undecided, *_masking(record, failures)]
    return Trial("unclear" if reasons else "absent", spec, failures, next(iter(reasons), ""))


@dataclass
class Trials:
    """Executes runs that may show one failure, until the monotonic time ``until``."""

    known: Known
    record: Record
    executor: Executor
    directory: Path
    """The runs on real clusters keep their files below this directory."""
    until: float = math.inf
    _numbers: Iterator[int] = field(default_factory=lambda: count(1))

    @property
    def is_over(self) -> bool:
        return time.monotonic() >= self.until

    def at_once(self, spec: RunSpec) -> int:
        """Return how many such runs are best passed to ``run`` together."""
        return 1 if spec.simulated else self.executor.at_once(spec)

    def run(self, specs: Sequence[RunSpec]) -> list[Trial]:
        """Return a trial for each run. They are either all simulated, or all on real clusters."""
        if all(spec.simulated for spec in specs):
            return [simulated_trial(self.known, self.record, spec) for spec in specs]
        named = {f"{next(self._numbers):03d}": spec for spec in specs}
        results = self.executor.run(named, self.directory, until=self.until)
        return [self._trial(spec, results[name], name) for name, spec in named.items()]

    def _trial(self, spec: RunSpec, result: Entry | JobError, name: str) -> Trial:
        directory = self.directory / (result.folder if isinstance(result, Entry) else name)
        node_data.delete(directory)
        if isinstance(result, JobError):
            return Trial("unclear", spec, why=result.message or "the time ran out")
        if is_doubtful(result, spec):
            why = f"a lack of CPU may explain this failure: {result.brief}"
            return Trial("unclear", spec, why=why, directory=directory)
        failures = self.known.identified(self.record.system, result.failures)
        if shown_in(self.record, failures):
            return Trial("shown", spec, failures, directory=directory)
        if is_telling(self.record, result):
            return Trial("absent", spec, failures, directory=directory)
        return Trial("unclear", spec, failures, result.brief or "no request succeeded", directory)
