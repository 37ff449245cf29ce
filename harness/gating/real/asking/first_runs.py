"""The first runs of a real system's two versions, without faults.

They show whether each version runs its own code, and whether the base works at all.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from msgspec.structs import replace

from harness.errors import UsageError, one_line
from harness.gating.real.asking import costs
from harness.gating.real.bench import Bench
from harness.gating.real.executing.runs import RealRun
from harness.gating.real.versions.used_files import Evidence
from harness.live.third_party.versions import Version
from harness.planning.run_options import COUNT_SYNCS, TRACE_FILES
from harness.planning.spec import RunSpec
from nemeses.types.upgrade import OLD
from splitbrain_io.console import say
from splitbrain_loader import package_of

FURTHER_PAIRS = 2
"""A base that fails half of its runs fails the first, and this many pairs, in 3 % of the gates."""


@dataclass
class FirstRuns:
    bench: Bench
    seed: int
    note: Callable[[str], None]

    def run(self) -> None:
        """Raise UsageError if a version runs other code than its own, or if neither runs."""
        bench, evidence = self.bench, self.bench.subject.evidence
        space = bench.prepared.space
        for counts_syncs in dict.fromkeys((COUNT_SYNCS.scope.includes(space.base, space.system), False)):
            bench.counts_syncs = counts_syncs
            base, change = self._pair()
            if base.entry is not None:
                break
        if evidence is not None:
            base, change = self._with_own_files(evidence, base, change)
        bench.observe([base, change])
        if base.entry is None and change.entry is None:
            raise UsageError(one_line(f"gate: the base does not run: {base.why}"))
        if not self._works(base):
            if evidence is not None:
                evidence.check_failed_base()
            bench.base_failure = base
            bench.attribution.has_base = False
            say(one_line(f"the base fails without faults, so the change is tested alone: {base.why}"))
            bench.examine(change)
        else:
            bench.compare(base, change)

    def _spec(self) -> RunSpec:
        return costs.cost_run(self.bench.prepared.space, self.seed, counts_syncs=self.bench.counts_syncs)

    def _pair(self) -> list[RealRun]:
        subject, space = self.bench.subject, self.bench.prepared.space
        spec = replace(self._spec(), time_limit=1.0)
        if TRACE_FILES.scope.includes(space.base, space.system):
            spec.options = {**spec.options, TRACE_FILES.name: True}
        return self.bench.runs.execute({"base": subject.on_base(spec), "change": subject.on_change(spec)})

    def _with_own_files(self, evidence: Evidence, base: RealRun, change: RealRun) -> list[RealRun]:
        """Give each version its own copy of what it took from the working tree, and return the runs that count."""
        bench, subject = self.bench, self.bench.subject
        evidence.add([base, change])
        # An editable installation finds the working tree's modules from any directory.
        roots = _import_roots(evidence, evidence.by_nodes[OLD])
        builds = [Version(str(build.directory)) for copies in evidence.builds.values() for build in copies]
        has_new_roots = any([version.import_from(roots) for version in builds])  # noqa: C419 (all must learn them)
        old = Version(str(evidence.builds[OLD][0].directory))
        if evidence.changed_among(evidence.by_client):
            subject.base_client = old.client(subject.spec.system)
        if not (has_new_roots or subject.base_client):
            return [base, change]
        bench.runs.pool.base_client = subject.base_client
        bench.runs.pool.search_path = old.search_path(_import_roots(evidence, evidence.by_client))
        for used in evidence.by_nodes.values():
            used.clear()
        bench.runs.ended.clear()
        first = base
        base, change = self._pair()
        if subject.base_client and not base.is_valid and (first.is_valid or not base.entry):
            self.note(one_line(f"the base does not run with its own client: {base.why}"))
            subject.base_client = ""
            bench.runs.ended.clear()
            base, change = self._pair()
        self._restore_workloads()
        return [base, change]

    def _restore_workloads(self) -> None:
        """Add the workloads that the base serves after all, now that it has its own files."""
        bench = self.bench
        space, left_out = bench.prepared.space, bench.prepared.trials.left_out
        specs = {f"base-{n}": replace(self._spec(), workload=name) for n, name in enumerate(left_out)}
        runs = bench.runs.execute({name: bench.subject.on_base(spec) for name, spec in specs.items()})
        served = [run.spec.workload for run in runs if run.is_valid]
        bench.prepared = replace(bench.prepared, space=replace(space, workloads=[*space.workloads, *served]))

    def _works(self, first: RealRun) -> bool:
        """Return whether the base passes any of a few runs. One that does not even start gets no other."""
        bench = self.bench
        spec = bench.subject.on_base(self._spec())
        runs = [first]
        for _ in range(FURTHER_PAIRS):
            if first.entry and not any(run.is_valid for run in runs):
                runs += bench.runs.execute({"base-1": spec, "base-2": spec})
        for run in runs:
            bench.attribution.saw_on_base(run)
        return any(run.is_valid for run in runs)


def _import_roots(evidence: Evidence, used: set[Path]) -> set[Path]:
    """Return the directories of the working tree from which Python has imported some of these files."""
    modules = (evidence.root / name for name in evidence.names(used) if name.endswith(".py"))
    return {package_of(module)[0] for module in modules}
