"""Answers the gate's question "Do the base's checks still hold?", so that a change does not supply its own checks.

If invariants, checkers or declarations differ, a hunt of its own runs the new code under those of the base.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import msgspec

from harness.campaigns.failures.reruns import FIRST_RERUN_NUMBER
from harness.errors import HarnessError, UsageError
from harness.gating.answers import Answer, Finding
from harness.gating.simulated.failures import correctness
from harness.gating.simulated.failures.check_edits import CheckEdits, checker_edits, harness_edits
from harness.gating.simulated.failures.repetitions import signatures_of
from harness.gating.simulated.inquiry import Inquiry
from harness.gating.versions import acceptance
from harness.gating.versions.acceptance import Acceptance
from harness.gating.versions.change import Change
from harness.limitations import Effect, Kind, Limitation
from harness.planning.checks import INVARIANTS, transfer
from harness.planning.spec import RunSpec
from harness.planning.system_registry import as_declared
from harness.planning.version_loader import system_at
from harness.planning.versions import source_of
from harness.running.replay import load_spec
from harness.storage import run_reader
from splitbrain_io.english import count

RELAXED = "relaxed-checks"
"""the key of a failure under the base's checks"""
MISFITS = frozenset({"AttributeError", "ImportError", "IndexError", "KeyError", "NameError", "TypeError"})
"""what an invariant raises if it cannot read the state"""
SEED_OFFSET = 1 << 32
"""gives this hunt other runs than the main one, so that its time also serves the search for ordinary bugs"""


class BaseChecks:
    """The question about one protocol."""

    def __init__(
        self, change: Change, spec: RunSpec, base: str, name: str = "", accepting: Sequence[Acceptance] = ()
    ) -> None:
        self._name, self._accepting = name, accepting
        new = as_declared(spec)
        self._transfer = transfer(system_at(spec, base), new)
        self._edits = CheckEdits(change, self._transfer, source_of(spec))
        to_checkers = checker_edits(change, self._transfer.old.system)
        self._warnings = [*self._edits.warnings, *to_checkers, *harness_edits(change)]
        self.needs_runs = bool(self._transfer.fields or to_checkers)
        """whether the base's checks may fail a run that the new ones pass"""

    def listed(self) -> Answer:
        """Return the answer without any runs."""
        edits = count(len(self._warnings), "edit") if self._warnings else "no edit"
        summary = (
            f"The change has {edits} that could weaken an invariant, a checker, a promise or a tolerance."
        )
        if self._edits.extended:
            summary += f" It adds to {', '.join(f'`{name}`' for name in self._edits.extended)}."
        answer = Answer(summary=summary, findings=list(self._warnings), skipped=bool(self._warnings))
        for why in self._transfer.misfits:
            self._add_misfit(answer, why)
        return answer

    def hunted(self, inquiry: Inquiry) -> Answer:
        """Retry the known failures and hunt, both under the base's checks."""
        answer = self.listed()
        spec = msgspec.structs.replace(inquiry.spec, checks_from=inquiry.base)
        inquiry = replace(inquiry, spec=spec, seed=inquiry.seed + SEED_OFFSET)
        try:
            hunter = correctness.hunt(inquiry)
        except (UsageError, HarnessError) as e:
            self._add_misfit(answer, str(e))
            return answer
        run = None if hunter.new_failure is None else hunter.new_failure.run.directory
        is_relaxed = run is not None and not _fails_own_checks(run)
        misfit = _misfit(run) if run and is_relaxed else ""
        entries = (entry for entry in hunter.runner.entries.values() if entry.number > FIRST_RERUN_NUMBER)
        broken = next((entry.why for entry in entries if entry.failed or entry.refused), "")
        if misfit or (broken and not run):
            hunter.runner.finish()
            self._add_misfit(answer, misfit or broken)
            return answer
        # A failure that a line may accept must not become a known failure of later hunts.
        found = correctness.answer(inquiry, hunter, remembers=False)
        if is_relaxed:
            found.findings[0].text += " Only the base's checks report it."
        # Declarations also choose a run's faults and time limits, which the change may have withdrawn.
        if is_relaxed or (run and self._transfer.fields.keys() - {*INVARIANTS, "monitors"}):
            found.findings[0].key = RELAXED
        found.summary = f"{answer.summary} The new code was run under the base's checks. {found.summary}"
        found.brief = "The change edits checks, and has no new failure under those of the base."
        found.findings += answer.findings
        found.limitations = [*found.lacking(Effect.INCONCLUSIVE), *answer.limitations]
        return found

    def _add_misfit(self, answer: Answer, why: str) -> None:
        """Say that a check of the base could not run, which leaves the answer open unless a line accepts it."""
        text = f"A check of the base does not fit the new code: {why}."
        finding = Finding(text=text, level="warning", key=RELAXED)
        acceptance.accept(self._accepting, self._name, finding)
        answer.findings.append(finding)
        if not finding.accepted:
            line = acceptance.suggestion(self._name, finding)
            remedy = f"If the new checks are as strict, add `{line}` to {acceptance.FILE}"
            answer.limitations.append(Limitation(Kind.NO_VERDICT, text.removesuffix("."), remedy))


def without_protocols(change: Change) -> Answer | None:
    """List the edits to checkers in a change that affects no protocol; None if it has none."""
    findings = checker_edits(change)
    summary = "The change edits checkers, but no protocol, so nothing was run."
    return Answer(summary=summary, findings=findings, skipped=True) if findings else None


def _misfit(run: Path) -> str:
    """Describe an invariant that could not read the state in a run; "" if all could."""
    anomalies = (anomaly for result in run_reader.read(run).results for anomaly in result.anomalies)
    return next((one.explanation for one in anomalies if str(one.data.get("raised")) in MISFITS), "")


def _fails_own_checks(run: Path) -> bool:
    return bool(signatures_of(msgspec.structs.replace(load_spec(run)[0], checks_from=None)))
