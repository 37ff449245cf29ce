"""The page of a comparison of two campaigns."""

from __future__ import annotations

import math
from pathlib import Path
from typing import Any

from harness.comparing import sentences
from harness.comparing.comparison import Answer, Comparison
from harness.report import assets

AXIS_LIMITS = (1.5, 2, 4, 10)
"""Axis limits for charts of ratios; 2 means 0.5x to 2x. The smallest that fits all confidence intervals is used."""

TAGS = {"worse": "invalid", "better": "valid", "unsure": "unknown", "same": ""}


def comparison_report(found: Comparison, path: Path) -> Path:
    """Write the page of a comparison to ``path``."""
    return assets.write(path, comparison_page(found))


def comparison_page(found: Comparison, links: tuple[str, str] | None = None) -> str:
    """Return the HTML that compares two campaigns. ``links`` optionally gives the URLs of their own reports."""
    ends = [abs(math.log1p(end)) for a in found.answers for end in (a.low, a.high) if end is not None]
    edge = next((edge for edge in AXIS_LIMITS if math.log(edge) > max(ends, default=0.0)), AXIS_LIMITS[-1])
    return assets.render(
        "comparison.html.j2",
        (),
        title=f"{found.second} compared with {found.first}",
        found=found,
        links=links,
        headline=sentences.headline(found),
        compared=sentences.compared(found),
        edge=edge,
        rows=[_row(answer, edge) for answer in found.answers],
    )


def _row(answer: Answer, edge: float) -> dict[str, Any]:
    left, right = (_axis_percent(sign * math.log1p(answer.tolerance), edge) for sign in (-1, 1))
    return {
        "calm": (left, round(right - left, 2)),
        "words": answer.words,
        "first": sentences.figure(answer, 0),
        "second": sentences.figure(answer, 1),
        "change": sentences.change(answer),
        "bar": _bar(answer, edge),
        "tag": TAGS[answer.outcome],
        "outcome": answer.outcome,
        "rest": sentences.outcome(answer),
    }


def _bar(answer: Answer, edge: float) -> tuple[float, float, float] | None:
    """Return an interval's (left, width, estimate) in percent of an axis from 1/``edge`` to ``edge``, or None."""
    if answer.change is None:
        return None
    low = 0.0 if answer.low is None else _axis_percent(math.log1p(answer.low), edge)
    high = 100.0 if answer.high is None else _axis_percent(math.log1p(answer.high), edge)
    return low, round(max(high - low, 0.5), 2), _axis_percent(math.log1p(answer.change), edge)


def _axis_percent(log_ratio: float, edge: float) -> float:
    return round(50 + 50 * max(-1.0, min(1.0, log_ratio / math.log(edge))), 2)
