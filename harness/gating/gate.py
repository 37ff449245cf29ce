"""Finds the protocols that a change can affect, and asks the gate's questions about each within its time budget.

A *subject* is a system that is tested on real clusters; its questions are in real/questions.py. The *host*, or
*runtime*, is the program that runs a protocol as a real node.
"""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from types import FrameType
from typing import Any

import msgspec

from harness.campaigns.output.time_left import left_text
from harness.errors import UsageError
from harness.gating import unexecuted_statements
from harness.gating.answers import Answer, SourceRange, numbered_lines
from harness.gating.budget import (
    BASE_CHECKS_SHARE,
    FIRST_TURN_SHARE,
    SIMULATED_COSTS_SHARE,
    UPGRADES_SHARE,
    Budget,
)
from harness.gating.known_failures import BaseHistory
from harness.gating.read_files import changed_and_read, lack_of_reading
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
from harness.gating.simulated.coverage import guiding_values, required_cases
from harness.gating.simulated.coverage.exercised import ExerciseEvidence, ProtocolComparison, differing_runs
from harness.gating.simulated.failures import base_checks, correctness
from harness.gating.simulated.inquiry import Inquiry
from harness.gating.simulated.mutation import selection
from harness.gating.simulated.mutation.advice import has_invariants
from harness.gating.simulated.upgrades import deployment
from harness.gating.unexecuted_statements import NO_LINE_RAN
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
    def shared(self) -> list[str]:
        """The names of the changed files whose new content the base's simulated runs may use."""
        files: list[str | Path] = [*_shared_modules(self.edits), *self.data_files, *self.generator_inputs]
        return list(dict.fromkeys(Path(file).name for file in files))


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
                host_changed=bool(host_edits or _shared_modules(edits)),
                is_new=not change.before(source),
                host_edits=host_edits,
                generator_inputs=generator_inputs,
            )


def _shared_modules(edits: Sequence[Edit]) -> list[str]:
    """Return the edited modules of Splitbrain that the simulator loads only once, for both versions."""
    modules = {ROOT.joinpath(*module_name.split(".")) for module_name in versions.SHARED}
    return [edit.file for edit in edits if Path(edit.file).with_suffix("") in modules]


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
        self._has_new_failure = False
        self._protocols_left = 0
        """This many protocols follow the current one."""

    def run(
        self,
        protocols: Sequence[AffectedProtocol],
        subjects: Sequence[Subject] = (),
        unread: Sequence[str] = (),
    ) -> list[Section]:
        """Return the answers about protocols and real systems. Raises UsageError if the base does not load.

        ``unread`` are the changed files that no protocol was seen to need.
        """
        for protocol in protocols:
            if base := self._base_of(protocol):
                base_spec = msgspec.structs.replace(protocol.spec, version=base)
                changed_code_in_base.reject_shared(self.change, under_test(base_spec))
        for index, protocol in enumerate(protocols, 1):
            self._protocols_left = len(protocols) - index
            with self._inquiry_about(protocol) as inquiry:
                self._ask_about_protocol(protocol, inquiry)
        if protocols or unread:
            self._ask_whether_exercised(
                protocols, unread, is_runtime_tested=any(subject.is_runtime for subject in subjects)
            )
        if self.base and not protocols and (edited := base_checks.without_protocols(self.change)):
            self._add(Section("", CHECKED, edited))
        if self.base and (edited := settings.edit_of(self.change)):
            self._add(Section("", CHECKED, edited))
        for subject in subjects:
            self._ask_on_real_clusters(subject)
        return self._sections

    def _base_of(self, protocol: AffectedProtocol) -> str:
        """Return the base's commit, or "" if it lacks the protocol. In a submodule, it is one of that submodule."""
        source = versions.source_of(protocol.spec)
        return "" if protocol.is_new else versions.commit_for(source, self.change.root, self.base)

    @contextmanager
    def _inquiry_about(self, protocol: AffectedProtocol) -> Iterator[Inquiry]:
        """Give the Dask workers, if there are any, both versions. Then begin the protocol's own budget."""
        source = versions.source_of(protocol.spec)
        with (
            self.remote.copies(self.change.files_of(source), source)
            if self.remote
            else nullcontext() as copies
        ):
            budget = Budget(self.minimum.budget_s)
            yield Inquiry(
                spec=protocol.spec,
                base=self._base_of(protocol),
                seed=self.seed,
                jobs=self.jobs,
                directory=self.directory / protocol.name,
                until=budget.until,
                note=lambda text: self.note(f"  {text}"),
                copies=copies,
                history=self._history,
                budget=budget,
                changed=protocol.edits,
                shared=protocol.shared,
            )

    def _ask_about_protocol(self, protocol: AffectedProtocol, inquiry: Inquiry) -> None:
        earlier = len(self._sections)
        if self._has_new_failure:
            for question in PROTOCOL_QUESTIONS:
                self._add(Section(protocol.name, question, skipped.after_failure()))
        elif protocol.edits:
            self._ask_in_simulation(protocol, inquiry)
        else:  # Only the host has changed.
            self._ask_about_upgrades_and_costs(protocol, inquiry)
            self._ask_about_checks(self._base_checks_of(protocol, inquiry), inquiry, seconds=0.0)
            self._add(Section(protocol.name, CORRECT, skipped.not_simulated()))
        # The answers arrive in another order than that in which they are reported.
        self._sections[earlier:] = sorted(
            self._sections[earlier:], key=lambda section: PROTOCOL_QUESTIONS.index(section.question)
        )

    def _ask_in_simulation(self, protocol: AffectedProtocol, inquiry: Inquiry) -> None:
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
        checks = self._base_checks_of(protocol, inquiry)
        first_turn_s = inquiry.budget.seconds * FIRST_TURN_SHARE
        if checks is not None and checks.needs_runs:
            first_turn_s *= 1 - BASE_CHECKS_SHARE

        with probing(changed_statements, triggers) as probes:
            probes.profile(guiding_sites)
            hunting = self._begin_question(inquiry, CORRECT, first_turn_s)
            hunter = correctness.hunt(hunting)
            self._has_new_failure = hunter.new_failure is not None

            probes.profile([])  # Stop profiling, which would add to the measured costs.
            self._ask_about_upgrades_and_costs(protocol, inquiry)
            probes.profile(guiding_sites)

            # This time covers the second turn and the hunt with the base's checks.
            hunting_s = inquiry.budget.hunting_s(first_turn_s)
            checks_s = BASE_CHECKS_SHARE * (first_turn_s + hunting_s)
            second_turn_s = hunting_s - self._ask_about_checks(checks, inquiry, checks_s)

            began = time.monotonic() - hunter.hunted_s
            if self._can_still_pass():
                hunter.resume(self._begin_question(inquiry, CORRECT, second_turn_s), self.minimum)
            self._has_new_failure = hunter.new_failure is not None
            self._executed |= probes.executed()
            sightings = probes.triggers.sightings()

        if self._can_still_pass() and not hunter.aborted:
            compared = ProtocolComparison(wanted_cases, differing_runs(inquiry, hunter))
            self._exercise_evidence.add(compared, sightings)
        answer = correctness.answer(hunting, hunter)
        if not self._has_new_failure:
            if not self._executed.issuperset(changed_statements):
                self._executed |= _executed_by_import(protocol, self.change.root)
            if not self._can_still_pass():
                answer.add_remark(skipped.EARLY_END)
            if not has_invariants(under_test(protocol.spec)):
                answer.add_remark(skipped.NO_INVARIANTS)
        skipped.add_data_files(answer, protocol.data_files)
        skipped.add_generator_inputs(answer, protocol.generator_inputs)
        self._add(Section(protocol.name, CORRECT, answer, time.monotonic() - began))

    def _ask_about_upgrades_and_costs(self, protocol: AffectedProtocol, inquiry: Inquiry) -> None:
        """Ask the two questions that compare the versions: whether the change can be deployed, and is no slower."""
        if protocol.is_new or self._has_new_failure:
            for question in (DEPLOYABLE, SLOWER):
                answer = skipped.without_base() if protocol.is_new else skipped.after_failure()
                self._add(Section(protocol.name, question, answer))
            return

        # If only the host has changed, no other question needs any time.
        deployment_s = inquiry.budget.seconds * (UPGRADES_SHARE if protocol.edits else 1)
        self._ask(
            inquiry, DEPLOYABLE, deployment_s, partial(deployment.answer, host_changed=protocol.host_changed)
        )

        if not self._can_still_pass():
            self._add(Section(protocol.name, SLOWER, skipped.after_failure()))
        elif not protocol.edits:
            self._add(Section(protocol.name, SLOWER, skipped.not_simulated()))
        else:
            compare_costs = partial(
                performance.answer, tolerances=self.tolerances, accepting=self._acceptances
            )
            self._ask(inquiry, SLOWER, inquiry.budget.seconds * SIMULATED_COSTS_SHARE, compare_costs)

    def _base_checks_of(self, protocol: AffectedProtocol, inquiry: Inquiry) -> base_checks.BaseChecks | None:
        """Return the checks that the base has for a protocol, or None if it lacks the protocol."""
        if protocol.is_new:
            return None
        return base_checks.BaseChecks(
            self.change, protocol.spec, inquiry.base, protocol.name, self._acceptances
        )

    def _ask_about_checks(
        self, checks: base_checks.BaseChecks | None, inquiry: Inquiry, seconds: float
    ) -> float:
        """Ask whether the new code passes the base's checks, and return how many of the ``seconds`` that took."""
        began = time.monotonic()
        if checks and checks.needs_runs and inquiry.changed and self._can_still_pass():
            self._ask(inquiry, CHECKED, seconds, checks.hunted)
        else:
            self._add(Section(inquiry.name, CHECKED, checks.listed() if checks else skipped.without_base()))
        return min(seconds, time.monotonic() - began)

    def _ask_whether_exercised(
        self, protocols: Sequence[AffectedProtocol], unread: Sequence[str], *, is_runtime_tested: bool
    ) -> None:
        """Ask, for all protocols together, whether their runs exercised the changed code.

        ``is_runtime_tested`` says that real clusters will test the edits to the host.
        """
        if not self._can_still_pass():
            self._add(Section("", EXERCISED, skipped.after_failure()))
            return
        edits = list(dict.fromkeys(edit for protocol in protocols for edit in protocol.edits))
        if not edits and is_runtime_tested:
            return
        if edits:
            answer = unexecuted_statements.answer(
                edits, self._executed, required=self.require_tested, risky=self._node_edits
            )
            self._exercise_evidence.add_to(answer, edits, self._executed)
        else:
            summary = "Only real nodes run the changed code." if protocols else "No protocol was hunted."
            answer = Answer(summary=summary, limitations=[NO_LINE_RAN])
        if not is_runtime_tested:
            host_edits = [edit for protocol in protocols for edit in protocol.host_edits if edit not in edits]
            skipped.add_host_edits(answer, host_edits)
        answer.limitations += lack_of_reading(unread)
        self._add(Section("", EXERCISED, answer))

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
        self, inquiry: Inquiry, question: str, seconds: float, find_answer: Callable[[Inquiry], Answer]
    ) -> None:
        """Give ``find_answer`` so many seconds for a question, and add its answer."""
        began = time.monotonic()
        answer = find_answer(self._begin_question(inquiry, question, seconds))
        self._add(Section(inquiry.name, question, answer, time.monotonic() - began))

    def _begin_question(self, inquiry: Inquiry, question: str, seconds: float) -> Inquiry:
        """Announce a question in a line of progress, and return the inquiry with its directory and time."""
        total_left_s = max(seconds, inquiry.budget.left_s + self._protocols_left * inquiry.budget.seconds)
        timing = f"up to {max(0, seconds):.0f} s; about {left_text(total_left_s)}"
        self.note(f"{inquiry.name}: {STATEMENTS[question]}? ({timing})")
        return replace(
            inquiry, directory=inquiry.directory / DIRECTORIES[question], until=time.monotonic() + seconds
        )

    def _can_still_pass(self) -> bool:
        return not self._has_new_failure and all(
            section.answer.verdict != "invalid" for section in self._sections
        )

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
