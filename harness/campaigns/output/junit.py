"""A campaign's results as JUnit XML. Case names are unique and stable across executions, so CI can track them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from xml.sax.saxutils import escape, quoteattr

from harness.campaigns.criteria.pass_criteria import Judgement
from harness.campaigns.results.journal_entry import Entry
from harness.errors import OK


def _text(value: str) -> str:
    """Replace control characters that XML 1.0 cannot express."""
    return "".join(c if c in "\t\n" or c >= " " and c not in "\ufffe\uffff" else "?" for c in value)  # noqa: RUF021


def _unique(names: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
    """Make (class name, test name) pairs unique by appending a counter to duplicates."""
    seen: Counter[tuple[str, str]] = Counter()
    found = []
    for group, name in names:
        seen[group, name] += 1
        count = seen[group, name]
        found.append((group, name if count == 1 else f"{name} ({count})"))
    return found


def _outcome(entry: Entry) -> str:
    """Return the ``<error>`` or ``<failure>`` element for a run's test case, or "" if it passes."""
    message = quoteattr(_text(entry.why or entry.verdict)[:500])
    body = escape(_text(f"{entry.why}\nanomalies: {', '.join(entry.anomalies)}\n{entry.replay}\n"))
    if entry.failed or entry.refused:
        return f'<error type="{"harness" if entry.failed else "start"}" message={message}>{body}</error>'
    if entry.expect == "invalid" or entry.verdict == "valid":
        return ""
    return f'<failure type="{entry.verdict}" message={message}>{body}</failure>'


def junit(name: str, entries: Sequence[Entry], judgement: Judgement) -> str:
    """Return JUnit XML with one test case per run and one per pass criterion of the campaign."""
    cases: list[str] = []
    labels = _unique((f"{name}.{e.group}" if e.group else name, f"{e.label} seed {e.seed}") for e in entries)
    for entry, (group, label) in zip(entries, labels, strict=True):
        outcome = _outcome(entry)
        cases.append(
            f"<testcase classname={quoteattr(_text(group))} name={quoteattr(_text(label))} "
            f'time="{entry.elapsed_s:.3f}"' + (f">{outcome}</testcase>" if outcome else "/>")
        )
    demands = _unique((f"{name}.gate", demand) for demand in judgement.names)
    for line, code, (group, demand) in zip(judgement.lines, judgement.codes, demands, strict=True):
        head = f"<testcase classname={quoteattr(group)} name={quoteattr(_text(demand))}"
        failed = code != OK
        cases.append(
            f'{head} time="0"><failure type="gate" message={quoteattr(_text(line))}/></testcase>'
            if failed
            else f'{head} time="0"/>'
        )
    failures = sum("<failure" in case for case in cases)
    errors = sum("<error" in case for case in cases)
    elapsed = sum(entry.elapsed_s for entry in entries)
    head = f'tests="{len(cases)}" failures="{failures}" errors="{errors}" time="{elapsed:.3f}"'
    body = "\n".join(cases)
    if caveats := "\n".join(one.line for one in judgement.limitations):
        body += f"\n<system-out>{escape(_text(caveats))}</system-out>"
    return (
        '<?xml version="1.0" encoding="UTF-8"?>\n'
        f"<testsuites {head}>\n<testsuite name={quoteattr(name)} {head}>\n"
        f"{body}\n</testsuite>\n</testsuites>\n"
    )
