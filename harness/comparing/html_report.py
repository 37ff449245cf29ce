"""The page of a comparison of two campaigns."""

from __future__ import annotations

import math
import os
from pathlib import Path
from typing import Any
from urllib.parse import quote

from harness.campaigns.output.failure_cards import Card, evidence, url
from harness.comparing import sentences
from harness.comparing.comparison import Answer, Comparison
from harness.report import assets
from harness.report.commands import origin, run_command
from splitbrain_io.english import count

AXIS_LIMITS = (1.5, 2, 4, 10)
"""Axis limits for charts of ratios; 2 means 0.5x to 2x. The smallest that fits all confidence intervals is used."""

TAGS = {"worse": "invalid", "better": "valid", "unsure": "unknown", "same": "missed"}


def comparison_report(found: Comparison, path: Path) -> Path:
    """Write the page of a comparison to ``path``."""
    first, second = (url(Path(folder, "report.html"), path.parent) for folder in found.folders)
    files = quote(os.fsencode(os.path.relpath(found.folders[1], path.parent)))
    return assets.write(path, comparison_page(found, (first, second), files, path.parent))


def comparison_page(
    found: Comparison, links: tuple[str, str], files: str = "", directory: Path | None = None
) -> str:
    """Return the HTML that compares two campaigns, whose pages have the URLs ``links``.

    ``files`` is the URL of the second one's directory. A page that is not written to a ``directory`` is served.
    """
    ends = [abs(math.log1p(end)) for a in found.answers for end in (a.low, a.high) if end is not None]
    edge = next((edge for edge in AXIS_LIMITS if math.log(edge) > max(ends, default=0.0)), AXIS_LIMITS[-1])
    new = sentences.new_anomalies(found)
    return assets.render(
        "comparison.html.j2",
        ("commands.js",),
        title=f"{found.second} compared with {found.first}",
        found=found,
        links=links,
        origin=origin(directory) if directory else "",
        headline=sentences.news(found) if new else sentences.headline(found),
        cards=[_card(answer, found, files, directory or Path()) for answer in new],
        compared=sentences.compared(found),
        edge=edge,
        rows=[_row(answer, edge) for answer in found.answers],
    )


def _card(answer: Answer, found: Comparison, files: str, pages: Path) -> Card:
    """Describe an anomaly that only the second campaign has."""
    campaign = Path(found.folders[1])
    run = campaign / answer.run
    link = url(run / "report.html", campaign)
    return Card(
        id="",
        title=answer.title,
        state="new",
        tone="invalid",
        count=f"{sentences.figure(answer, 1)} runs",
        headline=evidence(run).headline,
        note=f"None of the {count(answer.runs[0], 'run')} of {found.first} has it.",
        further_links=[("A run that has it", f"{files}/{link}")] if files and link else [],
        commands=[run_command("Replay", "replay", run, pages)],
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
        "tag": "invalid" if answer.new else TAGS[answer.outcome],
        "outcome": sentences.label(answer),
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
