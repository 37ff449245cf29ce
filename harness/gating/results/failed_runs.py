"""Makes a finding of a failed run, in the words of the run's own summary."""

from __future__ import annotations

import re
from contextlib import suppress
from pathlib import Path

import msgspec

from checkers.errors import is_timeout
from harness.diagnosis import declared, prose
from harness.diagnosis.case import Case, of_run
from harness.diagnosis.findings import Findings, findings, of_smallest
from harness.diagnosis.headline import Headline, headline
from harness.diagnosis.identity import checksum, identities
from harness.errors import UsageError
from harness.gating.answers import Finding
from harness.storage import run_reader
from harness.storage.redaction import Redactor

SYMPTOM_MAX = 220
QUOTING_MAX = 600
"""the limit for a real system's symptom, which may quote a node's error"""
SUBJECT = "{subject}"
"""stands for a few words about the failure in the text of a finding, such as ``stale read``"""


def described(signature: str) -> str:
    """Return words for ``checker:anomaly``, if no run can be read."""
    return (
        declared.of_signature(signature).meaning
        or signature.replace(":", " ").replace("-", " ")
        or "a run failed"
    )


def finding_of_run(run: Path, signature: str, text: str, why: str = "") -> Finding:
    """Describe the failure of a stored run that includes ``signature``. ``why`` is for a run without one."""
    finding = Finding(text=text, anomalies=[signature] if signature else [], run=str(run))
    diagnosis = _diagnosis(run, signature)
    if diagnosis is None:
        finding.text = text.replace(SUBJECT, described(signature))
        finding.symptom = prose.sentence(
            prose.cut(Redactor([run]).text(why or described(signature)), QUOTING_MAX)
        )
        return finding
    case, found, told = diagnosis
    safe = Redactor([run], public=case.nodes).text if case.is_real else str
    rows = {"Effect": told.effect, "Log": told.logged or told.error, "Guarantee": told.promise}
    finding.text = text.replace(SUBJECT, safe(told.subject))
    finding.symptom = _shortened(safe(told.title), QUOTING_MAX if case.is_real else SYMPTOM_MAX)
    finding.events = [safe(f"{told.when(one)}: {one.text}".removeprefix(": ")) for one in told.events]
    finding.details = [safe(f"{label}: {row}") for label, row in rows.items() if row]
    finding.details += [] if finding.symptom == safe(told.title) else [safe(told.title)]
    finding.cause = _cause(case, found)
    return finding


def _shortened(title: str, limit: int) -> str:
    if len(title) > limit:  # long data is in parentheses at the end
        title = re.sub(r" \([^)]*\)?\.$", ".", title)
    return prose.cut(title, limit)


def _cause(case: Case, found: Findings) -> str:
    """Return a word for the node's error; or else for this failure of this run."""
    worst = found.incidents[0]
    if found.exit is not None and worst.is_of_service and found.exit.error:
        return checksum(found.exit.error)
    if worst.is_outage and worst.facts.error and not is_timeout(worst.facts.error) and found.exit is None:
        return checksum(worst.facts.error)
    return f"{case.directory}:{worst.checker}:{worst.type}"


def _diagnosis(run: Path, signature: str) -> tuple[Case, Findings, Headline] | None:
    with suppress(UsageError, OSError, msgspec.MsgspecError):
        case = of_run(run_reader.read(run))
        own = _second_failure(case, signature)
        case, found = (None if own else of_smallest(case)) or (own or case, findings(own or case, []))
        if told := headline(case, found):
            return case, found, told
    return None


def _second_failure(case: Case, signature: str) -> Case | None:
    """If ``signature`` belongs to another failure than the run's worst, return the case with only that one."""
    second = next((one for one in identities(case.results)[1:] if signature in one.signs), None)
    if second is None:
        return None
    results = [
        msgspec.structs.replace(
            one, anomalies=[a for a in one.anomalies if f"{one.checker}:{a.type}" in second.signs]
        )
        for one in case.results
    ]
    return msgspec.structs.replace(case, results=results)
