"""Finds the protocols that a change can affect, and asks the gate's questions about each within its time budget.

A *subject* is a system that is tested on real clusters; its questions are in real/questions.py. The *host*, or
*runtime*, is the program that runs a protocol as a real node.
"""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from types import FrameType
from typing import Any

import msgspec

from harness.campaigns.dask.project_copies import Copies
from harness.campaigns.output.time_left import left_text
from harness.errors import UsageError
from harness.gating.answers import Answer, Inquiry, SourceRange, numbered_lines
from harness.gating.budget import (
    BASE_CHECKS_SHARE,
    FIRST_TURN_SHARE,
    SIMULATED_COSTS_SHARE,
    UPGRADES_SHARE,
    Budget,
)
from harness.gating.known_failures import BaseHistory
from harness.gating.read_files import changed_and_read
from harness.gating.real.questions import RealQuestions
from harness.gating.real.versions.system_and_budget import Subject
from harness.gating.results import skipped
from harness.gating.results.decision import (
    CHECKED,
    CORRECT,
    DEPLOYABLE,
    DIRECTORIES,
    EXERCISED,
    SLOWER,
    STATEMENTS,
    Section,
)
from harness.gating.results.minimum_work import MinimumWork
from harness.gating.simulated.costs import performance
from harness.gating.simulated.coverage import guiding_values, required_cases, unexecuted_statements
from harness.gating.simulated.coverage.exercised import ExerciseEvidence, ProtocolComparison, differing_runs
from harness.gating.simulated.coverage.unexecuted_statements import NO_LINE_RAN
from harness.gating.simulated.failures import base_checks, correctness
from harness.gating.simulated.mutation import selection
from harness.gating.simulated.mutation.advice import has_invariants
from harness.gating.simulated.upgrades import deployment
from harness.gating.versions import acceptance, changed_code_in_base, settings
from harness.gating.versions.change import HOST, Change, is_splitbrain_file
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

PROTOCOL_QUESTIONS = (CORRECT, CHECKED, DEPLOYABLE, SLOWER)
"""The gate asks these questions about each protocol, and reports them in this order."""


@dataclass(frozen=True)
class AffectedProtocol:
    """A protocol and the edits that can affect it."""

    spec: RunSpec
    edits: list[Edit]
    """These edits are in code that a simulation runs."""
    host_changed: bool
    """This is true if an edit needs real nodes: it is in the host, or in a module that a simulation loads once."""
    is_new: bool = False
    """This is true if the base lacks the protocol's file."""
    host_edits: Sequence[Edit] = ()
    """These edits are in code that only real nodes run."""
    generator_inputs: Sequence[Path] = ()
    """These changed files are the sources of generated modules, which both versions share."""

    @property
    def name(self) -> str:
        """The protocol's name in reports and in splitbrain-accepted.txt."""
        system = under_test(self.spec)
        return slug(system.name)

    @property
    def data_files(self) -> list[str]:
        """The changed lists of requirements and data files. The base's runs may use their new content."""
        edits = [edit for edit in self.edits if Path(edit.file) not in self.generator_inputs]
        return [edit.file for edit in edits if edit.is_requirement or not edit.file.endswith(".py")]

    @property
    def base_is_complete(self) -> bool:
        """Whether the base's simulated runs use nothing that the change edits."""
        return not (_edits_shared_module(self.edits) or self.data_files or self.generator_inputs)


def affected_protocols(change: Change, specs: Sequence[RunSpec]) -> Iterator[AffectedProtocol]:
    """Yield the protocols that the change can affect.

    Raises UsageError if a protocol imports an installed copy of a changed file in place of the working tree's.
    """
    all_host_edits = change.edits(change.files_of(HOST)) if change.root == ROOT else []
    for spec in specs:
        source = versions.source_of(spec)
        files = change.files_of(source)
        if not is_splitbrain_file(source):
            files |= changed_and_read(change, spec)
        generator_inputs = changed_code_in_base.generator_inputs(change, files)
        edits = change.edits({*files, *generator_inputs})
        is_built_in = spec.system in SYSTEMS
        host_edits = [edit for edit in all_host_edits if edit not in edits] if is_built_in else []
        if edits or host_edits:
            yield AffectedProtocol(
                spec,
                edits,
                host_changed=bool(host_edits) or _edits_shared_module(edits),
                is_new=not change.before(source),
                host_edits=host_edits,
                generator_inputs=generator_inputs,
            )


def _edits_shared_module(edits: Sequence[Edit]) -> bool:
    """Return whether an edit is in a module of Splitbrain that the simulator loads only once, for both versions."""
    shared_modules = {ROOT.joinpath(*module_name.split(".")) for module_name in versions.SHARED}
    return any(Path(edit.file).with_suffix("") in shared_modules for edit in edits)


@dataclass
class ChangeGate:
    """Asks the questions about a change, one system after the other, and collects the answers."""

    change: Change
    base: str
    """This is the base's commit. It is empty if the base is a directory or an image."""
    minimum: MinimumWork
    """Each protocol has this time budget, and its hunt must make this many runs."""
    seed: int
    jobs: int
    tolerances: Mapping[str, float]
    """This maps the name of a metric to the growth that ``--tolerance`` allows it."""
    require_tested: bool
    """If this is true, a changed line that no run executed fails the gate."""
    store: Store
    """The gate reads the known failures from this store, and adds those that it finds."""
    directory: Path
    """The gate stores its runs in this directory."""
    note: Callable[[str], None]
    """This function shows a line of progress."""
    remote: Remote | None = None
    """With ``--dask``, the runs are made on these workers."""
    ref: str = "the base"
    """This is the base as the user named it."""

    def __post_init__(self) -> None:
        self._budget = Budget(self.minimum.budget_s)
        """Each protocol gets its own."""
        self._history = BaseHistory(self.store, self.change.root, self.base, self.change.before)
        self._acceptances = acceptance.read_unexpired(self.change)
        self._sections: list[Section] = []
        """These are the answers so far."""
        self._executed: set[Statement] = set()
        """Some run has executed each of these changed statements."""
        self._node_edits: list[Edit] = []
        """These edits are in code that nodes run. Edits to checks and to planted bugs are left out."""
        self._exercise_evidence = ExerciseEvidence(self.ref)
        """This collects the evidence that the hunts exercised the change."""
        self._copies: Copies | None = None
        """With ``--dask``, these are the workers' copies of the current protocol."""
        self._has_new_failure = False
        self._protocols_left = 0
        """This many protocols follow the current one."""

    def run(self, protocols: Sequence[AffectedProtocol], subjects: Sequence[Subject] = ()) -> list[Section]:
        """Return the answers about protocols and real systems. Raises UsageError if the base does not load."""
        for protocol in protocols:
            self._check_base_is_isolated(protocol)
        for index, protocol in enumerate(protocols):
            with self._copy_to_workers(protocol) as copies:
                self._copies = copies
                self._protocols_left = len(protocols) - index - 1
                self._budget = Budget(self.minimum.budget_s)
                self._ask_about_protocol(protocol)
        if protocols:
            is_runtime_tested = any(subject.is_runtime for subject in subjects)
            self._ask_whether_exercised(protocols, is_runtime_tested=is_runtime_tested)
        elif self.base:
            self._list_edited_checkers()
        if self.base and (edited := settings.edit_of(self.change)):
            self._add(Section("", CHECKED, edited))
        for subject in subjects:
            self._ask_on_real_clusters(subject)
        return self._sections

    def _check_base_is_isolated(self, protocol: AffectedProtocol) -> None:
        """Raise UsageError if the base's version does not load, or loads changed code from the working tree."""
        if protocol.is_new:
            return
        base_spec = msgspec.structs.replace(protocol.spec, version=self._base_commit_of(protocol))
        changed_code_in_base.reject_shared(self.change, under_test(base_spec))

    def _copy_to_workers(self, protocol: AffectedProtocol) -> AbstractContextManager[Copies | None]:
        """Return a context in which the Dask workers, if there are any, have both versions of the protocol."""
        if self.remote is None:
            return nullcontext()
        source = versions.source_of(protocol.spec)
        return self.remote.copies(self.change.files_of(source), source)

    def _ask_about_protocol(self, protocol: AffectedProtocol) -> None:
        earlier_count = len(self._sections)
        if self._has_new_failure:
            for question in PROTOCOL_QUESTIONS:
                self._add(Section(protocol.name, question, skipped.after_failure()))
        elif protocol.edits:
            self._ask_in_simulation(protocol)
        else:  # Only the host has changed.
            self._ask_about_upgrades_and_costs(protocol)
            self._ask_about_checks(protocol, self._base_checks_of(protocol), seconds=0.0)
            self._add(Section(protocol.name, CORRECT, skipped.not_simulated()))
        # The answers arrive in another order than that in which they are reported.
        new_sections = self._sections[earlier_count:]
        new_sections.sort(key=lambda section: PROTOCOL_QUESTIONS.index(section.question))
        self._sections[earlier_count:] = new_sections

    def _ask_in_simulation(self, protocol: AffectedProtocol) -> None:
        """Ask all questions about a protocol whose simulated code has changed.

        The hunt has a first turn before the other questions, because most bugs show early. Its second turn gets the
        time that they leave.
        """
        changed_statements = unexecuted_statements.statements(protocol.edits)
        files = self.change.files_of(versions.source_of(protocol.spec))
        with seldom_collecting():  # Syntax trees have many objects, but no cycles for the collector to find.
            node_edits = selection.of_nodes(protocol.spec, protocol.edits)
            node_files = files & selection.node_files(protocol.spec)
            # The hunt is guided by the values that expressions at these sites take.
            guiding_sites = guiding_values.sites(self.change, node_edits, node_files)
            # The runs should reach each of these cases, such as both outcomes of a changed condition.
            wanted_cases = required_cases.of_change(self.change, node_edits)
        self._node_edits += [edit for edit in node_edits if edit not in self._node_edits]
        # A trigger watches for one case during the runs.
        triggers = [case.trigger for case in wanted_cases if case.trigger]
        checks = self._base_checks_of(protocol)
        first_turn_s = self._budget.seconds * FIRST_TURN_SHARE
        if checks is not None and checks.needs_runs:
            first_turn_s *= 1 - BASE_CHECKS_SHARE

        with probing(changed_statements, triggers) as probes:
            probes.profile(guiding_sites)
            inquiry = self._begin_question(protocol, CORRECT, first_turn_s)
            hunter = correctness.hunt(
                inquiry,
                base_is_complete=protocol.base_is_complete,
                is_new=protocol.is_new,
                changed=protocol.edits,
            )
            self._has_new_failure = hunter.new_failure is not None

            probes.profile([])  # Stop profiling, which would add to the measured costs.
            self._ask_about_upgrades_and_costs(protocol)
            probes.profile(guiding_sites)

            # This time covers the second turn and the hunt with the base's checks.
            hunting_s = self._budget.hunting_s(first_turn_s)
            checks_s = BASE_CHECKS_SHARE * (first_turn_s + hunting_s)
            second_turn_s = hunting_s - self._ask_about_checks(protocol, checks, checks_s)

            first_turn_took_s = hunter.hunted_s
            second_turn_began = time.monotonic()
            if self._can_still_pass():
                inquiry = self._begin_question(protocol, CORRECT, second_turn_s)
                hunter.resume(inquiry, self.minimum)
            self._has_new_failure = hunter.new_failure is not None
            self._executed |= probes.executed()
            sightings = probes.triggers.sightings()

        if self._can_still_pass() and not hunter.aborted:
            compared = ProtocolComparison(wanted_cases, differing_runs(inquiry, hunter))
            self._exercise_evidence.add(compared, sightings)
        has_unexecuted_statements = not self._executed.issuperset(changed_statements)
        if has_unexecuted_statements and not self._has_new_failure:
            self._executed |= _executed_by_import(protocol, self.change.root)
        answer = correctness.answer(inquiry, hunter, protocol.edits)
        self._add_caveats_of_hunt(answer, protocol)
        took_s = first_turn_took_s + (time.monotonic() - second_turn_began)
        self._add(Section(protocol.name, CORRECT, answer, took_s))

    def _add_caveats_of_hunt(self, answer: Answer, protocol: AffectedProtocol) -> None:
        """Add to the answer of a hunt what the hunt could not check."""
        if not self._has_new_failure:
            if not self._can_still_pass():
                skipped.add_early_end(answer)
            if not has_invariants(under_test(protocol.spec)):
                skipped.add_no_invariants(answer)
        skipped.add_data_files(answer, protocol.data_files)
        skipped.add_generator_inputs(answer, protocol.generator_inputs)

    def _ask_about_upgrades_and_costs(self, protocol: AffectedProtocol) -> None:
        """Ask the two questions that compare the versions: whether the change can be deployed, and is no slower."""
        if protocol.is_new or self._has_new_failure:
            for question in (DEPLOYABLE, SLOWER):
                answer = skipped.without_base() if protocol.is_new else skipped.after_failure()
                self._add(Section(protocol.name, question, answer))
            return

        # If only the host has changed, no other question needs any time.
        deployment_s = self._budget.seconds * UPGRADES_SHARE if protocol.edits else self._budget.seconds
        test_upgrades = partial(deployment.answer, host_changed=protocol.host_changed)
        self._ask(protocol, DEPLOYABLE, deployment_s, test_upgrades)

        if not self._can_still_pass():
            self._add(Section(protocol.name, SLOWER, skipped.after_failure()))
        elif not protocol.edits:
            self._add(Section(protocol.name, SLOWER, skipped.not_simulated()))
        else:
            compare_costs = partial(
                performance.answer,
                tolerances=self.tolerances,
                changed=protocol.edits,
                accepting=self._acceptances,
            )
            self._ask(protocol, SLOWER, self._budget.seconds * SIMULATED_COSTS_SHARE, compare_costs)

    def _base_checks_of(self, protocol: AffectedProtocol) -> base_checks.BaseChecks | None:
        """Return the checks that the base has for a protocol, or None if it lacks the protocol."""
        if protocol.is_new:
            return None
        base = self._base_commit_of(protocol)
        return base_checks.BaseChecks(self.change, protocol.spec, base, protocol.name, self._acceptances)

    def _ask_about_checks(
        self, protocol: AffectedProtocol, checks: base_checks.BaseChecks | None, seconds: float
    ) -> float:
        """Ask whether the new code passes the base's checks, and return how many of the ``seconds`` that took."""
        began = time.monotonic()
        if checks is None:
            self._add(Section(protocol.name, CHECKED, skipped.without_base()))
        elif checks.needs_runs and protocol.edits and self._can_still_pass():
            hunt_with_base_checks = partial(
                checks.hunted,
                changed=protocol.edits,
                base_is_complete=protocol.base_is_complete,
            )
            self._ask(protocol, CHECKED, seconds, hunt_with_base_checks)
        else:
            self._add(Section(protocol.name, CHECKED, checks.listed()))
        return min(seconds, time.monotonic() - began)

    def _ask_whether_exercised(
        self, protocols: Sequence[AffectedProtocol], *, is_runtime_tested: bool
    ) -> None:
        """Ask, for all protocols together, whether their runs exercised the changed code.

        ``is_runtime_tested`` says that real clusters will test the edits to the host.
        """
        if not self._can_still_pass():
            self._add(Section("", EXERCISED, skipped.after_failure()))
            return
        all_edits = [edit for protocol in protocols for edit in protocol.edits]
        edits = list(dict.fromkeys(all_edits))
        if not edits and is_runtime_tested:
            return
        if edits:
            answer = unexecuted_statements.answer(
                edits, self._executed, required=self.require_tested, risky=self._node_edits
            )
            self._exercise_evidence.add_to(answer, edits, self._executed)
        else:
            answer = Answer(summary="Only real nodes run the changed code.", limitations=[NO_LINE_RAN])
        if not is_runtime_tested:
            host_edits = [edit for protocol in protocols for edit in protocol.host_edits if edit not in edits]
            skipped.add_host_edits(answer, host_edits)
        self._add(Section("", EXERCISED, answer))

    def _list_edited_checkers(self) -> None:
        """Report the edits to checkers in a change that affects no protocol."""
        answer = base_checks.without_protocols(self.change)
        if answer is not None:
            self._add(Section("", CHECKED, answer))

    def _ask_on_real_clusters(self, subject: Subject) -> None:
        name = subject.spec.name
        if subject.is_runtime and not self._can_still_pass():
            self._add(Section(name, CORRECT, skipped.after_failure()))
            return
        questions = RealQuestions(
            subject,
            self.seed,
            self.directory / name,
            self._acceptances,
            self.note,
            self.remote,
            self._history,
        )
        for section in questions.ask(self.tolerances, require_tested=self.require_tested):
            self._add(section)

    def _ask(
        self,
        protocol: AffectedProtocol,
        question: str,
        seconds: float,
        find_answer: Callable[[Inquiry], Answer],
    ) -> None:
        """Give ``find_answer`` so many seconds for a question, and add its answer."""
        began = time.monotonic()
        answer = find_answer(self._begin_question(protocol, question, seconds))
        self._add(Section(protocol.name, question, answer, time.monotonic() - began))

    def _begin_question(self, protocol: AffectedProtocol, question: str, seconds: float) -> Inquiry:
        """Announce a question in a line of progress, and return its input."""
        total_left_s = max(seconds, self._budget.left_s + self._protocols_left * self._budget.seconds)
        timing = f"up to {max(0, seconds):.0f} s; about {left_text(total_left_s)}"
        self.note(f"{protocol.name}: {STATEMENTS[question]}? ({timing})")
        return Inquiry(
            spec=protocol.spec,
            directory=self.directory / protocol.name / DIRECTORIES[question],
            until=time.monotonic() + seconds,
            base=self._base_commit_of(protocol),
            seed=self.seed,
            jobs=self.jobs,
            note=self._note_indented,
            copies=self._copies,
            history=self._history,
            budget=self._budget,
        )

    def _note_indented(self, text: str) -> None:
        self.note(f"  {text}")

    def _base_commit_of(self, protocol: AffectedProtocol) -> str:
        """Return the base's commit. For a protocol in a submodule, it is a commit of that submodule."""
        return versions.commit_for(versions.source_of(protocol.spec), self.change.root, self.base)

    def _can_still_pass(self) -> bool:
        if self._has_new_failure:
            return False
        return all(section.answer.verdict != "invalid" for section in self._sections)

    def _add(self, section: Section) -> None:
        """Prepare the findings of a section for the reports, and add the section to the results."""
        for finding in section.answer.findings:
            acceptance.accept(self._acceptances, section.protocol, finding)
            finding.source = numbered_lines(finding.places)
            finding.places = [self._relative_to_root(place) for place in finding.places]
        self._sections.append(section)

    def _relative_to_root(self, place: SourceRange) -> SourceRange:
        relative_path = Path(os.path.relpath(place.file, self.change.root))
        return SourceRange(relative_path.as_posix(), place.first, place.last)


def _executed_by_import(protocol: AffectedProtocol, root: Path) -> set[Statement]:
    """Return the changed statements in functions that run while the protocol is imported.

    The probes miss them, because the import comes first. So the working tree is imported again, with a tracer.
    """
    changed_files = {edit.file for edit in protocol.edits}
    executed_lines: set[tuple[str, int]] = set()

    def trace(frame: FrameType, _event: str, _argument: Any) -> Any:
        code = frame.f_code
        if code.co_filename not in changed_files or code.co_name == "<module>":
            return None
        executed_lines.add((code.co_filename, frame.f_lineno))
        return trace

    previous_tracer = sys.gettrace()
    sys.settrace(trace)
    try:
        under_test(msgspec.structs.replace(protocol.spec, version=str(root)))
    except UsageError:
        return set()
    finally:
        sys.settrace(previous_tracer)

    executed = set()
    for edit in protocol.edits:
        for first, last in edit.statements:
            if any((edit.file, number) in executed_lines for number in range(first, last + 1)):
                executed.add((edit.file, first))
    return executed
