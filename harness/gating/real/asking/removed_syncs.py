"""Finds the syncs that a change has removed, and aims power losses at the steps that lack them."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field

from msgspec.structs import replace

from harness.errors import one_line
from harness.gating.answers import Finding
from harness.gating.real.asking.sync_counts import (
    FOLLOWERS,
    Pair,
    SyncCounts,
    SyncStep,
    counted,
    missing_syncs,
    operations_of,
)
from harness.gating.real.executing.runs import RealRun, plain_run, ready_fault
from harness.gating.real.shared_state import Bench
from harness.gating.versions.acceptance import OF_A_SYNC
from harness.hunting.recipes.real.first_pass import CALM_MS, CRASH_MS, recovery_ms
from harness.hunting.search_space.space import SearchSpace, runnable
from harness.limitations import MORE_TIME, Kind, Limitation
from harness.live.faults.file_log import START
from harness.live.third_party import points
from harness.planning.guest import natively
from harness.planning.run_options import TRACE_WRITES
from harness.planning.spec import RunSpec
from nemeses.crash_points import CRASH_AT, HOLDS_MS, POWER_LOSS, RECOVERY, SERVICE
from nemeses.fault import Fault
from nemeses.types import maintenance
from splitbrain_io.english import count, listing

PAIRS = 5
"""A finding needs this many pairs of runs in which the change lacks the sync."""
PAIRS_MAX = 7
"""At most this many pairs are run, which allows for some that do not reach the sync's step."""
PHASE_MS = 2_500
"""The nodes work for this long between two restarts, and a power loss waits this long for its crash point."""
MAINTENANCE: dict[str, int | str] = {"pause_ms": 300, "workers": 1, "operation": maintenance.ALL}
"""The maintenance fault has these parameters in all runs that concern syncs."""
RESTARTS = ("restart", "kill")
"""A compared run stops and starts all nodes once with each of these fault types."""
AIMS = 4
"""An aimed run cuts the power at a crash point this many times."""
NAMES_MAX = 3
"""A note lists at most this many files."""


@dataclass
class SyncComparison:
    """Compares the syncs of both versions. That takes one pair of runs, unless a sync seems to be missing."""

    bench: Bench
    seed: int
    limitations: list[Limitation] = field(default_factory=list)
    """After ``findings``, this says whether the time ran out, so that a missing sync could have gone unnoticed."""

    def findings(self) -> list[Finding]:
        """Return a failure for each file that lacks a sync, or else one note. The bench attributes failed runs."""
        space = self.bench.prepared.space
        if not TRACE_WRITES.scope.includes(natively(space.base), space.system):
            return [_not_compared("that needs a third-party program in the `process` environment")]
        if why := points.missing():
            return [_not_compared(why)]
        pairs: list[Pair] = []
        suspects: dict[SyncStep, list[Pair]] = {}
        for number in range(PAIRS_MAX):
            specs = self.bench.subject.on_both(compared_run(space, self.seed + number), "syncs-")
            base, change = self.bench.runs.execute(specs)
            if base.entry:  # Otherwise the system may not start under interception, whatever the change does.
                self.bench.compare(base, change)
            if not (base.entry and change.entry) or self.bench.has_failed:
                if time.monotonic() >= self.bench.runs.until and not self.bench.has_failed:
                    lack = "time ran out before the syncs of both versions were compared"
                    self.limitations.append(Limitation(Kind.TOO_FEW_RUNS, lack, MORE_TIME))
                return [_not_compared(base.why or change.why or "the change has already failed")]
            pairs.append((_sync_counts_of(base), _sync_counts_of(change)))
            suspects = _provable_suspects(pairs)
            needs_more_pairs = any(len(reaching_pairs) < PAIRS for reaching_pairs in suspects.values())
            if not needs_more_pairs:
                break
        if not suspects:
            return [_note_without_proof(pairs)]
        return [self._tested(step, suspects[step]) for step in _worst_step_of_each_target(suspects)]

    def _tested(self, step: SyncStep, pairs: Sequence[Pair]) -> Finding:
        """Cut the power just after a step that lacks its sync, and return the finding with that outcome.

        It fails the change whatever the outcome, because a few power losses cannot show that a sync is needless.
        """
        runs = self._cut_power(_crash_points_after(step, pairs))
        power_losses = sum(_effective_power_losses(run) for run in runs)
        is_directory = any(step.target in base.directories for base, _ in pairs)
        if not power_losses:
            outcome = "No power loss was injected at that step."
        elif all(run.is_valid for run in runs):
            outcome = "Power losses just after that step showed no failure."
        else:
            outcome = "A run with power losses just after that step did not pass."
        what = f"the directory `{step.target}`" if is_directory else f"the file `{step.target}`"
        when = "a start" if step.point == START else f"the step `{step.point}`"
        target_as_one_word = "_".join(step.target.split())
        return Finding(
            text=f"A sync has vanished: the base syncs {what} after {when}, and the change omits that. {outcome}",
            key=OF_A_SYNC + target_as_one_word,
            details=[
                _describe_counts("base", step, [base for base, _ in pairs]),
                _describe_counts("change", step, [change for _, change in pairs]),
                f"Power was cut just after it {count(power_losses, 'time')}.",
            ],
        )

    def _cut_power(self, crash_points: Sequence[str]) -> list[RealRun]:
        """Cut the power at these points, in service and in recovery, and return the runs."""
        bench = self.bench
        space = bench.prepared.space
        if POWER_LOSS not in space.faults or bench.has_failed:
            return []
        specs = {}
        for during in (SERVICE, RECOVERY):
            spec = bench.subject.on_change(aimed_run(space, self.seed, crash_points, during))
            if runnable(spec):
                specs[f"syncs-{during}"] = spec
        runs = bench.runs.execute(specs)
        for run in runs:
            if run.entry:
                bench.examine(run)
        return runs


def compared_run(space: SearchSpace, seed: int) -> RunSpec:
    """Return a run that records its file operations, with a graceful restart and a kill of all nodes."""
    phases = len(RESTARTS) + 1
    phase_ms = _phase_ms(space)
    if "time_limit" in space.stated:
        time_limit_ms = round(1000 * space.base.time_limit)
        phase_ms = min(phase_ms, time_limit_ms // phases)
    has_time_to_restart = phase_ms >= CALM_MS
    fault_types = [name for name in RESTARTS if space.has(f"{name}:all") and has_time_to_restart]
    faults = [
        ready_fault(fault_type, "all", number * phase_ms, CRASH_MS)
        for number, fault_type in enumerate(fault_types, 1)
    ]
    spec = _run_with_faults(space, seed, faults, length_ms=max(1, phases * phase_ms))
    return replace(spec, options={**spec.options, TRACE_WRITES.name: True})


def aimed_run(space: SearchSpace, seed: int, aims: Sequence[str], during: str) -> RunSpec:
    """Return a run that cuts the power at each of the crash points ``aims`` in turn.

    To cut it ``during`` a recovery, the run first causes one with a power loss on all nodes.
    """
    phase_ms = _phase_ms(space)
    faults = []
    for number in range(AIMS):
        start_ms = CALM_MS + number * (phase_ms + CALM_MS)
        if during == RECOVERY:
            faults.append(ready_fault(POWER_LOSS, "all", start_ms, CRASH_MS))
        parameters: dict[str, int | str] = {
            "point": aims[number % len(aims)],
            "during": during,
            "nth": 1,
            "hold_ms": HOLDS_MS[number % len(HOLDS_MS)],
            "how": POWER_LOSS,
            "down_ms": 0,
        }
        aimed_power_loss = Fault(
            start_ms=start_ms,
            stop_ms=start_ms + phase_ms,
            family="step",
            shape=CRASH_AT,
            target="all",
            parameters=parameters,
            when_ready=during == SERVICE,
        )
        faults.append(aimed_power_loss)
    return _run_with_faults(space, seed, faults, length_ms=faults[-1].stop_ms + CALM_MS)


def _phase_ms(space: SearchSpace) -> int:
    """Return the time from one outage to the next. A cluster needs a part of it to serve again."""
    if space.base.nodes > 1:
        return PHASE_MS + recovery_ms(space.base)
    return PHASE_MS


def _run_with_faults(space: SearchSpace, seed: int, faults: list[Fault], length_ms: int) -> RunSpec:
    """Return a run with these faults, and with maintenance throughout if the system has any."""
    length_s = length_ms / 1000
    spec = replace(plain_run(space, seed, length_s), time_limit=length_s, nemesis=[])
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
    checker_options = {"any_fault": True, **spec.options.get("checker", {})}
    options = {**spec.options, "checker": checker_options}
    return natively(replace(spec, faults=faults, options=options))


def _sync_counts_of(run: RealRun) -> SyncCounts:
    return counted(operations_of(run.directory))


def _provable_suspects(pairs: Sequence[Pair]) -> dict[SyncStep, list[Pair]]:
    """Return the steps that lack a sync so far and can still get enough pairs, each with the pairs that reach it."""
    pairs_left = PAIRS_MAX - len(pairs)
    return {
        step: reaching_pairs
        for step, reaching_pairs in missing_syncs(pairs).items()
        if len(reaching_pairs) + pairs_left >= PAIRS
    }


def _worst_step_of_each_target(suspects: dict[SyncStep, list[Pair]]) -> list[SyncStep]:
    """Return the step of each target that has lost the most syncs."""

    def lost_syncs(step: SyncStep) -> int:
        return sum(base.synced[step] - change.synced[step] for base, change in suspects[step])

    worst_by_target = {}
    for step in sorted(suspects, key=lost_syncs):  # A step that has lost more replaces the earlier ones.
        worst_by_target[step.target] = step
    return list(worst_by_target.values())


def _crash_points_after(step: SyncStep, pairs: Sequence[Pair]) -> list[str]:
    """Return the crash points just after a step of the change.

    If nothing follows the step, its own point serves, because a crash before its next occurrence is also after it.
    """
    followers: Counter[str] = Counter()
    for _, change in pairs:
        followers += change.followers[step]
    crash_points = [point for point, _ in followers.most_common(FOLLOWERS)]
    if not crash_points:
        crash_points = [step.point]
    if _is_rename(step.point):
        crash_points.insert(0, step.point)
    return [f"after {point}" if _is_rename(point) else point for point in crash_points]


def _is_rename(point: str) -> bool:
    return point.startswith("rename ")


def _effective_power_losses(run: RealRun) -> int:
    """Return how often a run has cut the power at a crash point."""
    if run.entry and "step" in run.entry.fault_effects:
        return run.entry.fault_effects["step"].effective
    return 0


def _describe_counts(version: str, step: SyncStep, runs: Sequence[SyncCounts]) -> str:
    """Say how often the runs of a version reached a step, and how often they synced after it."""
    reached = sum(run.reached[step] for run in runs)
    synced = sum(run.synced[step] for run in runs)
    discarded = sum(run.discarded[step] for run in runs)
    text = (
        f"In {len(runs)} runs, the {version} reached the step {count(reached, 'time')}, "
        f"and synced {count(synced, 'time')} after it."
    )
    if discarded:
        text += f" It discarded {count(discarded, 'file')} without any sync."
    return text


def _note_without_proof(pairs: Sequence[Pair]) -> Finding:
    """Say what was compared if no sync was shown to be missing."""
    doubtful_targets = sorted({f"`{step.target}`" for step in missing_syncs(pairs)})
    if doubtful_targets:
        outcome = (
            f"The change seemed to omit a sync of {listing(doubtful_targets, NAMES_MAX)}, "
            f"but too few of {count(len(pairs), 'pair')} of runs reached that step to tell."
        )
    else:
        outcome = f"No sync has vanished in {count(len(pairs), 'pair')} of runs."
    synced_steps = {step for base, _ in pairs for step in base.synced}
    reached_steps = {step for step in synced_steps if any(change.reached[step] for _, change in pairs)}
    extent = (
        f"The base synced after {count(len(synced_steps), 'step')}, "
        f"and the change reached {len(reached_steps)} of them."
    )
    return Finding(text=f"{outcome} {extent}", level="note")


def _not_compared(why: str) -> Finding:
    return Finding(text=one_line(f"The syncs of the two versions were not compared: {why}."), level="note")
