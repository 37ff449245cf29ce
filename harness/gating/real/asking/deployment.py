"""Answers "Can it be deployed?" with canaries under kills and partitions, a rolling upgrade and a rollback."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence

from msgspec.structs import replace

from harness.errors import one_line
from harness.gating.answers import Answer, Finding, Inquiry
from harness.gating.attribution import UPGRADING, FailureCase
from harness.gating.real.bench import Bench
from harness.gating.real.executing.runs import PAIR, RealRun, plain_run
from harness.gating.real.failures.repetitions import finding_of
from harness.gating.results import skipped
from harness.gating.results.failed_runs import finding_of_run
from harness.gating.simulated.upgrades.deployment import MIXED
from harness.hunting.recipes.real import bare_quorums
from harness.hunting.recipes.real.first_pass import CALM_MS, CRASH_MS
from harness.hunting.search_space.space import runnable
from harness.hunting.search_space.workload_ranking import telling
from harness.limitations import Kind, Limitation
from harness.planning.guest import with_timing
from harness.planning.spec import RunSpec
from harness.storage import logs
from harness.storage.store import slug
from nemeses.fault import Fault
from nemeses.types.upgrade import CANARY, NAME, ROLLBACK, ROLLING
from splitbrain_io.english import count, listing

NEW_LAGS, OLD_LAGS = "new-lags", "old-lags"
WORDS = {
    CANARY: "a partly upgraded cluster",
    NEW_LAGS: "a new node that catches up from an old one",
    OLD_LAGS: "an old node that catches up from a new one",
    ROLLING: "a rolling upgrade",
    ROLLBACK: "a rollback",
}
RECOVERIES, RUN_S = 12, (10.0, 60.0)
"""the length of a run in recovery times, and its bounds"""
CONTROLS = 2
"""how often the new version alone must pass a schedule in which a line accepts a break"""
WORKLOADS_MAX = 4
"""how many of the workloads that a system declares are upgraded"""


class Deployments:
    """The runs in which both versions are in one cluster. Checked-in lines accept the findings in ``accepted``."""

    def __init__(self, bench: Bench, accepted: Collection[str] = ()) -> None:
        self._accepted = accepted
        self._bench = bench
        self._runs: dict[str, RealRun] = {}
        self._cases: list[FailureCase] = []
        self._breaks: dict[str, Finding] = {}

    def run(self, inquiry: Inquiry, at_once: int = PAIR) -> None:
        bench = self._bench
        specs = dict(self._specs(inquiry.seed))
        self._runs = dict(zip(specs, bench.runs.execute(specs, at_once, 1), strict=True))
        again = {name: spec for name, spec in self._specs(inquiry.seed + 1) if self._runs[name].unknown}
        self._runs |= zip(again, bench.runs.execute(again, PAIR, 1), strict=True)
        if first := next((run for run in self._runs.values() if run.entry), None):
            bench.under_kills.append(bench.pair(first.spec))
        for name, run in self._runs.items():
            is_stopped = bench.has_new_failure or any(key not in self._accepted for key in self._breaks)
            if run.anomalies and not is_stopped and _key(name) not in self._breaks:
                self._examine(name, run)

    def _specs(self, seed: int) -> Iterator[tuple[str, RunSpec]]:
        space, subject = self._bench.prepared.space, self._bench.subject
        time_limit = min(max(RECOVERIES * (space.base.recovery_s or 0), RUN_S[0]), RUN_S[1])
        plain = subject.marked(replace(plain_run(space, seed, time_limit), upgrade_from=subject.base))
        if plain.nodes > 1:
            kills = (kill for kill in ("kill:leader", "kill:one") if runnable(plain, nemesis=[kill]))
            allowed = list(kills)[:1] if "kill" in space.faults else []
            yield CANARY, replace(plain, nemesis=[f"{NAME}:{CANARY}", *allowed])
        for name in (ROLLING, ROLLBACK):
            yield name, replace(plain, nemesis=[f"{NAME}:{name}"])
        if bare_quorums.is_possible(space):
            yield from ((name, spec) for name, spec in catch_up_runs(plain) if spec.time_limit <= max(RUN_S))
        declared = space.workloads if space.system.workloads or subject.choices.workloads else ()
        others = [name for name in dict.fromkeys((*telling(space.workloads), *declared)) if name in declared]
        for workload in [name for name in others if name != plain.workload][: WORKLOADS_MAX - 1]:
            yield (
                f"{ROLLING}-{slug(workload)}",
                replace(plain, workload=workload, nemesis=[f"{NAME}:{ROLLING}"]),
            )

    def _examine(self, name: str, run: RealRun) -> None:
        attribution, key = self._bench.attribution, _key(name)
        subject = _words(name, run).capitalize()
        if key in self._accepted and self._passes_alone(run):
            # An intended break needs no proof, whose repetitions would take the time of the hunt.
            text = f"{subject} failed where the new version alone passed."
            self._breaks[key] = replace(
                finding_of_run(run.directory, run.anomalies[0], text, run.why), key=key
            )
            return
        for case in self._bench.attribute(run, UPGRADING):
            origin = attribution.origin(case)
            if origin == "mixed":
                self._breaks[key] = finding_of(case, f"{subject} fails where each version alone passes.", key)
            elif origin == "new":  # it is no incompatibility, so no line accepts it
                self._breaks[""] = finding_of(case, f"{subject} fails, and so does the new version alone.")
            else:
                self._cases.append(case)

    def _passes_alone(self, run: RealRun) -> bool:
        alone = self._bench.subject.on_change(run.spec)
        controls = self._bench.runs.execute(
            {f"change-{number}": with_timing(alone, number) for number in range(CONTROLS)}
        )
        return not any(one.anomalies or one.unknown for one in controls)

    def answer(self, unmixed: Iterable[RealRun]) -> Answer:
        """``unmixed`` are all runs of a single version, whose logs show which exceptions are usual."""
        if not self._runs:
            if self._bench.subject.base is not None:
                return skipped.after_failure()
            summary = "Both versions have the same images and services, so no upgrade was run."
            return Answer(summary=summary, skipped=True)
        is_open = not all(run.is_valid for run in self._runs.values())
        if self._bench.has_failed and not self._breaks and is_open:
            return skipped.after_failure()
        checked = [_described(name, run) for name, run in self._runs.items() if not run.unknown]
        workloads = listing(list(dict.fromkeys(run.spec.workload for run in self._runs.values())))
        summary = f"Ran {listing(list(dict.fromkeys(checked))) or 'no upgrade'}. Workloads: {workloads}."
        answer = Answer(summary=summary, findings=list(self._breaks.values()))
        answer.brief = f"No incompatibility in {len(checked)} upgrades and rollbacks; workloads: {workloads}."
        if CANARY in self._runs and not {NEW_LAGS, OLD_LAGS} <= self._runs.keys():
            answer.summary += (
                " Catching up between versions after a partition was not tested in both directions."
            )
        answer.limitations += list(self._doubts())[-1:]
        self._bench.attribution.report(self._cases, answer)
        answer.findings += mixed_exceptions(list(self._runs.values()), unmixed)
        return answer

    def _doubts(self) -> Iterator[Limitation]:
        for name, run in self._runs.items():
            if run.unknown:
                yield Limitation(
                    Kind.NOT_COMPARABLE, f"{_words(name, run)} could not be checked: {run.unknown}"
                )
            elif run.anomalies and self._bench.has_new_failure and not self._cases:
                yield Limitation(
                    Kind.UNATTRIBUTED, f"{_words(name, run)} failed, but so does the new version alone"
                )


def catch_up_runs(plain: RunSpec) -> Iterator[tuple[str, RunSpec]]:
    """Yield two runs in which a node falls behind, and is then needed in a quorum with the other version."""
    nodes = plain.member_names()
    handover = bare_quorums.long_handover(plain, nodes)
    for name, upgraded in ((NEW_LAGS, nodes[:1]), (OLD_LAGS, nodes[1:])):
        steps = [
            Fault(
                start_ms=number * CALM_MS,
                stop_ms=number * CALM_MS + CRASH_MS,
                family=NAME,
                shape=CANARY,
                target=(node,),
                when_ready=True,
            )
            for number, node in enumerate(upgraded, 1)
        ]
        yield name, bare_quorums.with_handovers(replace(plain, faults=steps), [handover])


def _key(name: str) -> str:
    return ROLLBACK if name == ROLLBACK else MIXED


def _words(name: str, run: RealRun) -> str:
    return WORDS.get(name) or f"{WORDS[ROLLING]} of {run.spec.workload}"


def _described(name: str, run: RealRun) -> str:
    words = WORDS.get(name, WORDS[ROLLING])
    partitions = run.entry.bite.get("partition") if run.entry else None
    if partitions and not partitions.effective:
        return f"{words} (its partitions had no effect)"
    kills = sum(fault.family == "kill" for fault in run.spec.faults)
    return f"{words} with {count(kills, 'kill')}" if kills else words


def mixed_exceptions(mixed: Sequence[RealRun], unmixed: Iterable[RealRun]) -> Iterator[Finding]:
    """Warn of each kind of exception that the nodes logged only while the cluster had both versions."""
    logged = [(run, line) for run in mixed for line in logs.lines(run.directory) if line.frames]
    usual = {line.template for run in unmixed for line in logs.lines(run.directory)} if logged else set()
    counts = Counter(line.template for _, line in logged if line.template not in usual)
    for template, times in counts.most_common():
        run, line = next(one for one in logged if one[1].template == template)
        exception = one_line(line.text.decode(errors="replace"))
        yield Finding(
            text=f"Only clusters with both versions logged this exception, {count(times, 'time')}: {exception}",
            level="warning",
            details=[f"The first is in line {line.number} of {logs.log_files(run.directory)[line.node]}."],
            run=str(run.directory),
        )
