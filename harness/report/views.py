"""Collects what a page shows of one run below its summary. The page of a shrunk run has two such views."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from checkers import exemptions, labels, registry, scope
from checkers.result import MOSTLY_EXCUSED, NOT_CHECKED, Result
from harness.diagnosis import declared, prose
from harness.diagnosis.case import Case
from harness.diagnosis.faults import Fault, without_scripts
from harness.diagnosis.findings import Findings
from harness.diagnosis.incidents import blamed, witnesses
from harness.report import anomalies, compact_history, usage
from harness.report.key_orders import key_orders
from harness.report.lies import Lies, lies
from harness.report.log_excerpts import Excerpts, excerpts, read_lines
from harness.report.node_entries import entries
from harness.report.tracks import tracks
from harness.storage import run_reader
from harness.storage.redaction import Redactor
from nemeses.family import HONESTY

"""clearer names for the statistics whose stored names would mislead"""


class CheckerRow(msgspec.Struct):
    """A checker's result in words. ``verdict`` may also be "not checked" or "partly checked"."""

    result: Result
    verdict: str
    guarantee: str
    why: str
    excused: list[str]
    coverage: list[tuple[str, str]]


class View(msgspec.Struct):
    """``data`` is the timeline's payload. ``kinds`` has groups of similar anomalies, and how many each stands for."""

    name: str
    case: Case
    data: str
    notes: list[str]
    kinds: list[tuple[list[anomalies.Card], int]]
    faults: list[Fault]
    scripts: list[Fault]
    lies: Lies | None
    logs: Excerpts | None
    checkers: list[CheckerRow]
    usage: list[usage.Row]

    @property
    def total(self) -> int:
        """Return the number of anomalies, including those without a card."""
        return sum(1 + others for _, others in self.kinds)

    @property
    def liars(self) -> set[str]:
        return {node for fault in self.faults if HONESTY in fault.takes for node in fault.targets}


def view(
    name: str,
    case: Case,
    found: Findings,
    rows: Mapping[str, int],
    budget: int,
    checker_options: Mapping[str, Any],
    redactor: Redactor | None,
) -> View:
    """Return the view of a run, whose payload has at most ``budget`` characters. Logs need a ``redactor``."""
    incidents = found.incidents
    folder = case.trace.parent if case.trace and redactor else None
    lines = read_lines(folder, found) if folder else []
    moments = [time for worst in incidents[:1] for time in (worst.damaged, worst.seen)]
    orders = key_orders(case.history, incidents, checker_options)
    drawn = tracks(case, found, orders, entries(case, moments, lines, redactor))
    kept = witnesses(case.results)[0] | drawn.operations()
    data, notes = compact_history.fit(case.operations, rows, msgspec.to_builtins(drawn), budget, kept)
    named = sum(len(result.anomalies) for result in blamed(case))
    if named > len(incidents):
        rest = ", and results.json lists all anomalies" if case.is_run else ""
        notes.append(f"{named:,} anomalies were found; the first {len(incidents)} are shown here{rest}.")
    has_failed = case.verdict == "invalid" and bool(incidents)
    return View(
        name=name,
        case=case,
        data=data,
        notes=notes,
        kinds=[
            (
                [anomalies.card(one, case.history_file) for one in alike],
                anomalies.count_similar(alike, incidents),
            )
            for alike in anomalies.kinds(incidents)
        ],
        faults=without_scripts(found.faults),
        scripts=[fault for fault in found.faults if fault.is_script and fault.start is not None],
        lies=lies(case.results),
        logs=excerpts(folder, found, lines, redactor) if folder and redactor and has_failed else None,
        checkers=list(map(_checker_row, case.results)),
        usage=usage.rows(run_reader.trace(case.trace, usage.KINDS, frozenset(), []) if case.trace else ()),
    )


def _checker_row(result: Result) -> CheckerRow:
    excused = exemptions.exemptions(result)
    coverage = {name: v for name, v in result.coverage.items() if not excused or name != exemptions.EXCUSED}
    return CheckerRow(
        result=result,
        verdict=_verdict(result),
        guarantee=declared.guarantee(result),
        why=result.why.removeprefix("not checked: ") if result.reason == NOT_CHECKED else result.why,
        excused=[] if result.reason == MOSTLY_EXCUSED else list(map(str, excused)),
        coverage=[
            prose.measure(labels.FIGURES.get((result.checker, name), str(name)), v)
            for name, v in coverage.items()
            if _is_figure(v)
        ],
    )


def _is_figure(value: object) -> bool:
    """Return whether a statistic was measured and fits on a line, which a table of tables does not."""
    if isinstance(value, dict):
        return not any(isinstance(item, dict) for item in value.values())
    return value is not None


def _verdict(result: Result) -> str:
    if scope.was_idle(result):
        return "not checked"
    is_limited = result.reason or (result.why and registry.checker_of(result).explains_omissions)
    return "partly checked" if result.verdict == "valid" and is_limited else result.verdict
