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
from harness.gating.real.executing.runs import RealRun
from harness.gating.real.shared_state import Bench
from harness.gating.real.versions.used_files import Evidence
from harness.live.third_party.versions import Version
from harness.planning.run_options import COUNT_SYNCS, TRACE_FILES
from harness.planning.spec import RunSpec
from nemeses.types.upgrade import OLD
from splitbrain_io.console import say
from splitbrain_loader import package_of

FURTHER_PAIRS = 2
"""The base gets this many more pairs of runs if its first run fails.

A base that fails half of its runs then counts as broken in only 3 % of the gates.
"""


@dataclass
class FirstRuns:
    """Makes the first runs, and records on the ``bench`` what they show."""

    bench: Bench
    seed: int
    note: Callable[[str], None]

    def run(self) -> None:
        """Run both versions. Raises UsageError if one runs other code than its own, or if neither runs."""
        bench = self.bench
        evidence = bench.subject.evidence
        base, change = self._run_first_pair()
        if evidence is not None:
            base, change = self._separate_versions(evidence, base, change)
        bench.observe([base, change])
        if base.entry is None and change.entry is None:
            raise UsageError(one_line(f"gate: the base does not run: {base.why}"))
        if self._base_works(base):
            bench.compare(base, change)
            return
        if evidence is not None:
            evidence.check_failed_base()
        bench.base_failure = base
        bench.attribution.backend.has_base = False
        say(one_line(f"the base fails without faults, so the change is tested alone: {base.why}"))
        bench.examine(change)

    def _run_first_pair(self) -> list[RealRun]:
        """Run a pair that counts syncs if it can. If the base does not run that way, run a pair that does not."""
        bench = self.bench
        space = bench.prepared.space
        bench.counts_syncs = COUNT_SYNCS.scope.includes(space.base, space.system)
        base, change = self._run_brief_pair()
        if base.entry is None and bench.counts_syncs:
            bench.counts_syncs = False
            base, change = self._run_brief_pair()
        return [base, change]

    def _run_brief_pair(self) -> list[RealRun]:
        """Run the base and the change for a second, and trace which files their nodes use if that is possible."""
        space = self.bench.prepared.space
        spec = replace(self._spec_without_faults(), time_limit=1.0)
        if TRACE_FILES.scope.includes(space.base, space.system):
            spec.options = {**spec.options, TRACE_FILES.name: True}
        return self.bench.runs.execute(self.bench.subject.on_both(spec))

    def _spec_without_faults(self) -> RunSpec:
        return costs.cost_run(self.bench.prepared.space, self.seed, counts_syncs=self.bench.counts_syncs)

    def _separate_versions(self, evidence: Evidence, base: RealRun, change: RealRun) -> list[RealRun]:
        """Give each version its own copy of what it took from the working tree, and return the runs that count."""
        bench = self.bench
        subject = bench.subject
        evidence.add([base, change])
        has_new_import_roots = _redirect_imports_of_nodes(evidence)
        old_version = Version(str(evidence.builds[OLD][0].directory))
        client_uses_changed_file = bool(evidence.changed_among(evidence.by_client))
        if client_uses_changed_file:
            subject.base_client = old_version.client(subject.spec.system)
        if not (has_new_import_roots or subject.base_client):
            return [base, change]

        bench.runs.pool.base_client = subject.base_client
        bench.runs.pool.search_path = old_version.search_path(_import_roots(evidence, evidence.by_client))
        # The runs so far have used the wrong files, so they do not count.
        for used_files in evidence.by_nodes.values():
            used_files.clear()
        bench.runs.ended.clear()
        base_passed_before = base.is_valid
        base, change = self._run_brief_pair()

        own_client_is_suspect = not base.is_valid and (base_passed_before or not base.entry)
        if subject.base_client and own_client_is_suspect:
            self.note(one_line(f"the base does not run with its own client: {base.why}"))
            subject.base_client = ""
            bench.runs.ended.clear()
            base, change = self._run_brief_pair()
        self._restore_workloads()
        return [base, change]

    def _restore_workloads(self) -> None:
        """Add the workloads that the base serves after all, now that it has its own files."""
        bench = self.bench
        specs = {}
        for number, workload in enumerate(bench.prepared.trials.left_out):
            spec = replace(self._spec_without_faults(), workload=workload)
            specs[f"base-{number}"] = bench.subject.on_base(spec)
        runs = bench.runs.execute(specs)
        served_workloads = [run.spec.workload for run in runs if run.is_valid]
        space = bench.prepared.space
        wider_space = replace(space, workloads=[*space.workloads, *served_workloads])
        bench.prepared = replace(bench.prepared, space=wider_space)

    def _base_works(self, first_run: RealRun) -> bool:
        """Return whether the base passes any of a few runs. A base that does not even start gets no further run."""
        bench = self.bench
        spec = bench.subject.on_base(self._spec_without_faults())
        runs = [first_run]
        for _ in range(FURTHER_PAIRS):
            if not first_run.entry or any(run.is_valid for run in runs):
                break
            runs += bench.runs.execute({"base-1": spec, "base-2": spec})
        for run in runs:
            bench.attribution.saw_on_base(run)
        return any(run.is_valid for run in runs)


def _redirect_imports_of_nodes(evidence: Evidence) -> bool:
    """Make each build import its own copies of what the base's nodes imported from the working tree.

    An editable installation finds the working tree's modules from any directory. Return whether this has changed
    the imports of any build.
    """
    roots = _import_roots(evidence, evidence.by_nodes[OLD])
    has_changed = False
    for builds_of_version in evidence.builds.values():
        for build in builds_of_version:
            if Version(str(build.directory)).import_from(roots):
                has_changed = True
    return has_changed


def _import_roots(evidence: Evidence, used_files: set[Path]) -> set[Path]:
    """Return the directories of the working tree from which Python has imported some of these files."""
    roots = set()
    for name in evidence.names(used_files):
        if name.endswith(".py"):
            root, _ = package_of(evidence.root / name)
            roots.add(root)
    return roots
