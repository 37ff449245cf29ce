"""Turns a failed run into a finding, with the same wording as the run's own summary."""

from __future__ import annotations

import re
from contextlib import suppress
from pathlib import Path

import msgspec

from harness.diagnosis import declared, prose
from harness.diagnosis.case import Case, of_run
from harness.diagnosis.findings import Findings, findings, of_secondary_failure, of_smallest
from harness.diagnosis.headline import Headline, headline
from harness.errors import UsageError
from harness.gating.answers import Finding
from harness.storage import run_reader
from harness.storage.redaction import Redactor

SYMPTOM_MAX = 220
"""The symptom of a simulated failure is cut to this many characters."""
QUOTING_SYMPTOM_MAX = 600
"""A symptom that may quote an error, such as that of a real node, is cut to this many characters."""
SUBJECT = "{subject}"
"""In the text of a finding, this placeholder is replaced by a few words for the failure, such as "stale read"."""
FINAL_PARENTHESES = re.compile(r" \([^)]*\)?\.$")
"""This matches the parentheses at the end of a sentence, where a headline has its long data."""


def describe_anomaly(signature: str) -> str:
    """Return a few words for a ``checker:anomaly`` signature, without reading a run."""
    meaning = declared.of_signature(signature).meaning
    if meaning:
        return meaning
    if not signature:
        return "a run failed"
    return signature.replace(":", " ").replace("-", " ")


def finding_of_run(run: Path, signature: str, text: str, why: str = "") -> Finding:
    """Return a finding for the failure in a stored run that has the anomaly ``signature``.

    ``text`` becomes the finding's text, and may contain ``SUBJECT``. If the run cannot be diagnosed, ``why``
    becomes the symptom.
    """
    anomalies = [signature] if signature else []
    finding = Finding(text=text, anomalies=anomalies, run=str(run))
    diagnosis = _diagnose(run, signature)
    if diagnosis is None:
        description = describe_anomaly(signature)
        symptom = Redactor([run]).text(why or description)
        finding.text = text.replace(SUBJECT, description)
        finding.symptom = prose.sentence(prose.cut(symptom, QUOTING_SYMPTOM_MAX))
        return finding

    case, summary = diagnosis
    # Only the output of a real system can contain secrets.
    redact = Redactor([run], public=case.nodes).text if case.is_real else str
    title = redact(summary.title)
    finding.text = text.replace(SUBJECT, redact(summary.subject))
    finding.symptom = _shorten_title(title, QUOTING_SYMPTOM_MAX if case.is_real else SYMPTOM_MAX)
    finding.events = [redact(line) for line in _event_lines(summary)]
    finding.details = [redact(line) for line in _detail_lines(summary)]
    if finding.symptom != title:
        finding.details.append(title)
    return finding


def _event_lines(summary: Headline) -> list[str]:
    """Return a line for each event of a run's summary. It begins with the event's time, if that is known."""
    lines = []
    for event in summary.events:
        when = summary.when(event)
        lines.append(f"{when}: {event.text}" if when else event.text)
    return lines


def _detail_lines(summary: Headline) -> list[str]:
    details = {
        "Effect": summary.effect,
        "Log": summary.logged or summary.error,
        "Guarantee": summary.promise,
    }
    return [f"{label}: {text}" for label, text in details.items() if text]


def _shorten_title(title: str, length_max: int) -> str:
    """Shorten a title that is too long: first drop its final parentheses, then cut it."""
    if len(title) > length_max:
        title = FINAL_PARENTHESES.sub(".", title)
    return prose.cut(title, length_max)


def _diagnose(run: Path, signature: str) -> tuple[Case, Headline] | None:
    """Analyze and summarize a stored run. Return None if it cannot be read, or shows no failure."""
    with suppress(UsageError, OSError, msgspec.MsgspecError):
        case, analysis = _analyze(of_run(run_reader.read(run)), signature)
        summary = headline(case, analysis)
        if summary:
            return case, summary
    return None


def _analyze(case: Case, signature: str) -> tuple[Case, Findings]:
    """Return the case that best shows the anomaly ``signature``, with its analysis.

    A run is minimized for its worst failure, so the minimized run is used only for that failure.
    """
    secondary = of_secondary_failure(case, signature)
    if secondary is not None:
        return secondary, findings(secondary, [])
    minimized = of_smallest(case)
    if minimized is not None:
        return minimized
    return case, findings(case, [])
