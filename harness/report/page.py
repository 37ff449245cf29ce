"""Render the HTML report of one run or history."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec

from checkers.result import Result
from harness.diagnosis import words
from harness.report import anomalies, assets, columns, folder, usage, verdict
from harness.report import roles as roles_
from harness.report import scene as scenes
from harness.report.case import Case
from harness.report.faults import Fault
from harness.report.findings import Findings, findings
from harness.report.headline import headline, missed_target_warnings
from harness.report.lies import lies
from harness.report.scene import Scene
from harness.report.silence import SILENCES, around
from nemeses.family import HONESTY

MS = 1_000_000

# Bytes of encoded history per report. This leaves room for HTML, CSS and scripts within the file size limit.
_DATA_BUDGET = 3_600_000
_SCRIPTS = ("decode.js", "view.js", "timeline.js", "charts.js", "table.js", "main.js")


def first_lines(case: Case) -> list[str]:
    """Return the report's summary as lines for a terminal, including any warnings about the run."""
    case, found = _smallest(case) or (case, findings(case, []))
    summary = headline(case, found)
    warnings = missed_target_warnings(found.faults) if case.roles.leader is not None else []
    untested = [
        f"warning: {result.why}" for result in case.results if result.checker == "takeover" and result.why
    ]
    lines = [] if summary is None else summary.lines()
    if case.verdict == "valid" and case.is_run:
        lines = [verdict.judged(case, found.faults)]
    return [*untested, *lines, *warnings]


def _smallest(case: Case) -> tuple[Case, Findings] | None:
    """Return the minimized version of a failed run together with its analysis, or None if there is none."""
    if case.smallest is None:
        return None
    found = findings(case.smallest.case, [])
    return (case.smallest.case, found) if found.views else None


def draw(case: Case) -> str:
    """Return the report as HTML."""
    notes = list(case.notes)
    found = findings(case, notes)
    faults, roles, views, looks = found.faults, found.roles, found.views, found.labels
    smallest = _smallest(case)
    summarized = smallest or (case, found)
    op_indexes, _ = anomalies.witnesses(case.results)
    spreading = _spreading(case.results)
    extra = {
        "begin": case.begin,
        "end": roles.end,
        "has": {"times": case.is_timed, "nodes": bool(case.nodes), "keys": case.has_keys},
        "faults": [
            [f.number, f.family, f.start, f.stop, f.what, f.bite] for f in faults if f.start is not None
        ],
        "epoch": case.roles.epoch,
        "looks": looks,
        "roles": [[node, spans] for node, spans in roles.lanes.items()],
        "spreading": spreading,
        "anomalies": [
            {"ops": view.ops, "from": view.start, "to": view.stop, "marks": view.marks} for view in views
        ],
    }
    packed, omissions = columns.fit(case.operations, case.rows, extra, _DATA_BUDGET, op_indexes)
    notes += omissions
    kinds = [(alike, anomalies.count_similar(case, alike, views)) for alike in anomalies.kinds(views)]
    named = sum(len(result.anomalies) for result in anomalies.blamed(case))
    if named > len(views):
        rest = ", all are in results.json" if case.is_run else ""
        notes.append(f"{named:,} anomalies were found; the first {len(views)} are shown here{rest}.")
    return assets.render(
        "case.html.j2",
        _SCRIPTS,
        case=case,
        headline=headline(*summarized),
        smallest=case.smallest if smallest else None,
        original=headline(case, found) if smallest else None,
        sentence=verdict.sentence(case, faults),
        notes=notes,
        views=views,
        kinds=kinds,
        total=sum(1 + others for _, others in kinds),
        lies=lies(case.results),
        liars={node for fault in faults if HONESTY in fault.takes for node in fault.targets},
        faults=[_fault_row(fault) for fault in faults],
        hidden=any(fault.bite == "hidden" for fault in faults),
        results=[_result_row(result) for result in case.results],
        broken="What was broken" if case.verdict == "invalid" else "What is in doubt",
        has_spreading=bool(spreading),
        scene=_scene(*summarized),
        has_roles=bool(roles.lanes),
        elections=len(roles.leaders),
        usage=[]
        if case.trace is None
        else usage.rows(folder.trace(case.trace, usage.KINDS, frozenset(), [])),
        looks=[(look, label) for look, label in zip(roles_.LOOKS[:5], looks, strict=False) if label],
        data=packed,
    )


def _scene(case: Case, found: Findings) -> Scene | None:
    """Lay out the node diagram for the worst anomaly. Return None unless the run failed and has a trace."""
    if case.verdict != "invalid" or not found.views or case.trace is None:
        return None
    view = found.views[0]
    if view.type in SILENCES and view.type != "dead-key":
        view = msgspec.structs.replace(view, ops=around(case.operations, view.damaged))
    proving = case.operations.by_index(found.suspicion.decisive.union(view.ops))
    events = folder.trace(case.trace, scenes.KINDS, frozenset(), [])
    return scenes.scene(view, proving, events, found, case.roles.epoch)


def _spreading(results: Sequence[Result]) -> list[list[int]]:
    """Return the points of the convergence chart in ns: [time of update, delay to half the members, delay to all]."""
    curve: list[dict[str, Any]] = next(
        (r.coverage.get("curve", []) for r in results if r.checker == "spreading"), []
    )
    return [[p["at_ns"], int(p["half_ms"] * MS), int(p["all_ms"] * MS)] for p in curve]


def _fault_row(fault: Fault) -> dict[str, Any]:
    return {
        "number": fault.number,
        "family": fault.family,
        "what": fault.what,
        "targets": ", ".join(fault.targets),
        "when": "never began" if fault.start is None else words.span(fault.start, fault.stop),
        "start": fault.start,
        "stop": fault.stop,
        "bite": fault.bite,
        "seen": fault.seen,
        "after": fault.after,
        "detail": words.shorten(words.compact(fault.detail), 400) if fault.detail else "",
    }


def _result_row(result: Result) -> dict[str, Any]:
    cost = result.cost
    return {
        "verdict": result.verdict,
        "checker": result.checker,
        "promise": verdict.promise(result),
        "why": result.why,
        "anomalies": len(result.anomalies),
        "coverage": [words.measure(str(name), v) for name, v in result.coverage.items()],
        "proved": result.proved_prefix,
        "elapsed": "" if cost is None else f"{cost.elapsed_s:.2f} s",
        "peak": "" if cost is None or not cost.peak_mb else f"{cost.peak_mb:,.0f} MB",
    }
