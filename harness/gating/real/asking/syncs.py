"""Finds the syncs that a change has removed, and aims power losses at the steps that lack them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from msgspec.structs import replace

from harness.errors import one_line
from harness.gating.answers import Finding
from harness.gating.real.asking.sync_counts import (
    FOLLOWERS,
    Pair,
    SyncStep,
    counted,
    missing_syncs,
    operations_of,
)
from harness.gating.real.bench import Bench
from harness.gating.real.executing.runs import RealRun, plain_run
from harness.gating.versions.acceptance import OF_A_SYNC
from harness.hunting.recipes.real.first_pass import CALM_MS, CRASH_MS, recovery_ms
from harness.hunting.search_space.space import SearchSpace, runnable
from harness.live.faults.file_log import START
from harness.live.third_party import points
from harness.planning.guest import natively
from harness.planning.run_options import TRACE_WRITES
from harness.planning.spec import RunSpec
from nemeses.crash_points import CRASH_AT, HOLDS_MS, POWER_LOSS, RECOVERY, SERVICE
from nemeses.fault import Fault
from nemeses.types import maintenance
from splitbrain_io.english import count, listing

PAIRS, PAIRS_MAX = 5, 7
"""how many pairs of runs must lack a sync, and how many are run if some do not reach its step"""
PHASE_MS = 2_500
"""how long the nodes work between two restarts, and how long a power loss waits for its point"""
MAINTENANCE: dict[str, int | str] = {"pause_ms": 300, "workers": 1, "operation": maintenance.ALL}
RESTARTS = ("restart", "kill")
AIMS = 4
"""the power losses in one run"""
NAMES_MAX = 3


@dataclass
class SyncComparison:
    """Takes one pair of runs, unless a sync seems to be missing."""

    bench: Bench
    seed: int

    def findings(self) -> list[Finding]:
        """Return a warning for each file that lacks a sync. Failed runs go to the bench."""
        space = self.bench.prepared.space
        if not TRACE_WRITES.scope.includes(natively(space.base), space.system):
            return [_not_compared("that needs a third-party program in the `process` environment")]
        if why := points.missing():
            return [_not_compared(why)]
        pairs: list[Pair] = []
        suspects: dict[SyncStep, list[Pair]] = {}
        for number in range(PAIRS_MAX):
            base, change = self._pair(self.seed + number)
            if not (base.entry and change.entry) or self.bench.has_failed:
                return [_not_compared(base.why or change.why or "the change has already failed")]
            pairs.append((counted(operations_of(base.directory)), counted(operations_of(change.directory))))
            left = PAIRS_MAX - len(pairs)
            suspects = {
                step: seen for step, seen in missing_syncs(pairs).items() if len(seen) + left >= PAIRS
            }
            if all(len(seen) >= PAIRS for seen in suspects.values()):
                break
        found = [self._warning(step, suspects[step]) for step in _one_for_each_target(suspects)]
        return found or [_compared(pairs)]

    def _pair(self, seed: int) -> list[RealRun]:
        bench, spec = self.bench, compared_run(self.bench.prepared.space, seed)
        specs = {"syncs-base": bench.subject.on_base(spec), "syncs-change": bench.subject.on_change(spec)}
        base, change = bench.runs.execute(specs)
        if base.entry:  # else the system may not start under interception, which is no failure of the change
            bench.compare(base, change)
        return [base, change]

    def _warning(self, step: SyncStep, pairs: Sequence[Pair]) -> Finding:
        runs = self._cut_power(_aims(step, pairs))
        losses = sum(
            run.entry.bite["step"].effective for run in runs if run.entry and "step" in run.entry.bite
        )
        is_directory = any(step.target in base.directories for base, _ in pairs)
        when = "a start" if step.point == START else f"the step `{step.point}`"
        what = f"the {'directory' if is_directory else 'file'} `{step.target}`"
        sentences = [f"A sync has vanished: the base syncs {what} after {when}, and the change omits that."]
        if is_directory:
            sentences.append(
                "Splitbrain's disk, like ext4, cannot show the loss, but other file systems can."
            )
        elif not losses:
            sentences.append("No power loss was injected at that step.")
        elif all(run.is_valid for run in runs):
            sentences.append("Power losses just after that step showed no failure.")
        else:
            sentences.append("A run with power losses just after that step did not pass.")
        return Finding(
            text=" ".join(sentences),
            level="warning",
            key=OF_A_SYNC + "_".join(step.target.split()),
            details=[*_figures(step, pairs), f"Power was cut just after it {count(losses, 'time')}."],
        )

    def _cut_power(self, aims: Sequence[str]) -> list[RealRun]:
        """Cut the power at these points, in service and in recovery, and return the runs."""
        bench, space = self.bench, self.bench.prepared.space
        if POWER_LOSS not in space.faults or bench.has_failed:
            return []
        specs = {
            f"syncs-{during}": bench.subject.on_change(aimed_run(space, self.seed, aims, during))
            for during in (SERVICE, RECOVERY)
        }
        runs = bench.runs.execute({name: spec for name, spec in specs.items() if runnable(spec)})
        for run in runs:
            if run.entry:
                bench.examine(run)
        return runs


def compared_run(space: SearchSpace, seed: int) -> RunSpec:
    """Return a run that records its file operations, with a graceful restart and a kill of all nodes."""
    phase_ms = _phase_ms(space)
    if "time_limit" in space.stated:
        phase_ms = min(phase_ms, round(1000 * space.base.time_limit) // (len(RESTARTS) + 1))
    families = [family for family in RESTARTS if space.has(f"{family}:all") and phase_ms >= CALM_MS]
    faults = [_outage(family, number * phase_ms) for number, family in enumerate(families, 1)]
    spec = _run(space, seed, faults, max(1, (len(RESTARTS) + 1) * phase_ms))
    return replace(spec, options={**spec.options, TRACE_WRITES.name: True})


def aimed_run(space: SearchSpace, seed: int, aims: Sequence[str], during: str) -> RunSpec:
    """Return a run that cuts the power at each point in turn. A recovery is that from a loss on all nodes."""
    faults, phase_ms = [], _phase_ms(space)
    for number in range(AIMS):
        start_ms = CALM_MS + number * (phase_ms + CALM_MS)
        parameters: dict[str, int | str] = {
            "point": aims[number % len(aims)],
            "during": during,
            "nth": 1,
            "hold_ms": HOLDS_MS[number % len(HOLDS_MS)],
            "how": POWER_LOSS,
            "down_ms": 0,
        }
        if during == RECOVERY:
            faults.append(_outage(POWER_LOSS, start_ms))
        faults.append(
            Fault(
                start_ms=start_ms,
                stop_ms=start_ms + phase_ms,
                family="step",
                shape=CRASH_AT,
                target="all",
                parameters=parameters,
                when_ready=during == SERVICE,
            )
        )
    return _run(space, seed, faults, faults[-1].stop_ms + CALM_MS)


def _phase_ms(space: SearchSpace) -> int:
    """Return the time from one outage to the next. A cluster needs a part of it to serve again."""
    return PHASE_MS + (recovery_ms(space.base) if space.base.nodes > 1 else 0)


def _outage(family: str, start_ms: int) -> Fault:
    stop_ms = start_ms + CRASH_MS
    return Fault(
        start_ms=start_ms, stop_ms=stop_ms, family=family, shape="all", target="all", when_ready=True
    )


def _run(space: SearchSpace, seed: int, faults: list[Fault], length_ms: int) -> RunSpec:
    """Return a run with these faults, and with maintenance throughout if the system has any."""
    spec = replace(plain_run(space, seed, length_ms / 1000), time_limit=length_ms / 1000, nemesis=[])
    if maintenance.NAME in space.faults:
        upkeep = Fault(
            start_ms=0,
            stop_ms=length_ms,
            family=maintenance.NAME,
            shape="occasional",
            target="all",
            parameters=dict(MAINTENANCE),
        )
        faults = [upkeep, *faults]
    checker = {"any_fault": True, **spec.options.get("checker", {})}
    return natively(replace(spec, faults=faults, options={**spec.options, "checker": checker}))


def _one_for_each_target(suspects: dict[SyncStep, list[Pair]]) -> list[SyncStep]:
    """Return the step of each target that has lost the most syncs."""

    def lost(step: SyncStep) -> int:
        return sum(base.synced[step] - change.synced[step] for base, change in suspects[step])

    return list({step.target: step for step in sorted(suspects, key=lost)}.values())


def _aims(step: SyncStep, pairs: Sequence[Pair]) -> list[str]:
    """Return the crash points just after a step. Before a repetition of a step is also after it."""
    followers = sum((change.followers[step] for _, change in pairs), Counter[str]())
    aims = [point for point, _ in followers.most_common(FOLLOWERS)] or [step.point]
    if step.point.startswith("rename "):
        aims = [step.point, *aims]
    return [f"after {point}" if point.startswith("rename ") else point for point in aims]


def _figures(step: SyncStep, pairs: Sequence[Pair]) -> Iterator[str]:
    for version, runs in zip(("base", "change"), zip(*pairs, strict=True), strict=True):
        reached, synced = sum(run.reached[step] for run in runs), sum(run.synced[step] for run in runs)
        discarded = sum(run.discarded[step] for run in runs)
        rest = f" It discarded {count(discarded, 'file')} without any sync." if discarded else ""
        yield (
            f"In {len(runs)} runs, the {version} reached the step {count(reached, 'time')}, "
            f"and synced {count(synced, 'time')} after it.{rest}"
        )


def _compared(pairs: Sequence[Pair]) -> Finding:
    steps = {step for base, _ in pairs for step in base.synced}
    reached = {step for step in steps if any(change.reached[step] for _, change in pairs)}
    outcome = f"No sync has vanished in {count(len(pairs), 'pair')} of runs."
    if targets := sorted({f"`{step.target}`" for step in missing_syncs(pairs)}):
        outcome = (
            f"The change seemed to omit a sync of {listing(targets, NAMES_MAX)}, "
            f"but too few of {count(len(pairs), 'pair')} of runs reached that step to tell."
        )
    text = (
        f"{outcome} "
        f"The base synced after {count(len(steps), 'step')}, and the change reached {len(reached)} of them."
    )
    return Finding(text=text, level="note")


def _not_compared(why: str) -> Finding:
    return Finding(text=one_line(f"The syncs of the two versions were not compared: {why}."), level="note")
