"""Answers "Can it be deployed?" with canaries under kills and partitions, a rolling upgrade and a rollback.

Further declared workloads get a rolling upgrade each. An exception that only mixed clusters log is a warning.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence

from msgspec.structs import replace

from harness.errors import one_line
from harness.gating.answers import Answer, Finding
from harness.gating.attribution import FailureCase
from harness.gating.failure_findings import finding_of_upgrade, report_cases
from harness.gating.real.executing.runs import RealRun, plain_run, ready_fault
from harness.gating.real.shared_state import Bench
from harness.gating.results import skipped
from harness.gating.results.failed_runs import finding_of_run
from harness.gating.rounds import UPGRADING
from harness.gating.versions.acceptance import MIXED_VERSIONS_KEY
from harness.hunting.recipes.real import bare_quorums
from harness.hunting.recipes.real.first_pass import CALM_MS, CRASH_MS
from harness.hunting.search_space.space import SearchSpace, runnable
from harness.hunting.search_space.workload_ranking import telling
from harness.limitations import Kind, Limitation
from harness.planning.guest import with_timing
from harness.planning.spec import RunSpec
from harness.storage import logs
from harness.storage.store import slug
from nemeses.types.upgrade import CANARY, NAME, ROLLBACK, ROLLING
from splitbrain_io.english import count, listing

NEW_LAGS = "new-lags"
OLD_LAGS = "old-lags"
WORDS = {
    CANARY: "a partly upgraded cluster",
    NEW_LAGS: "a new node that catches up from an old one",
    OLD_LAGS: "an old node that catches up from a new one",
    ROLLING: "a rolling upgrade",
    ROLLBACK: "a rollback",
}
"""The reports describe each upgrade run, by its name, in these words."""
RECOVERIES = 12
"""An upgrade run lasts this many of the system's recovery times, within the next two bounds."""
RUN_S_MIN = 10.0
RUN_S_MAX = 60.0
CONTROLS = 2
"""If a checked-in line accepts a break, the new version alone must pass the same schedule this many times."""
WORKLOADS_MAX = 4
"""The upgrade runs cover at most this many of the workloads that a system declares."""


class Deployments:
    """The runs in which both versions are in one cluster. Checked-in lines accept the findings in ``accepted``."""

    def __init__(self, bench: Bench, accepted: Collection[str] = ()) -> None:
        self._accepted_keys = accepted
        self._bench = bench
        self._runs: dict[str, RealRun] = {}
        """This maps the name of each upgrade to its latest run."""
        self._breaks: dict[str, Finding] = {}
        """These failures are due to the change. Each is under the key by which a checked-in line can accept it."""
        self._other_cases: list[FailureCase] = []
        """These failures were not shown to be due to the change."""

    def run(self, seed: int) -> None:
        """Run the upgrades, and attribute their failures."""
        bench = self._bench
        self._runs = self._execute(self._upgrade_specs(seed))
        # An upgrade without a verdict gets one more try, with another seed.
        next_specs = self._upgrade_specs(seed + 1)
        retries = {name: spec for name, spec in next_specs.items() if self._runs[name].unknown}
        self._runs |= self._execute(retries)

        # On one version alone, an upgrade's steps are restarts, which show the time to fail over.
        completed_runs = [run for run in self._runs.values() if run.entry]
        if completed_runs:
            bench.under_kills.append(bench.pair(completed_runs[0].spec))

        for name, run in self._runs.items():
            is_already_found = _acceptance_key(name) in self._breaks
            if run.failures and not is_already_found and not self._is_change_stopped():
                self._attribute(name, run)

    def _execute(self, specs: dict[str, RunSpec]) -> dict[str, RealRun]:
        """Execute the named runs, each as soon as there is room for it."""
        runs = self._bench.runs.execute(specs, together=1)
        return dict(zip(specs, runs, strict=True))

    def _is_change_stopped(self) -> bool:
        has_unaccepted_break = any(key not in self._accepted_keys for key in self._breaks)
        return self._bench.has_new_failure or has_unaccepted_break

    def _upgrade_specs(self, seed: int) -> dict[str, RunSpec]:
        """Return the upgrade runs by their names."""
        space = self._bench.prepared.space
        subject = self._bench.subject
        recoveries_s = RECOVERIES * (space.base.recovery_s or 0)
        time_limit = min(max(recoveries_s, RUN_S_MIN), RUN_S_MAX)
        plain = subject.marked(replace(plain_run(space, seed, time_limit), upgrade_from=subject.base))

        specs = {}
        if plain.nodes > 1:
            specs[CANARY] = _canary_run(space, plain)
        for variant in (ROLLING, ROLLBACK):
            specs[variant] = replace(plain, nemesis=[f"{NAME}:{variant}"])
        if bare_quorums.is_possible(space):
            specs |= {name: spec for name, spec in catch_up_runs(plain) if spec.time_limit <= RUN_S_MAX}
        other_workloads = [name for name in self._declared_workloads() if name != plain.workload]
        for workload in other_workloads[: WORKLOADS_MAX - 1]:
            spec = replace(plain, workload=workload, nemesis=[f"{NAME}:{ROLLING}"])
            specs[f"{ROLLING}-{slug(workload)}"] = spec
        return specs

    def _declared_workloads(self) -> list[str]:
        """Return the workloads if the system or the user has named them. The best at finding failures come first."""
        space = self._bench.prepared.space
        if not (space.system.workloads or self._bench.subject.choices.workloads):
            return []
        best_first = dict.fromkeys((*telling(space.workloads), *space.workloads))
        return [name for name in best_first if name in space.workloads]

    def _attribute(self, name: str, run: RealRun) -> None:
        """Find out whether an upgrade failed because of the mixed versions, the new version, or neither."""
        key = _acceptance_key(name)
        upgrade = _words(name, run).capitalize()
        if key in self._accepted_keys and self._new_version_passes_alone(run):
            # An intended break needs no proof, whose repetitions would take the time of the hunt.
            text = f"{upgrade} failed where the new version alone passed."
            finding = finding_of_run(run.directory, run.failures[0].sign, text, run.why)
            self._breaks[key] = replace(finding, key=key)
            return
        attribution = self._bench.attribution
        for case in attribution.examine(run, UPGRADING):
            if case.arms != UPGRADING:  # A repetition of the new version had it, and the hunt reports it.
                continue
            if attribution.is_new(case):
                finding = finding_of_upgrade(attribution, case, upgrade, key)
                self._breaks[finding.key] = finding
            else:
                self._other_cases.append(case)
        self._bench.stop_if_failed()

    def _new_version_passes_alone(self, run: RealRun) -> bool:
        alone = self._bench.subject.on_change(run.spec)
        specs = {f"change-{number}": with_timing(alone, number) for number in range(CONTROLS)}
        controls = self._bench.runs.execute(specs)
        for control in controls:
            self._bench.examine(control)
        return all(control.is_valid for control in controls)

    def answer(self, unmixed: Iterable[RealRun]) -> Answer:
        """Return the answer. ``unmixed`` are all runs of one version, whose logs show which exceptions are usual."""
        if not self._runs:
            if self._bench.subject.base is not None:
                return skipped.after_failure()
            summary = "Both versions have the same images and services, so no upgrade was run."
            return Answer(summary=summary, skipped=True)
        all_passed = all(run.is_valid for run in self._runs.values())
        has_result = all_passed or bool(self._breaks)
        if self._bench.has_failed and not has_result:
            return skipped.after_failure()

        checked = [_describe(name, run) for name, run in self._runs.items() if not run.unknown]
        upgrades = _listing_without_repeats(checked) or "no upgrade"
        workloads = _listing_without_repeats(run.spec.workload for run in self._runs.values())
        answer = Answer(
            summary=f"Ran {upgrades}. Workloads: {workloads}.",
            brief=f"No incompatibility in {len(checked)} upgrades and rollbacks; workloads: {workloads}.",
            findings=list(self._breaks.values()),
        )
        has_both_catch_ups = NEW_LAGS in self._runs and OLD_LAGS in self._runs
        if CANARY in self._runs and not has_both_catch_ups:
            answer.summary += (
                " Catching up between versions after a partition was not tested in both directions."
            )
        for name, run in self._runs.items():
            if run.unknown:
                subject = f"{_words(name, run)} could not be checked: {run.unknown}"
                answer.limitations = [Limitation(Kind.NO_VERDICT, subject)]
        report_cases(self._bench.attribution, self._other_cases, answer)
        answer.findings += mixed_exceptions(list(self._runs.values()), unmixed)
        return answer


def _canary_run(space: SearchSpace, plain: RunSpec) -> RunSpec:
    """Return a run that upgrades a part of the cluster. If it can, it kills the leader, or else any node."""
    nemesis = [f"{NAME}:{CANARY}"]
    if "kill" in space.faults:
        possible_kills = [kill for kill in ("kill:leader", "kill:one") if runnable(plain, nemesis=[kill])]
        if possible_kills:
            nemesis.append(possible_kills[0])
    return replace(plain, nemesis=nemesis)


def catch_up_runs(plain: RunSpec) -> Iterator[tuple[str, RunSpec]]:
    """Yield two runs in which a node falls behind, and is then needed in a quorum with the other version."""
    nodes = plain.member_names()
    handover = bare_quorums.long_handover(plain, nodes)
    upgraded_nodes_by_run = {NEW_LAGS: nodes[:1], OLD_LAGS: nodes[1:]}
    for name, upgraded_nodes in upgraded_nodes_by_run.items():
        steps = [
            ready_fault(NAME, CANARY, number * CALM_MS, CRASH_MS, (node,))
            for number, node in enumerate(upgraded_nodes, 1)
        ]
        yield name, bare_quorums.with_handovers(replace(plain, faults=steps), [handover])


def _acceptance_key(name: str) -> str:
    """Return the key by which a checked-in line accepts an incompatibility in the upgrade with this name."""
    return ROLLBACK if name == ROLLBACK else MIXED_VERSIONS_KEY


def _words(name: str, run: RealRun) -> str:
    """Return what findings call an upgrade. Those that ``WORDS`` lacks are rolling upgrades of other workloads."""
    return WORDS.get(name) or f"{WORDS[ROLLING]} of {run.spec.workload}"


def _describe(name: str, run: RealRun) -> str:
    """Describe an upgrade and its faults for the summary, which lists the workloads separately."""
    words = WORDS.get(name, WORDS[ROLLING])
    partitions = run.entry.fault_effects.get("partition") if run.entry else None
    if partitions and not partitions.effective:
        return f"{words} (its partitions had no effect)"
    kills = sum(fault.family == "kill" for fault in run.spec.faults)
    return f"{words} with {count(kills, 'kill')}" if kills else words


def _listing_without_repeats(items: Iterable[str]) -> str:
    return listing(list(dict.fromkeys(items)))


def mixed_exceptions(mixed: Sequence[RealRun], unmixed: Iterable[RealRun]) -> Iterator[Finding]:
    """Warn of each kind of exception that the nodes logged only while the cluster had both versions."""
    exceptions = [(run, line) for run in mixed for line in logs.lines(run.directory) if line.frames]
    if not exceptions:
        return
    usual_templates = {line.template for run in unmixed for line in logs.lines(run.directory)}
    counts = Counter(line.template for _, line in exceptions if line.template not in usual_templates)
    for template, times in counts.most_common():
        first_run, first_line = next((run, line) for run, line in exceptions if line.template == template)
        exception = one_line(first_line.text.decode(errors="replace"))
        log_file = logs.log_files(first_run.directory)[first_line.node]
        yield Finding(
            text=f"Only clusters with both versions logged this exception, {count(times, 'time')}: {exception}",
            level="warning",
            details=[f"The first is in line {first_line.number} of {log_file}."],
            run=str(first_run.directory),
        )
