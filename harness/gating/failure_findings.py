"""Words what is known about each failure's origin, as the findings of an answer."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from harness.gating.answers import Answer, Finding
from harness.gating.attribution import Attribution, FailureCase
from harness.gating.results.failed_runs import SUBJECT, finding_of_run
from harness.gating.rounds import BASE, CHANGE, MIXED, ROUNDS_MIN
from harness.gating.versions.changed_files import IGNORED_FILE
from harness.limitations import Kind, Limitation
from harness.storage.redaction import Redactor
from splitbrain_io.english import count, listing

ARM_NAMES = {BASE: "on the base", CHANGE: "on the change", MIXED: "with both versions together"}
STATES = {"old": "on the base too", "undecided": "undecided", "starved": "dismissed"}
"""A failure that the change has not caused is labelled by its origin."""
NAMES_MAX = 3
"""A limitation names at most this many of the changed files that both versions use."""
REMEDY = (
    f"Merge that edit separately, give each version of a real system its own with --build, or list it in "
    f"{IGNORED_FILE} if it cannot affect the system"
)


def report_cases(attribution: Attribution, cases: Iterable[FailureCase], answer: Answer) -> None:
    """Add a finding for each case to an answer. Those that have recurred precede those that have not."""
    cases = [case for case in dict.fromkeys(cases) if attribution.is_reported(case)]
    cases.sort(key=lambda case: (not attribution.is_new(case), not attribution.has_recurred(case)))
    findings = [finding_of(attribution, case) for case in cases]
    answer.findings += findings
    if accepted := sum(bool(finding.accepted) for finding in findings):
        answer.brief += f" The runs had {count(accepted, 'accepted failure')}."
    if any(finding.is_undecided for finding in findings):
        answer.limitations.append(_not_separate(attribution))


def _not_separate(attribution: Attribution) -> Limitation:
    if shared := listing(attribution.backend.shared, NAMES_MAX):
        subject = f"both versions have a failure, but the base did not run with its own {shared}"
        return Limitation(Kind.NOT_SEPARATED, subject, REMEDY)
    return Limitation(Kind.NOT_SEPARATED, "both versions fail without faults", "fix that first, or accept it")


def finding_of(attribution: Attribution, case: FailureCase, text: str = "") -> Finding:
    """Return the finding for a case. If the change has caused the failure, a ``text`` replaces the usual one."""
    origin, failure, is_new = attribution.origin(case), case.failure, attribution.is_new(case)
    record = attribution.known.record_of(failure)
    is_unconfirmed = is_new and not attribution.has_recurred(case)
    text = (text if is_new else "") or _text(attribution, case)
    finding = finding_of_run(case.run.directory, failure.sign, text, case.run.why)
    finding.level = "failure" if is_new else "warning"
    finding.is_undecided = origin == "undecided"
    finding.failure = "" if origin in ("mixed", "starved") else failure.id
    if record and failure.is_accepted and not is_new:
        finding.accepted = record.because
    elif finding.failure and not failure.is_accepted:
        was_hardly_compared = not attribution.backend.is_exact and 0 < case.total.rounds < ROUNDS_MIN
        finding.may_be_old = is_unconfirmed or was_hardly_compared or not is_new
    finding.title = Redactor([case.run.directory]).text(failure.title)  # It may quote a node's error.
    finding.seen = _seen(attribution, case) + (", with repetitions" if case.total.rounds else "")
    finding.state = "accepted" if finding.accepted else _state(attribution, case)
    finding.needs, finding.faults = record.needs if record else None, [list(failure.faults)]
    finding.proof = _counts(attribution, case)
    if is_unconfirmed:
        finding.proof += " It has not recurred, so it may be older than the change."
    finding.details.append(finding.proof)
    return finding


def finding_of_upgrade(attribution: Attribution, case: FailureCase, upgrade: str, key: str) -> Finding:
    """Describe a failed ``upgrade``. Only an incompatibility gets the ``key``, by which a line can accept it."""
    if attribution.origin(case) == "mixed":
        return replace(
            finding_of(attribution, case, f"{upgrade} fails where each version alone passes."), key=key
        )
    return finding_of(attribution, case, f"{upgrade} fails, and so does the new version alone.")


def _text(attribution: Attribution, case: FailureCase) -> str:
    origin, name = attribution.origin(case), case.failure.id
    record = attribution.known.record_of(case.failure)
    is_fixed = record is not None and record.state == "fixed"
    if origin == "starved":
        return "That run lacked CPU time, and the failure has not recurred."
    if origin == "undecided":
        return f"Both versions have the failure {name}, but the base cannot show that it is old."
    if origin == "old":
        if case.failure.is_accepted:
            return f"This is the failure {name}."
        if is_fixed:
            return (
                f"The fixed failure {name} has returned, but on the base too, so it does not stop the change."
            )
        if not attribution.base_has(case.failure):
            return f"Earlier runs of the base had the failure {name}, so it does not stop the change."
        return f"The base has the failure {name} too, so it does not stop the change."
    if is_fixed:
        return f"Regression: the fixed failure {name} has returned: {SUBJECT}."
    if case.total.failed[BASE]:
        return f"The failure {name} is more frequent than on the base: {SUBJECT}."
    return f"New failure {name}: {SUBJECT}."


def _state(attribution: Attribution, case: FailureCase) -> str:
    record = attribution.known.record_of(case.failure)
    new = "regression" if record is not None and record.state == "fixed" else "new"
    return STATES.get(attribution.origin(case), "more frequent" if case.total.failed[BASE] else new)


def _seen(attribution: Attribution, case: FailureCase) -> str:
    failed = max(1, case.runs) + case.total.failed[case.failed_arm]
    return f"{failed:,} of {count(max(failed, attribution.runs + case.total.rounds), 'run')}"


def _counts(attribution: Attribution, case: FailureCase) -> str:
    """Return the sentence that says how often each version had a failure."""
    total = case.total
    if total.failed[BASE] or (MIXED in case.arms and total.rounds):
        counts = [f"{total.failed[arm]} of {total.rounds} {ARM_NAMES[arm]}" for arm in reversed(case.arms)]
        return f"Repetitions that failed: {listing(counts)}."
    seen = f"Seen in {_seen(attribution, case)}"
    if attribution.base_has(case.failure):
        return f"{seen}, and in another run of the base."
    if not total.rounds:
        return f"{seen}, and not repeated on the base."
    return f"{seen}, and in none of {total.rounds:,} on the base."
