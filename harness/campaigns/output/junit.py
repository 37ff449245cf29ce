"""A campaign's results as JUnit XML. Case names are unique and stable across executions, so CI can track them."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from xml.sax.saxutils import escape, quoteattr

from harness.campaigns.criteria.pass_criteria import Judgement
from harness.campaigns.results.journal_entry import Entry
from harness.errors import OK

MESSAGE_MAX = 500
"""The ``message`` of a run's failure is cut to this many characters. The element's body has the whole text."""
_UNPRINTABLE = re.compile(r"[\x00-\x08\x0b-\x1f\ufffe\uffff]")
"""This matches the control characters other than tab and newline, and the two non-characters that XML forbids."""


def junit(name: str, entries: Sequence[Entry], judgement: Judgement) -> str:
    """Return JUnit XML with one test case per run and one per pass criterion of the campaign."""
    cases = [*_run_cases(name, entries), *_criterion_cases(name, judgement)]
    failures = sum("<failure" in case for case in cases)
    errors = sum("<error" in case for case in cases)
    elapsed_s = sum(entry.elapsed_s for entry in entries)
    totals = f'tests="{len(cases)}" failures="{failures}" errors="{errors}" time="{elapsed_s:.3f}"'
    body = "\n".join(cases)
    caveats = "\n".join(limitation.line for limitation in judgement.limitations)
    if caveats:
        body += f"\n<system-out>{_content(caveats)}</system-out>"
    return (
        '<?xml version="1.0" encoding="UTF-8"?>\n'
        f"<testsuites {totals}>\n<testsuite name={quoteattr(name)} {totals}>\n"
        f"{body}\n</testsuite>\n</testsuites>\n"
    )


def _run_cases(campaign: str, entries: Sequence[Entry]) -> list[str]:
    names = []
    for entry in entries:
        class_name = f"{campaign}.{entry.group}" if entry.group else campaign
        names.append((class_name, f"{entry.label} seed {entry.seed}"))
    return [
        _test_case(class_name, test_name, f"{entry.elapsed_s:.3f}", _run_problem(entry))
        for entry, (class_name, test_name) in zip(entries, _number_duplicates(names), strict=True)
    ]


def _run_problem(entry: Entry) -> str:
    """Return the ``<error>`` or ``<failure>`` element for a run's test case, or "" if it passes."""
    reason = entry.why or entry.verdict
    message = _attribute(reason[:MESSAGE_MAX])
    body = _content(f"{entry.why}\nanomalies: {', '.join(entry.anomalies)}\n{entry.replay}\n")
    if entry.has_error:
        error_type = "harness" if entry.failed else "start"
        return f'<error type="{error_type}" message={message}>{body}</error>'
    # A run that is meant to fail always passes here. A criterion says whether the failure was caught.
    if entry.expect == "invalid" or entry.verdict == "valid":
        return ""
    return f'<failure type="{entry.verdict}" message={message}>{body}</failure>'


def _criterion_cases(campaign: str, judgement: Judgement) -> list[str]:
    names = _number_duplicates((f"{campaign}.gate", criterion) for criterion in judgement.names)
    cases = []
    for line, code, (class_name, test_name) in zip(judgement.lines, judgement.codes, names, strict=True):
        problem = "" if code == OK else f'<failure type="gate" message={_attribute(line)}/>'
        cases.append(_test_case(class_name, test_name, seconds="0", problem=problem))
    return cases


def _test_case(class_name: str, test_name: str, seconds: str, problem: str) -> str:
    attributes = f'classname={_attribute(class_name)} name={_attribute(test_name)} time="{seconds}"'
    if problem:
        return f"<testcase {attributes}>{problem}</testcase>"
    return f"<testcase {attributes}/>"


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


def _attribute(text: str) -> str:
    """Return ``text`` as the quoted value of an XML attribute."""
    return quoteattr(_UNPRINTABLE.sub("?", text))


def _content(text: str) -> str:
    """Return ``text`` as the content of an XML element."""
    return escape(_UNPRINTABLE.sub("?", text))
