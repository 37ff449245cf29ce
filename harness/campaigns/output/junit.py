"""A campaign's results as JUnit XML. Case names are unique and stable across executions, so CI can track them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from xml.etree.ElementTree import Element

from harness.campaigns.criteria.pass_criteria import Judgement
from harness.errors import OK
from harness.executing.entries.journal_entry import Entry
from splitbrain_io.junit import Outcome, case, document, suite


def junit(name: str, entries: Sequence[Entry], judgement: Judgement) -> str:
    """Return JUnit XML with one test case per run and one per pass criterion of the campaign."""
    cases = [*_run_cases(name, entries), *_criterion_cases(name, judgement)]
    caveats = "\n".join(limitation.line for limitation in judgement.limitations)
    return document(suite(name, cases, caveats))


def _run_cases(campaign: str, entries: Sequence[Entry]) -> list[Element]:
    names = []
    for entry in entries:
        class_name = f"{campaign}.{entry.group}" if entry.group else campaign
        names.append((class_name, f"{entry.label} seed {entry.seed}"))
    return [
        case(class_name, test_name, entry.elapsed_s, _run_problem(entry))
        for entry, (class_name, test_name) in zip(entries, _number_duplicates(names), strict=True)
    ]


def _run_problem(entry: Entry) -> Outcome | None:
    """Return why a run's test case does not pass, or None if it does."""
    reason = entry.why or entry.verdict
    text = f"{reason}\nanomalies: {', '.join(entry.anomalies)}\n{entry.replay}\n"
    if entry.has_error:
        return Outcome("error", reason, "harness" if entry.failed else "start", text)
    # A run that is meant to fail always passes here. A criterion says whether the failure was caught.
    if entry.expect == "invalid" or entry.verdict == "valid" or entry.is_accepted:
        return None
    return Outcome("failure", reason, entry.verdict, text)


def _criterion_cases(campaign: str, judgement: Judgement) -> list[Element]:
    names = _number_duplicates((f"{campaign}.gate", criterion) for criterion in judgement.names)
    cases = []
    for line, code, (class_name, test_name) in zip(judgement.lines, judgement.codes, names, strict=True):
        problem = None if code == OK else Outcome("failure", line, "gate")
        cases.append(case(class_name, test_name, outcome=problem))
    return cases


def _number_duplicates(names: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
    """Make (class name, test name) pairs unique by appending a counter to duplicates."""
    occurrences: Counter[tuple[str, str]] = Counter()
    unique = []
    for class_name, test_name in names:
        occurrences[class_name, test_name] += 1
        count = occurrences[class_name, test_name]
        suffix = "" if count == 1 else f" ({count})"
        unique.append((class_name, test_name + suffix))
    return unique
