"""Finds the protocols that a change can affect, and asks the gate's questions about each within its budget."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from types import FrameType
from typing import Any

import msgspec

from harness.campaigns.dask.project_copies import Copies
from harness.campaigns.output.time_left import left_text
from harness.errors import UsageError
from harness.gating.answers import Answer, Inquiry, merge_by_cause, numbered_lines
from harness.gating.real.questions import RealQuestions
from harness.gating.real.versions.subject import Subject
from harness.gating.results import skipped
from harness.gating.results.decision import (
    CHECKED,
    CORRECT,
    DEPLOYABLE,
    DIRECTORIES,
    NOTICED,
    SLOWER,
    STATEMENTS,
    Section,
    agree_on_budget,
)
from harness.gating.results.minimum_work import FIRST_TURN_SHARE, MinimumWork
from harness.gating.simulated.costs import performance
from harness.gating.simulated.coverage import cases, guiding_values, untested
from harness.gating.simulated.coverage.exercised import Compared, Reach, differing_runs
from harness.gating.simulated.failures import base_checks, correctness
from harness.gating.simulated.mutation import selection
from harness.gating.simulated.mutation.advice import has_invariants
from harness.gating.simulated.upgrades import deployment
from harness.gating.versions import acceptance, isolation
from harness.gating.versions.change import HOST, Change, is_ours
from harness.gating.versions.dask_versions import Remote
from harness.gating.versions.edits import Edit
from harness.planning import versions
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.sim.environment import seldom_collecting
from harness.sim.probes import Statement, probing
from harness.storage.store import Store, slug
from nodes.systems import SYSTEMS
from splitbrain_loader.names import ROOT

DEPLOYMENT_SHARE, PERFORMANCE_SHARE = 0.2, 0.4
"""the most that these questions take of a protocol's budget; the hunt gets all the rest"""
BASE_CHECKS_SHARE = 0.6
"""the share of the hunt's time that runs under the base's checks, if the change edits them"""
OF_A_PROTOCOL = (CORRECT, CHECKED, DEPLOYABLE, SLOWER)


@dataclass(frozen=True)
class Affected:
    """A protocol and the edits that can affect it."""

    spec: RunSpec
    edits: list[Edit]
    """those in the code that a simulation runs"""
    host_changed: bool
    """whether code has changed that runs only in real nodes, or that two versions in a simulation share"""
    is_new: bool = False
    """whether the base lacks the protocol's file"""
    host_edits: Sequence[Edit] = ()
    """those in the code that only real nodes run"""
    generator_inputs: Sequence[Path] = ()
    """the changed files from which modules are generated that both versions share"""

    @property
    def name(self) -> str:
        """A word for the protocol, in reports and in the lines that accept a finding."""
        system = under_test(self.spec)
        return slug(system.name)

    @property
    def data_files(self) -> list[str]:
        """The changed requirements, and the files that are no code. The base may use the working tree's."""
        edits = (edit for edit in self.edits if Path(edit.file) not in self.generator_inputs)
        return [edit.file for edit in edits if edit.is_requirement or not edit.file.endswith(".py")]

    @property
    def shares_edits(self) -> bool:
        """Whether the base's simulated runs would execute changed code too."""
        shared = {ROOT.joinpath(*name.split(".")) for name in versions.SHARED}
        return any(Path(edit.file).with_suffix("") in shared for edit in self.edits)

    @property
    def base_is_complete(self) -> bool:
        """Whether the base's runs use nothing that the change edits."""
        return not (self.shares_edits or self.data_files or self.generator_inputs)


def affected(change: Change, specs: Sequence[RunSpec]) -> Iterator[Affected]:
    """Yield those of the protocols that the change can affect. Raises UsageError if one imports a copy of it."""
    host_edits = change.edits(change.files_of(HOST)) if change.root == ROOT else []
    for spec in specs:
        source = versions.source_of(spec)
        files = change.files_of(source)
        if not is_ours(source):
            isolation.reject_copies(change, files)
        inputs = isolation.generator_inputs(change, files)
        edits = change.edits({*files, *inputs})
        only_real = [edit for edit in host_edits if spec.system in SYSTEMS and edit not in edits]
        found = Affected(spec, edits, bool(only_real), not change.before(source), only_real, inputs)
        if found.edits or found.host_changed:
            yield replace(found, host_changed=found.host_changed or found.shares_edits)


@dataclass
class ChangeGate:
    """Asks the questions. ``floor`` has the budget for each protocol, and ``directory`` receives the runs."""

    change: Change
    base: str
    floor: MinimumWork
    seed: int
    jobs: int
    tolerances: Mapping[str, float]
    require_tested: bool
    store: Store
    directory: Path
    note: Callable[[str], None]
    remote: Remote | None = None
    ref: str = "the base"
    """the base as the user named it"""

    def __post_init__(self) -> None:
        self.seconds = self.floor.budget_s
        self._accepting = acceptance.read_unexpired(self.change)
        self._sections: list[Section] = []
        self._executed: set[Statement] = set()
        self._risky: dict[Edit, None] = {}
        """the edits to the code of nodes"""
        self._reach = Reach(self.ref)
        self._copies: Copies | None = None
        self._has_bug = False
        """whether a hunt has found a new failure"""
        self._until = 0.0
        """when the budgets of all protocols end"""

    def run(self, protocols: Sequence[Affected], subjects: Sequence[Subject] = ()) -> list[Section]:
        """Return the answers about protocols and real systems. Raises UsageError if the base does not load."""
        for protocol in protocols:
            if not protocol.is_new:
                base = under_test(msgspec.structs.replace(protocol.spec, version=self._base_of(protocol)))
                isolation.reject_shared(self.change, base)
        for done, protocol in enumerate(protocols):
            first, source = len(self._sections), versions.source_of(protocol.spec)
            copying = (
                self.remote.copies(self.change.files_of(source), source) if self.remote else nullcontext()
            )
            with copying as self._copies:
                self._until = time.monotonic() + self.seconds * (len(protocols) - done)
                self._ask_about(protocol)
            self._sections[first:] = sorted(
                self._sections[first:], key=lambda one: OF_A_PROTOCOL.index(one.question)
            )
        if protocols:
            self._ask_whether_noticed(protocols, has_real_nodes=any(one.is_runtime for one in subjects))
        elif self.base and (answer := base_checks.without_protocols(self.change)):
            self._add(Section("", CHECKED, answer))
        for subject in subjects:
            self._ask_on_real_clusters(subject)
        agree_on_budget(self._sections)
        return self._sections

    def _ask_on_real_clusters(self, subject: Subject) -> None:
        name = subject.spec.name
        if subject.is_runtime and not self._may_pass():
            self._add(Section(name, CORRECT, skipped.after_failure()))
            return
        questions = RealQuestions(
            subject, self.seed, self.directory / name, self._accepting, self.note, self.remote
        )
        for section in questions.ask(self.tolerances, require_tested=self.require_tested):
            self._add(section)

    def _base_of(self, protocol: Affected) -> str:
        return versions.commit_for(versions.source_of(protocol.spec), self.change.root, self.base)

    def _ask_whether_noticed(self, protocols: Sequence[Affected], *, has_real_nodes: bool) -> None:
        if not self._may_pass():
            self._add(Section("", NOTICED, skipped.after_failure()))
            return
        if changed := list(dict.fromkeys(edit for protocol in protocols for edit in protocol.edits)):
            answer = untested.answer(
                changed, self._executed, required=self.require_tested, risky=[*self._risky]
            )
            self._reach.add_to(answer, self._executed)
        else:
            answer = skipped.not_simulated()
        if not has_real_nodes:
            skipped.add_host_edits(
                answer, [e for one in protocols for e in one.host_edits if e not in changed]
            )
        self._add(Section("", NOTICED, answer))

    def _ask_about(self, protocol: Affected) -> None:
        if self._has_bug:
            for question in OF_A_PROTOCOL:
                self._add(Section(protocol.name, question, skipped.after_failure()))
        elif protocol.edits:
            self._simulate(protocol)
        else:
            self._compare(protocol)
            self._ask_about_checks(protocol, self._checks_of(protocol), 0.0)
            self._add(Section(protocol.name, CORRECT, skipped.not_simulated()))

    def _simulate(self, protocol: Affected) -> None:
        """Hunt first, because most bugs show early. The hunt goes on in the time that other questions leave."""
        until = time.monotonic() + self.seconds
        statements = untested.statements(protocol.edits)
        files = self.change.files_of(versions.source_of(protocol.spec))
        with seldom_collecting():  # syntax trees have many objects, and no cycles
            of_nodes = selection.of_nodes(protocol.spec, protocol.edits)
            sites = guiding_values.sites(self.change, of_nodes, files & selection.node_files(protocol.spec))
            wanted = cases.of_change(self.change, of_nodes)
        self._risky |= dict.fromkeys(of_nodes)
        checks = self._checks_of(protocol)
        own_share = 1 - BASE_CHECKS_SHARE if checks and checks.needs_runs else 1
        with probing(statements, [case.trigger for case in wanted if case.trigger]) as probes:
            probes.profile(sites)
            first_s = self.seconds * FIRST_TURN_SHARE * own_share
            inquiry = self._inquiry(protocol, CORRECT, first_s)
            hunter = correctness.hunt(
                inquiry,
                self.store,
                base_is_complete=protocol.base_is_complete,
                is_new=protocol.is_new,
                changed=protocol.edits,
            )
            self._has_bug = hunter.new is not None
            probes.profile([])  # it would add to the costs
            self._compare(protocol)
            probes.profile(sites)
            least_s = self.seconds * (1 - DEPLOYMENT_SHARE - PERFORMANCE_SHARE)
            hunt_s = max(first_s + until - time.monotonic(), least_s)
            hunt_s -= self._ask_about_checks(protocol, checks, hunt_s * BASE_CHECKS_SHARE)
            began = time.monotonic() - hunter.hunted_s
            if self._may_pass():
                inquiry = self._inquiry(protocol, CORRECT, hunt_s - first_s)
                hunter.resume(inquiry, self.floor)
            self._executed |= probes.executed()
            sightings = probes.triggers.sightings()
        if hunter.new is None and not hunter.aborted and self._may_pass():
            compared = Compared(protocol.name, of_nodes, wanted, differing_runs(inquiry, hunter))
            self._reach.add(compared, sightings)
        self._has_bug = hunter.new is not None
        if not (self._has_bug or self._executed.issuperset(statements)):
            self._executed |= _executed_by_import(protocol, self.change.root)
        answer = correctness.answer(inquiry, hunter, protocol.edits, self.store)
        if not (self._has_bug or self._may_pass()):
            skipped.add_early_end(answer)
        if not (self._has_bug or has_invariants(under_test(protocol.spec))):
            skipped.add_no_invariants(answer)
        skipped.add_data_files(answer, protocol.data_files)
        skipped.add_generator_inputs(answer, protocol.generator_inputs)
        self._add(Section(protocol.name, CORRECT, answer, time.monotonic() - began))

    def _checks_of(self, protocol: Affected) -> base_checks.BaseChecks | None:
        if protocol.is_new:
            return None
        return base_checks.BaseChecks(self.change, protocol.spec, self._base_of(protocol))

    def _ask_about_checks(
        self, protocol: Affected, checks: base_checks.BaseChecks | None, seconds: float
    ) -> float:
        """Ask whether the base's checks hold, and return how many of the ``seconds`` that took."""
        began = time.monotonic()
        if checks is None:
            self._add(Section(protocol.name, CHECKED, skipped.without_base()))
        elif checks.needs_runs and protocol.edits and self._may_pass():
            hunt = partial(
                checks.hunted,
                changed=protocol.edits,
                store=self.store,
                base_is_complete=protocol.base_is_complete,
            )
            self._ask(protocol, CHECKED, seconds, hunt)
        else:
            self._add(Section(protocol.name, CHECKED, checks.listed()))
        return min(seconds, time.monotonic() - began)

    def _compare(self, protocol: Affected) -> None:
        """Ask the questions about deployment and costs. Only real nodes can show a change to their host."""
        if protocol.is_new or self._has_bug:
            why = skipped.without_base if protocol.is_new else skipped.after_failure
            for question in (DEPLOYABLE, SLOWER):
                self._add(Section(protocol.name, question, why()))
            return
        can_deploy = partial(deployment.answer, host_changed=protocol.host_changed)
        self._ask(
            protocol, DEPLOYABLE, self.seconds * (DEPLOYMENT_SHARE if protocol.edits else 1), can_deploy
        )
        if not self._may_pass():
            self._add(Section(protocol.name, SLOWER, skipped.after_failure()))
        elif protocol.edits:
            is_slower = partial(
                performance.answer,
                tolerances=self.tolerances,
                changed=protocol.edits,
                accepting=self._accepting,
            )
            self._ask(protocol, SLOWER, self.seconds * PERFORMANCE_SHARE, is_slower)
        else:
            self._add(Section(protocol.name, SLOWER, skipped.not_simulated()))

    def _ask(
        self, protocol: Affected, question: str, seconds: float, ask: Callable[[Inquiry], Answer]
    ) -> None:
        began = time.monotonic()
        answer = ask(self._inquiry(protocol, question, seconds))
        self._add(Section(protocol.name, question, answer, time.monotonic() - began))

    def _may_pass(self) -> bool:
        return not self._has_bug and all(section.answer.verdict != "invalid" for section in self._sections)

    def _inquiry(self, protocol: Affected, question: str, seconds: float) -> Inquiry:
        left_s = max(seconds, self._until - time.monotonic())
        self.note(
            f"{protocol.name}: {STATEMENTS[question]}? (up to {max(0, seconds):.0f} s; about {left_text(left_s)})"
        )
        directory = self.directory / protocol.name / DIRECTORIES[question]
        until = time.monotonic() + seconds
        base = self._base_of(protocol)
        return Inquiry(
            protocol.spec, base, self.seed, self.jobs, directory, until, self._indented, self._copies
        )

    def _indented(self, text: str) -> None:
        self.note(f"  {text}")

    def _add(self, section: Section) -> None:
        """Add an answer, with its findings accepted where a line says so, and their files relative to the root."""
        for finding in section.answer.findings:
            acceptance.accept(self._accepting, section.protocol, finding)
            finding.source = numbered_lines(finding.places)
            finding.places = [
                msgspec.structs.replace(
                    place, file=Path(os.path.relpath(place.file, self.change.root)).as_posix()
                )
                for place in finding.places
            ]
        section.answer.findings = merge_by_cause(section.answer.findings)
        self._sections.append(section)


def _executed_by_import(protocol: Affected, root: Path) -> set[Statement]:
    """Return the changed statements that run while the protocol is imported, before any probe is in place."""
    files = {edit.file for edit in protocol.edits}
    lines: set[tuple[str, int]] = set()

    def trace(frame: FrameType, _event: str, _argument: Any) -> Any:
        if frame.f_code.co_filename not in files or frame.f_code.co_name == "<module>":
            return None
        lines.add((frame.f_code.co_filename, frame.f_lineno))
        return trace

    outer = sys.gettrace()
    sys.settrace(trace)
    try:
        under_test(msgspec.structs.replace(protocol.spec, version=str(root)))
    except UsageError:
        return set()
    finally:
        sys.settrace(outer)
    spans = ((edit.file, *span) for edit in protocol.edits for span in edit.statements)
    return {
        (file, first)
        for file, first, last in spans
        if any((file, n) in lines for n in range(first, last + 1))
    }
