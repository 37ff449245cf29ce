"""Render the pages of ``splitbrain serve``: the index of stored campaigns and runs, and directory listings."""

from __future__ import annotations

import os
import shlex
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode

import msgspec

from harness.campaigns.output.html_report import bars
from harness.diagnosis import declared, prose
from harness.executing.entries.verdict_counts import LABELS
from harness.report import assets
from harness.serving.catalogue import Campaign, View
from harness.serving.files import PAGE, is_ours
from harness.serving.rows import Row, day, of_folder
from harness.serving.search import Found, Query
from harness.storage.shrunk import FOLDER as SHRUNK
from harness.storage.store import RUN_FILE

ROWS = 50
"""runs on a page"""
CAMPAIGNS = 8
"""this many campaigns are listed until the reader asks for all of them"""
COMPARABLE = 200

STATES = {"passed": "valid", "failed": "invalid"}
"""the classes of a campaign's states; all others look like the verdict unknown"""
TIMES = (("", "any time"), ("1", "last day"), ("7", "last 7 days"), ("30", "last 30 days"))


def listing(root: Path, view: View, query: Query, found: Found, first: int, *, part: bool) -> str:
    """Render the campaigns and runs from result number ``first``; with ``part``, only the results' HTML fragment."""
    parameters = {name: value for name, value in msgspec.to_builtins(query).items() if value}
    shown = found.runs[first : first + ROWS]
    campaigns = [] if first or set(parameters) - {"campaign", "every"} else _campaigns(view, query.campaign)
    listed = campaigns if parameters else campaigns[:CAMPAIGNS]
    hidden = len(campaigns) - len(listed)
    values = {
        "unread": view.unread,
        "campaigns": [_campaign(root, view, one, alone=len(campaigns) == 1) for one in listed],
        "more_campaigns": prose.count(hidden, "more campaign") if hidden else "",
        "matches": _matches(view, found, first),
        "rows": [_row(root, row) for row in shown],
        "newer": f"./?{urlencode({**parameters, 'from': max(0, first - ROWS)})}" if first else "",
        "older": f"./?{urlencode({**parameters, 'from': first + ROWS})}"
        if len(found.runs) > first + ROWS
        else "",
    }
    if part:
        return assets.render("store_results.html.j2", (), **values)
    return assets.render(
        "store.html.j2",
        ("store.js",),
        title="Store",
        root=str(root.resolve()),
        query=query,
        choices=_choices(view, query),
        comparable=[campaign.folder for campaign in view.campaigns[:COMPARABLE]],
        **values,
    )


def _matches(view: View, result: Found, first: int) -> str:
    found, total = len(result.runs), len(view.runs)
    if not total:
        return "" if view.unread else "No runs yet."
    first_day, last_day = result.span
    days = f" from {first_day}" + (f" to {last_day}" if last_day != first_day else "") if first_day else ""
    if not found:
        return f"No match among {prose.count(total, 'run')}{days and f'; searched the runs{days}'}."
    shown = f", starting at number {first + 1:,}" if first else ""
    closest = "" if result.all_words else "No run matches all of these words; showing the closest matches. "
    return f"{closest}{found:,} of {prose.count(total, 'run')}{days and f',{days}'}{shown}, newest first."


def _choices(view: View, query: Query) -> list[tuple[str, str, list[tuple[str, str]], str]]:
    """Return the drop-down fields of the search form as (name, label, [(value, text)], selected value)."""
    systems = sorted({row.system for row in view.runs} | {query.system} - {""})
    faults = sorted(
        {name.partition(":")[0] for row in view.runs for name in row.nemesis} | {query.fault} - {""}
    )
    verdicts = [
        ("", "any"),
        *((verdict, verdict) for verdict in ("invalid", "unknown", "valid", "unfinished")),
    ]
    return [
        ("verdict", "Verdict", verdicts, query.verdict),
        ("system", "System", [("", "any"), *((name, name) for name in systems)], query.system),
        ("fault", "Fault", [("", "any"), *((name, name) for name in faults)], query.fault),
        ("days", "Time", list(TIMES), str(query.days or "")),
    ]


def _campaigns(view: View, chosen: str) -> list[Campaign]:
    """Return each campaign's newest execution, or all of the campaign named ``chosen``, or the one in that folder."""
    if chosen:
        return [campaign for campaign in view.campaigns if chosen in (campaign.name, campaign.folder)]
    newest: dict[str, Campaign] = {}
    for campaign in view.campaigns:
        newest.setdefault(campaign.name, campaign)
    return list(newest.values())


def _campaign(root: Path, view: View, campaign: Campaign, *, alone: bool) -> dict[str, Any]:
    executions = [other for other in view.campaigns if other.name == campaign.name]
    older = executions[executions.index(campaign) + 1 :]
    trend = [one.counts for one in reversed([campaign, *older])]
    families = sorted({name.partition(":")[0] for row in campaign.runs for name in row.nemesis})
    return {
        "state": campaign.state,
        "tag": STATES.get(campaign.state, "unknown"),
        "reason": campaign.reason,
        "weak": campaign.weak,
        "name": campaign.folder if alone else campaign.name,
        "link": quote(campaign.folder),
        "systems": prose.listing(sorted({row.system for row in campaign.runs}), 3),
        "faults": prose.listing(families, 5) or "none",
        "runs": f"{len(campaign.runs):,}",
        "invalid": f"{trend[-1].invalid:,}",
        "unknown": f"{trend[-1].unknown:,}",
        "seeds": campaign.seeds,
        "when": day(campaign.when),
        "bars": bars(trend[-20:]),
        "report": (root / campaign.folder / PAGE).is_file(),
        "before": quote(older[0].folder) if older else "",
        "under_way": prose.listing(campaign.under_way),
        "lines": campaign.lines if alone else [],
    }


def _row(root: Path, row: Row) -> dict[str, Any]:
    is_expected_failure = row.expected and row.verdict == "invalid"
    return {
        "verdict": LABELS["expected"] if is_expected_failure else row.verdict or "unfinished",
        "tag": "expected" if is_expected_failure else row.verdict or "unknown",
        "link": _quoted(row.folder),
        "report": (root / row.folder / PAGE).is_file(),
        "is_stored": (root / row.folder).is_dir(),
        "meaning": row.meaning or declared.of_signature(row.sign).meaning or row.sign,
        "why": row.why,
        "system": row.system,
        "workload": row.workload,
        "nemesis": ", ".join(row.nemesis) or "none",
        "env": row.env,
        "seed": row.seed,
        "when": day(row.when),
    }


def folder(root: Path, path: Path) -> str:
    """Render the file listing of a folder in the store. For a run's folder, include the verdict."""
    name = path.relative_to(root.resolve())
    is_run = is_ours(root, path) and (path / RUN_FILE).is_file()
    row = of_folder(path, str(name), "") if is_run else None
    shown = {} if row is None else _row(root, row)
    facts = [(head, shown[key]) for head, key in _FACTS if row is not None]
    top = "../" * (len(name.parts) + 1)
    smallest = f"{SHRUNK}/{PAGE}"
    return assets.render(
        "store_directory.html.j2",
        (),
        name=_readable(str(name)),
        above=[
            (_readable(part), f"{top}store/{_quoted('/'.join(name.parts[: n + 1]))}/")
            for n, part in enumerate(name.parts)
        ],
        row=shown,
        facts=facts,
        replay=shlex.join(["splitbrain", "replay", _readable(str(path))]),
        report=(path / PAGE).is_file(),
        smallest=smallest if (path / smallest).is_file() else "",
        top=top,
        zip=f"{top}zip/{_quoted(str(name))}.zip",
        files=_files(path),
    )


_FACTS = (
    ("System", "system"),
    ("Workload", "workload"),
    ("Faults", "nemesis"),
    ("Where", "env"),
    ("Seed", "seed"),
)


def _files(path: Path) -> Sequence[tuple[str, str, str]]:
    """Return (link, name, size) for each directory entry, subdirectories first, skipping symbolic links."""
    rows = []
    with os.scandir(path) as entries:
        # A run in progress may delete a file while the folder is being listed.
        for entry in sorted(entries, key=lambda one: (not one.is_dir(follow_symlinks=False), one.name)):
            text = _readable(entry.name)
            if entry.is_dir(follow_symlinks=False):
                rows.append((f"{_quoted(entry.name)}/", f"{text}/", ""))
            elif entry.is_file(follow_symlinks=False):
                with suppress(FileNotFoundError):
                    rows.append((f"./{_quoted(entry.name)}", text, f"{entry.stat().st_size:,}"))
    return rows


def _quoted(name: str) -> str:
    return quote(os.fsencode(name))


def _readable(name: str) -> str:
    return os.fsencode(name).decode("utf-8", "replace")
