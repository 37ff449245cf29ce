"""Render the HTML report of one run or history."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from checkers import exemptions, scope
from checkers.result import MOSTLY_EXCUSED, NOT_CHECKED, Result
from harness.diagnosis import declared, prose, verdict_summary
from harness.diagnosis import roles as roles_
from harness.diagnosis.case import Case
from harness.diagnosis.findings import Findings, findings, of_smallest
from harness.diagnosis.headline import headline
from harness.diagnosis.incidents import blamed, witnesses
from harness.diagnosis.outages import SILENCES, around
from harness.report import anomalies, assets, compact_history, failure_diagram, sequence_diagram, usage
from harness.report.failure_diagram import Scene
from harness.report.lies import lies
from harness.report.log_excerpts import Excerpts, excerpts
from harness.report.tested import Tested
from harness.storage import run_reader
from harness.storage.redaction import Redactor
from nemeses.family import HONESTY

MS = 1_000_000

# Bytes of encoded history per report. This leaves room for HTML, CSS and scripts within the file size limit.
_DATA_BUDGET = 3_600_000
_SCRIPTS = ("decode.js", "viewport.js", "timeline.js", "charts.js", "operations_table.js", "controls.js")


class About(msgspec.Struct, kw_only=True):
    """What a page displays besides the case itself.

    ``rows`` maps each process to its row in the timeline. ``commands`` lists (description, shell command) pairs that
    reproduce the run. ``notes`` are warnings about missing or truncated files.
    """

    title: str
    place: str
    """the name of the run or history, and when it was made"""
    rows: Mapping[str, int]
    commands: list[tuple[str, str]]
    facts: list[tuple[str, str]]
    notes: list[str] = []
    smallest_page: str = ""
    """the URL of the report of the shrunk run"""
    smallest_command: str = ""
    """the command that replays the shrunk run"""
    tested: Tested | None = None
    redactor: Redactor | None = None
    """for the logs of a run"""


def draw(case: Case, about: About) -> str:
    """Return the report as HTML."""
    notes = list(about.notes)
    found = findings(case, notes)
    faults, roles, incidents, looks = found.faults, found.roles, found.incidents, found.labels
    smallest = of_smallest(case)
    summarized = smallest or (case, found)
    op_indexes, _ = witnesses(case.results)
    spreading, scene = _spreading(case.results), scene_of(*summarized)
    extra = {
        "begin": case.begin,
        "end": roles.end,
        "has": {"times": case.is_timed, "nodes": bool(case.nodes), "keys": case.has_keys},
        "faults": [
            [f.number, f.family, f.start, f.stop, f.what, f.outcome] for f in faults if f.start is not None
        ],
        "epoch": case.roles.epoch,
        "looks": looks,
        "roles": [[node, spans] for node, spans in roles.lanes.items()],
        "spreading": spreading,
        "anomalies": [
            {"ops": incident.ops, "from": incident.start, "to": incident.stop, "marks": incident.marks}
            for incident in incidents
        ],
    }
    packed, omissions = compact_history.fit(case.operations, about.rows, extra, _DATA_BUDGET, op_indexes)
    notes += omissions
    kinds = [
        (
            [anomalies.card(one, faults, case.history_file) for one in alike],
            anomalies.count_similar(alike, incidents),
        )
        for alike in anomalies.kinds(incidents)
    ]
    named = sum(len(result.anomalies) for result in blamed(case))
    if named > len(incidents):
        rest = ", and results.json lists all anomalies" if case.is_run else ""
        notes.append(f"{named:,} anomalies were found; the first {len(incidents)} are shown here{rest}.")
    return assets.render(
        "report.html.j2",
        _SCRIPTS,
        case=case,
        about=about,
        headline=headline(*summarized),
        smallest=case.smallest if smallest else None,
        original=headline(case, found) if smallest else None,
        sentence=verdict_summary.sentence(case, faults),
        notes=[
            *notes,
            *map(prose.sentence, exemptions.summary(case.results) if case.verdict == "valid" else ()),
        ],
        held=scope.held(case.results) if case.verdict == "valid" else {},
        tolerated=[
            (result.checker, one, scope.declaration(one, is_run=case.is_run))
            for result in case.results
            for one in result.tolerated
        ],
        unchecked=[result.checker for result in case.results if scope.was_idle(result)],
        incidents=incidents,
        kinds=kinds,
        total=sum(1 + others for _, others in kinds),
        lies=lies(case.results),
        liars={node for fault in faults if HONESTY in fault.takes for node in fault.targets},
        faults=faults,
        prose=prose,
        hidden=any(fault.bite == "hidden" for fault in faults),
        results=[_result_row(result) for result in case.results],
        broken="Anomalies" if case.verdict == "invalid" else "Possible anomalies",
        has_spreading=bool(spreading),
        scene=scene,
        logs=about.redactor and logs_of(*summarized, scene, about.redactor),
        sequence=sequence_diagram.diagram(*summarized),
        has_roles=bool(roles.lanes),
        elections=len(roles.leaders),
        usage=[]
        if case.trace is None
        else usage.rows(run_reader.trace(case.trace, usage.KINDS, frozenset(), [])),
        looks=[(look, label) for look, label in zip(roles_.LOOKS[:5], looks, strict=False) if label],
        data=packed,
    )


def logs_of(case: Case, found: Findings, scene: Scene | None, redactor: Redactor) -> Excerpts | None:
    """Choose log lines of a failed run, from the period that its diagram shows."""
    if scene is None or case.trace is None:
        return None
    return excerpts(case.trace.parent, found, scene.window, redactor)


def scene_of(case: Case, found: Findings) -> Scene | None:
    """Lay out the node diagram for the worst anomaly. Return None unless the history failed and has times."""
    if case.verdict != "invalid" or not found.incidents or not case.is_timed:
        return None
    incident = found.incidents[0]
    if incident.type in SILENCES and incident.type != "dead-key":
        incident = msgspec.structs.replace(incident, operations=around(case.operations, incident.damaged))
    proving = case.operations.by_index(found.suspicion.decisive.union(incident.ops))
    events = (
        () if case.trace is None else run_reader.trace(case.trace, failure_diagram.KINDS, frozenset(), [])
    )
    return failure_diagram.scene(incident, proving, events, found, case.roles.epoch, case.nodes)


def _spreading(results: Sequence[Result]) -> list[list[int]]:
    """Return the points of the convergence chart in ns: [time of update, delay to half the members, delay to all]."""
    curve: list[dict[str, Any]] = next(
        (r.coverage.get("curve", []) for r in results if r.checker == "spreading"), []
    )
    return [[p["at_ns"], int(p["half_ms"] * MS), int(p["all_ms"] * MS)] for p in curve]


def _result_row(result: Result) -> dict[str, Any]:
    cost, excused = result.cost, exemptions.exemptions(result)
    coverage = {name: v for name, v in result.coverage.items() if not excused or name != exemptions.EXCUSED}
    return {
        "verdict": "not checked" if scope.was_idle(result) else result.verdict,
        "checker": result.checker,
        "promise": declared.guarantee(result),
        "why": result.why.removeprefix("not checked: ") if result.reason == NOT_CHECKED else result.why,
        "tolerated": result.tolerated,
        "excused": [] if result.reason == MOSTLY_EXCUSED else list(map(str, excused)),
        "anomalies": len(result.anomalies),
        "coverage": [prose.measure(str(name), v) for name, v in coverage.items()],
        "proved": result.proved_prefix,
        "elapsed": "" if cost is None else f"{cost.elapsed_s:.2f} s",
        "peak": "" if cost is None or not cost.peak_mb else f"{cost.peak_mb:,.0f} MB",
    }
