"""The table of all checkers in docs/checkers.md: what each one asks, and the anomalies that it can find.

The table is made from the checkers' classes and docstrings; tests/checkers/test_guide.py compares the page with it.
"""

from __future__ import annotations

from collections.abc import Sequence

from checkers import registry
from checkers.txn.isolation import VARIANTS

BEGIN = "<!-- the table of checkers: splitbrain list checkers --markdown --into docs/checkers.md -->"
END = "<!-- the end of the table -->"


def markdown() -> str:
    """Render the Markdown table of checkers, with one row per built-in checker."""
    lines = ["| Checker | Question | Online | Anomalies |", "|---|---|---|---|"]
    for name in sorted(registry.BUILT_IN):
        checker = registry.create(name)
        ways = "yes" if registry.is_online(name) else ""
        lines.append(f"| `{name}` | {purpose(name)} | {ways} | {_kinds(checker.anomalies)} |")
    return "\n".join(lines)


def _kinds(anomalies: Sequence[str]) -> str:
    """Format anomaly names as a table cell. Variants of cycle anomalies, such as ``G0-realtime``, are not listed
    individually; their suffixes are named once at the end.
    """
    ends = [end for end in VARIANTS[1:] if any(name + end in anomalies for name in anomalies)]
    variants = {name + end for name in anomalies for end in ends}
    text = ", ".join(name for name in anomalies if name not in variants) or "none"
    return f"{text}; cycles may have the suffix {' or '.join(f'`{end}`' for end in ends)}" if ends else text


def purpose(name: str) -> str:
    """Return a checker's one-line summary."""
    return _cell(registry.describe(name).summary)


def _cell(text: str) -> str:
    return text.replace("``", "`").replace("|", "\\|")


def rewrite(page: str) -> str:
    """Replace the table between the comments BEGIN and END of a page; raise ValueError if one is missing."""
    before, begin, rest = page.partition(BEGIN)
    _, end, after = rest.partition(END)
    if not begin or not end:
        raise ValueError(f"the page is missing the markers {BEGIN!r} and {END!r}")
    return f"{before}{BEGIN}\n{markdown()}\n{END}{after}"
