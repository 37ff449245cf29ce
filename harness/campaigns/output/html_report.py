"""Writes a campaign's HTML report from its ``campaign.json``."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from collections.abc import Set as AbstractSet
from contextlib import suppress
from pathlib import Path
from typing import Any
from urllib.parse import quote

import msgspec

from harness.campaigns.criteria.conclusion import Conclusion
from harness.campaigns.criteria.expected_bugs import Hunt
from harness.campaigns.failures.distinct_failures import Distinct, distinct
from harness.campaigns.output.campaign_json import State, decode_state
from harness.campaigns.output.fault_table import default_table, fault_table
from harness.campaigns.results import campaign_limitations
from harness.campaigns.results.hunt_coverage import SHORT, ShortRuns, Tried
from harness.campaigns.results.recurrence import Recurrence
from harness.diagnosis import declared, prose
from harness.diagnosis.severity import is_late
from harness.errors import UsageError
from harness.executing.entries import histograms
from harness.executing.entries.journal_entry import Entry, Figures, by_workload, figures
from harness.executing.entries.verdict_counts import LABELS, RunTally
from harness.limitations import WEAKLY, Effect, having
from harness.report import assets, run_report
from harness.storage import shrunk
from harness.storage.logs import read_templates
from harness.storage.store import CAMPAIGN_FILE, run_argument

ROWS_MAX = 3000
"""The table of runs has at most this many rows."""
TREND_MAX = 200
"""The table of the trend has at most this many recent executions of the campaign."""
BARS_MAX = 60
"""The chart of the trend has at most this many bars."""
BAR_FILL = 0.8
"""A bar takes this share of its slot's width, and the rest is the gap to the next one."""
WHY_MAX = 400
"""The reason for a run's verdict is shortened to this many characters."""
MEANING_MAX = 200
"""A failure that has no description shows its run's reason instead, shortened to this many characters."""
REWRITTEN_MAX = 5
"""For each signature, the reports of this many failed runs get a comparison with the logs of valid runs."""


class Row(msgspec.Struct):
    """One run in the campaign's table. ``expected`` is True if its verdict is the one the campaign expects."""

    run: Entry
    link: str
    expected: bool
    directory: Path

    @property
    def why(self) -> str:
        return prose.shorten(self.run.why, WHY_MAX)

    @property
    def fault_effects(self) -> str:
        """How many of the planned faults of each type took effect, as in ``kill 3 of 4, pause 2 of 2``."""
        return ", ".join(
            f"{fault_type} {effects.effective} of {effects.injected + effects.unfired}"
            for fault_type, effects in sorted(self.run.fault_effects.items())
        )

    @property
    def command(self) -> str:
        """The command that writes the report of a valid run that has none, or else the one that repeats the run."""
        lacks_only_report = self.run.kept and self.run.verdict == "valid" and not self.link
        subcommand = "report" if lacks_only_report else "replay"
        return f"splitbrain {subcommand} {run_argument(self.directory)}"


def campaign_report(folder: Path) -> Path:
    """Write the campaign's ``report.html`` and return its path. Raises UsageError if ``folder`` has no campaign."""
    state = _read_state(folder / CAMPAIGN_FILE)
    _compare_logs(folder)
    runs = state.runs
    conclusion = state.gate.conclusion(state.code)
    rows, baseline_rows = _run_rows(state, conclusion, folder)
    table = fault_table(runs, conclusion) or default_table(runs, conclusion)

    # Only a hunt records its coverage. It counts its short runs there, because few of them have an entry.
    coverage = state.tried
    short = coverage.short if coverage else None
    long_runs = runs if short is None else [run for run in runs if run.group != SHORT]
    workloads = coverage.by_workload if coverage and coverage.by_workload else by_workload(long_runs)

    limitations = campaign_limitations.limitations(runs, coverage)
    is_weak = conclusion.verdict == "valid" and having(limitations, Effect.WEAK)  # only before 0.10.0
    listed_limitations = [
        limitation
        for limitation in limitations
        if not any(criterion.text.endswith(limitation.text) for criterion in conclusion.unmet)
    ]
    text = assets.render(
        "campaign.html.j2",
        ("campaign.js",),
        state=state,
        conclusion=conclusion,
        running=state.state == "running",
        tally=_tally(long_runs, short),
        labels=LABELS,
        extent=_describe_extent(figures(long_runs), state.hunts, short),
        fault_tables=list(table.parts()),
        by_directory={row.run.folder: row for row in (*rows, *baseline_rows)},
        elections=histograms.elections(runs),
        fault_lengths=histograms.fault_lengths(runs),
        minimized=_minimized_rows(runs, folder),
        short=short,
        workloads=workloads,
        limitations=listed_limitations,
        weakly=WEAKLY if is_weak else "",
        code=coverage.code if coverage else None,
        failures=_failure_rows(runs, folder, state.known),
        known=[(failure.line, _report_link(folder, failure.folder)) for failure in state.known],
        cells=_configuration_rows(runs),
        tried=_coverage_values(coverage) if coverage else None,
        rows=sorted(rows, key=_unexpected_first)[:ROWS_MAX],
        dropped=max(len(rows) - ROWS_MAX, 0),
        baseline=baseline_rows,
        trend=state.trend[-TREND_MAX:],
        bars=bars([execution.counts for execution in state.trend]),
    )
    return assets.write(folder / "report.html", text)


def _read_state(path: Path) -> State:
    try:
        return decode_state(path.read_bytes())
    except (FileNotFoundError, NotADirectoryError) as error:
        raise UsageError(f"{path.parent}: not a campaign directory: campaign.json is missing") from error
    except msgspec.MsgspecError as error:
        raise UsageError(f"{path}: not a campaign: {error}") from error


def _compare_logs(campaign: Path) -> None:
    """Rewrite the reports of the first failures of each kind, so that they compare their logs with all valid runs.

    When such a report was first written, no valid run may have existed yet.
    """
    records = read_templates(campaign).values()
    systems_with_valid_run = {record.system for record in records if record.verdict == "valid"}
    rewritten: Counter[str] = Counter()
    for record in records:
        is_comparable = record.verdict == "invalid" and record.system in systems_with_valid_run
        if is_comparable and rewritten[record.sign] < REWRITTEN_MAX:
            rewritten[record.sign] += 1
            _rewrite_report(campaign / record.run, campaign)
            _rewrite_report(campaign / record.run / shrunk.FOLDER, campaign)


def _rewrite_report(directory: Path, campaign: Path) -> None:
    is_inside_campaign = directory.resolve().is_relative_to(campaign.resolve())
    if is_inside_campaign and (directory / "report.html").is_file():
        with suppress(UsageError):
            run_report(directory)


def _report_link(campaign: Path, directory: str) -> str:
    """Return the URL of the report in one of the campaign's directories; "" if there is none."""
    has_report = bool(directory) and (campaign / directory / "report.html").is_file()
    return f"{quote(directory)}/report.html" if has_report else ""


def _run_rows(state: State, conclusion: Conclusion, campaign: Path) -> tuple[list[Row], list[Row]]:
    """Return a row for each run, and a row for each baseline run."""
    # ``state.hunts`` has a result for each cell that is expected to fail.
    caught_cells = {expected.cell for expected in state.hunts if expected.caught}
    violating = {directory for criterion in conclusion.unmet for directory in criterion.runs}
    rows = []
    for run in state.runs:
        expected = _has_expected_verdict(run, caught_cells) and run.folder not in violating
        rows.append(_row(run, campaign, expected=expected))
    baseline_rows = [
        _row(run, campaign, expected=_has_expected_verdict(run, caught_cells)) for run in state.baseline
    ]
    return rows, baseline_rows


def _row(run: Entry, campaign: Path, *, expected: bool) -> Row:
    return Row(run, _report_link(campaign, run.folder), expected, campaign / run.folder)


def _has_expected_verdict(run: Entry, caught_cells: AbstractSet[int]) -> bool:
    """Return whether a run went as expected. If it is meant to fail, a failure of any seed of its cell suffices."""
    if run.failed:  # The harness had an internal error.
        return False
    if run.expect == "invalid":
        return run.cell in caught_cells
    return run.verdict == "valid"


def _unexpected_first(row: Row) -> tuple[bool, bool]:
    """Sort unexpected verdicts before expected ones, and among each, the runs that found a failure first."""
    found_failure = row.run.standing in ("invalid", "expected")
    return row.expected, not found_failure


def _tally(runs: Sequence[Entry], short: ShortRuns | None = None) -> RunTally:
    """Count runs, together with a hunt's short runs."""
    tally = RunTally() if short is None else RunTally(short.valid, short.invalid, short.unknown)
    for run in runs:
        tally.add(run.standing)
    return tally


def _describe_extent(total: Figures, expected_failures: Sequence[Hunt], short: ShortRuns | None) -> str:
    """Say how much the runs tested. ``total`` excludes a hunt's short runs."""
    short_runs = 0 if short is None else short.runs
    parts = []
    if short_runs:
        parts.append(prose.count(short_runs, "short run"))
    if total.operations:
        operations = prose.count(total.operations, "operation")
        if short_runs:
            operations += f" in {prose.count(total.runs, 'long run')}"
        parts.append(f"{operations}, {100 * total.ok / total.operations:.1f} % of them ok")
    if expected_failures:
        noun = "planted bug" if all(failure.bug for failure in expected_failures) else "expected failure"
        caught = sum(failure.caught for failure in expected_failures)
        parts.append(f"{caught} of {prose.count(len(expected_failures), noun)} caught")
    return "; ".join(parts)


def _configuration_rows(runs: Sequence[Entry]) -> list[tuple[str, str, str, str, RunTally]]:
    """Return a row per configuration: (system, workload, nemesis, environment, the counts of its runs)."""
    runs_by_configuration: dict[tuple[str, str, str, str], list[Entry]] = {}
    for run in runs:
        system = f"{run.system}, bug {run.bug}" if run.bug else run.system
        configuration = (system, run.task, run.faults, run.env)
        runs_by_configuration.setdefault(configuration, []).append(run)
    return [
        (*configuration, _tally(runs_by_configuration[configuration]))
        for configuration in sorted(runs_by_configuration)
    ]


def _failure_rows(
    runs: Sequence[Entry], campaign: Path, statuses: Sequence[Recurrence]
) -> list[dict[str, str]]:
    """Return a table row for each distinct unexpected failure. Safety violations come before those of liveness.

    ``statuses`` also count a hunt's failed short runs. ``runs`` has only the first few of them.
    """
    failures = distinct(run for run in runs if run.expect == "valid")
    safety = [failure for failure in failures if not _violates_liveness(failure)]
    liveness = [failure for failure in failures if _violates_liveness(failure)]
    return [_failure_row(failure, campaign, statuses) for failure in (*safety, *liveness)]


def _violates_liveness(failure: Distinct) -> bool:
    return failure.runs[0].is_liveness or is_late(failure.identity.sign)


def _failure_row(failure: Distinct, campaign: Path, statuses: Sequence[Recurrence]) -> dict[str, str]:
    first_run = failure.runs[0]
    signature = failure.identity.sign
    is_worst_of_run = failure.identity == first_run.failures[0]

    # An entry records the meaning of its worst failure only.
    meaning = first_run.meaning if is_worst_of_run else ""
    if not meaning:
        meaning = declared.of_signature(signature).meaning
    if not meaning:
        meaning = prose.shorten(first_run.why or signature, MEANING_MAX)

    run_count = next(
        (one.runs for one in statuses if one.id and one.id == failure.identity.id), len(failure.runs)
    )

    # Each failure of a run is minimized into a directory of its own.
    position = first_run.failures.index(failure.identity)
    minimized = f"{first_run.folder}/{shrunk.directory_name(position)}"
    return {
        "sign": " ".join(filter(None, (failure.identity.id, signature))),
        "meaning": meaning,
        "runs": prose.count(run_count, "run"),
        "what": f"{first_run.task} under {first_run.faults}",
        "seed": str(first_run.seed),
        "link": _report_link(campaign, first_run.folder),
        "smallest": quote(minimized) if _report_link(campaign, minimized) else "",
    }


def _minimized_rows(runs: Sequence[Entry], campaign: Path) -> list[Row]:
    """Return the expected failures that have been minimized, each with a link to the minimized run's report."""
    rows = []
    for run in runs:
        if run.standing != "expected":
            continue
        link = _report_link(campaign, f"{run.folder}/{shrunk.FOLDER}")
        if link:
            rows.append(Row(run, link, expected=True, directory=campaign / run.folder))
    return rows


def _coverage_values(coverage: Tried) -> dict[str, Any]:
    """Return template values for a hunt's coverage: how often each workload and each fault variant was exercised."""
    workloads = _rarest_first(coverage.workloads)
    variants = _rarest_first(coverage.shapes)
    checked = sum(count > 0 for _, count in workloads)
    effective = sum(count > 0 for _, count in variants)
    achievements = [
        f"{checked} of {prose.count(len(workloads), 'workload')} got a definite verdict in at least one run",
        f"{effective} of {prose.count(len(variants), 'fault variant')} took effect",
    ]
    if coverage.leader_changes:
        achievements.append(f"the leader changed {prose.count(coverage.leader_changes, 'time')}")
    if coverage.short and coverage.short.points_summary:
        achievements.append(f"short runs {coverage.short.points_summary}")
    if coverage.points:
        achievements.append(f"sweeps {coverage.points.summary}")
    return {
        "workloads": workloads,
        "shapes": variants,
        "done": f"{prose.listing(achievements)}.",
        "unreached": coverage.unreached,
    }


def _rarest_first(counts: dict[str, int]) -> list[tuple[str, int]]:
    names = sorted(counts, key=lambda name: (counts[name], name))
    return [(name, counts[name]) for name in names]


def bars(trend: Sequence[RunTally]) -> list[tuple[float, ...]]:
    """Return a bar for each recent execution: (left, width, valid, invalid and unknown heights), in percent."""
    executions = trend[-BARS_MAX:]
    if len(executions) <= 1:  # One execution shows no trend.
        return []
    slot_width = 100 / len(executions)
    chart = []
    for index, tally in enumerate(executions):
        runs = max(tally.runs, 1)
        invalid = 100 * tally.invalid / runs
        unknown = 100 * tally.unknown / runs
        valid = 100 - invalid - unknown
        bar = (index * slot_width, slot_width * BAR_FILL, valid, invalid, unknown)
        chart.append(tuple(round(percent, 2) for percent in bar))
    return chart
