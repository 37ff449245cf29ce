"""Collects what a page shows of one run below its summary. The page of a shrunk run has two such views."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cache
from operator import attrgetter, itemgetter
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
from harness.report.entry import Entries
from harness.report.fault_impact import Impact, Traffic
from harness.report.key_orders import key_orders
from harness.report.lies import Lies, lies
from harness.report.log_entries import FAILURE_WEIGHT, log_entries
from harness.report.log_excerpts import Excerpts, excerpts, read_lines
from harness.report.node_entries import node_entries
from harness.report.tracks import tracks
from harness.storage.logs import log_files
from harness.storage.redaction import Redactor
from nemeses.family import HONESTY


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
    omissions: list[str]
    """what the page lacks of the operations"""
    anomalies_omitted: str
    kinds: list[tuple[list[anomalies.Card], int]]
    faults: list[tuple[Fault, Impact | None]]
    scripts: list[Fault]
    lies: Lies | None
    logs: Excerpts | None
    log_files: dict[str, str]
    """the path of each node's log within the run's directory"""
    checkers: list[CheckerRow]
    usage: list[usage.Row]

    @property
    def total(self) -> int:
        """Return the number of anomalies, including those without a card."""
        return sum(1 + others for _, others in self.kinds)

    @property
    def longest_outage(self) -> tuple[Fault, int] | None:
        """Return the fault with the longest outage, and the length of that."""
        outages = [(fault, impact.outage_ns) for fault, impact in self.faults if impact and impact.outage_ns]
        return max(outages, key=itemgetter(1), default=None)

    @property
    def liars(self) -> set[str]:
        return {node for fault, _ in self.faults if HONESTY in fault.takes for node in fault.targets}


def view(
    name: str,
    case: Case,
    found: Findings,
    rows: Mapping[str, int],
    budget: int,
    checker_options: Mapping[str, Any],
    redactor: Redactor | None,
    summarized: Sequence[int],
) -> View:
    """Return the view of a run, whose payload has at most ``budget`` characters. Logs need a ``redactor``.

    ``summarized`` has the times of the summary's events, if it describes this run.
    """
    incidents = found.incidents
    folder = case.trace.parent if case.trace and redactor else None
    moments = [*summarized, *(time for worst in incidents[:1] for time in (worst.damaged, worst.seen))]
    records = node_entries(case, found, moments)
    notable = None
    if folder and redactor:
        lines = read_lines(folder, found)
        notable = (
            excerpts(folder, found, lines, redactor) if case.verdict == "invalid" and incidents else None
        )
        edges = [time for fault in found.faults for time in (fault.start, fault.stop) if time is not None]
        weights = dict.fromkeys([*edges, case.end], 1) | dict.fromkeys(moments, FAILURE_WEIGHT)
        logged = log_entries(folder, lines, weights, notable, redactor, case.end)
        records = Entries(records.entries + logged.entries, records.gaps + logged.gaps, logged.is_timed)
    records.entries.sort(key=attrgetter("time"))
    traffic = Traffic(case) if found.faults and case.is_timed and len(case.operations) else None

    @cache
    def impact(start: int | None, stop: int | None) -> Impact | None:
        return None if traffic is None or start is None else traffic.impact(start, stop)

    orders = key_orders(case.history, incidents, checker_options)
    drawn = tracks(case, found, orders, records, impact)
    kept = witnesses(case.results)[0] | drawn.operations()
    data, omissions = compact_history.fit(case.operations, rows, msgspec.to_builtins(drawn), budget, kept)
    named = sum(len(result.anomalies) for result in blamed(case))
    anomalies_omitted = ""
    if named > len(incidents):
        rest = ", and results.json lists all anomalies" if case.is_run else ""
        anomalies_omitted = (
            f"{named:,} anomalies were found; the first {len(incidents)} are shown here{rest}."
        )
    return View(
        name=name,
        case=case,
        data=data,
        omissions=omissions,
        anomalies_omitted=anomalies_omitted,
        kinds=[
            (
                [anomalies.card(one, case.history_file) for one in alike],
                anomalies.count_similar(alike, incidents),
            )
            for alike in anomalies.kinds(incidents)
        ],
        faults=[(fault, impact(fault.start, fault.stop)) for fault in without_scripts(found.faults)],
        scripts=[fault for fault in found.faults if fault.is_script and fault.start is not None],
        lies=lies(case.results),
        logs=notable,
        log_files={node: str(path.relative_to(folder)) for node, path in log_files(folder).items()}
        if folder
        else {},
        checkers=list(map(_checker_row, case.results)),
        usage=usage.rows(found.usage),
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
