"""Writes a campaign's HTML report from its ``campaign.json``."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from collections.abc import Set as AbstractSet
from contextlib import suppress
from pathlib import Path
from typing import Any

import msgspec

from harness.campaigns.criteria.conclusion import Conclusion
from harness.campaigns.output.campaign_cards import (
    describe_failures,
    further_reasons,
    outcome,
    with_causes,
)
from harness.campaigns.output.campaign_json import State, decode_state
from harness.campaigns.output.executions import executions
from harness.campaigns.output.failure_cards import url
from harness.campaigns.output.fault_table import FaultTable, default_table, fault_table
from harness.campaigns.output.markdown_summary import SUMMARY_FILE, summary
from harness.campaigns.results import campaign_limitations
from harness.campaigns.results.counts import anomaly_titles, has_keys, run_counts, runs_by_anomaly
from harness.campaigns.results.hunt_coverage import Tried
from harness.campaigns.results.recurrence import overlap_note
from harness.diagnosis import prose
from harness.errors import UsageError
from harness.executing.entries import histograms
from harness.executing.entries.journal_entry import Entry
from harness.executing.entries.verdict_counts import LABELS, RunTally
from harness.limitations import WEAKLY, Effect, having
from harness.report import assets, run_report
from harness.report.commands import Command, origin, run_command
from harness.storage import shrunk
from harness.storage.logs import read_templates
from harness.storage.run_ids import run_id
from harness.storage.store import CAMPAIGN_FILE, write_atomic

ROWS_MAX = 3000
"""The table of runs has at most this many rows."""
WHY_MAX = 400
"""The reason for a run's verdict is shortened to this many characters."""
REWRITTEN_MAX = 5
"""For each signature, the reports of this many failed runs get a comparison with the logs of valid runs."""


class Row(msgspec.Struct):
    """One run in the campaign's table. ``expected`` is True if its verdict is the one the campaign expects."""

    run: Entry
    link: str
    expected: bool
    campaign: Path

    @property
    def directory(self) -> Path:
        return self.campaign / self.run.folder

    @property
    def id(self) -> str:
        return run_id(self.directory) or ""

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
    def command(self) -> Command:
        """The command that writes the report of a valid run that has none, or else the one that repeats the run."""
        lacks_only_report = self.run.kept and self.run.verdict == "valid" and not self.link
        return run_command("", "report" if lacks_only_report else "replay", self.directory, self.campaign)


def campaign_report(folder: Path) -> Path:
    """Write the campaign's ``report.html`` and return its path. Raises UsageError if ``folder`` has no campaign.

    Its summary is rewritten too, because shrinking has found out more about the failures since the last run ended.
    """
    state = _read_state(folder / CAMPAIGN_FILE)
    _compare_logs(folder)
    runs, coverage = state.runs, state.tried
    conclusion = state.gate.conclusion(state.code)
    rows, baseline_rows = _run_rows(state, conclusion, folder)
    failures = describe_failures(state, folder)
    if (folder / SUMMARY_FILE).is_file():
        write_atomic(folder / SUMMARY_FILE, summary(state, folder, failures))

    # The runs of a hunt have many faults at once, so its table would say nothing about any of them.
    table = (
        FaultTable([], {}) if coverage else fault_table(runs, conclusion) or default_table(runs, conclusion)
    )
    limitations = campaign_limitations.limitations(runs, coverage)
    is_weak = conclusion.verdict == "valid" and having(limitations, Effect.INCONCLUSIVE)  # only before 0.10.0
    text = assets.render(
        "campaign.html.j2",
        ("commands.js", "served.js", "campaign.js"),
        state=state,
        origin=origin(folder),
        overlap=overlap_note(state.failures, state.tally),
        conclusion=conclusion,
        outcome=outcome(state),
        weakly=WEAKLY if is_weak else "",
        reasons=further_reasons(state),
        extent=state.extent,
        baseline_tally=run_counts(state.baseline),
        labels=LABELS,
        limitations=[
            limitation
            for limitation in limitations
            if not any(criterion.text.endswith(limitation.text) for criterion in conclusion.unmet)
        ],
        failures=failures,
        unseen=[status for status in state.known if not status.is_seen],
        anomalies=_anomaly_rows(state),
        fault_tables=list(with_causes(table, failures).parts()),
        by_directory={row.run.folder: row for row in (*rows, *baseline_rows)},
        elections=histograms.elections(runs),
        fault_lengths=histograms.fault_lengths(runs),
        minimized=_minimized_links(runs, folder),
        cells=_configuration_rows(runs),
        tried=_coverage_values(coverage) if coverage else None,
        rows=sorted(rows, key=_unexpected_first)[:ROWS_MAX],
        dropped=max(len(rows) - ROWS_MAX, 0),
        baseline=baseline_rows,
        executions=executions(state, folder),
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
    return Row(run, url(campaign / run.folder / "report.html", campaign), expected, campaign)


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


def _configuration_rows(runs: Sequence[Entry]) -> list[tuple[str, str, str, str, RunTally]]:
    """Return a row per configuration: (system, workload, nemesis, environment, the counts of its runs)."""
    runs_by_configuration: dict[tuple[str, str, str, str], list[Entry]] = {}
    for run in runs:
        system = f"{run.system}, bug {run.bug}" if run.bug else run.system
        configuration = (system, run.task, run.faults, run.env)
        runs_by_configuration.setdefault(configuration, []).append(run)
    return [
        (*configuration, run_counts(runs_by_configuration[configuration]))
        for configuration in sorted(runs_by_configuration)
    ]


def _anomaly_rows(state: State) -> list[tuple[str, int]]:
    """Count the runs of each anomaly as ``compare`` does. A hunt has stored too few of its short runs for that."""
    runs = [] if state.short else [run for run in state.runs if run.expect == "valid"]
    by_anomaly = runs_by_anomaly(runs, by_key=has_keys(runs))
    rows = [(title, len(by_anomaly[name])) for name, title in anomaly_titles(by_anomaly).items()]
    return sorted(rows, key=lambda row: -row[1])


def _minimized_links(runs: Sequence[Entry], campaign: Path) -> dict[int, str]:
    """Return the URL of a minimized run's report for each cell that has failed as expected and has one."""
    expected = (run for run in runs if run.standing == "expected")
    links = (
        (run.cell, url(campaign / run.folder / shrunk.FOLDER / "report.html", campaign)) for run in expected
    )
    return {cell: link for cell, link in links if link}


def _coverage_values(coverage: Tried) -> dict[str, Any]:
    """Return how often a hunt has exercised each workload, each fault variant and each fault type."""
    by_type: Counter[str] = Counter()
    for variant, faults in coverage.shapes.items():
        by_type[variant.partition(":")[0]] += faults
    return {
        "workloads": _rarest_first(coverage.workloads),
        "shapes": _rarest_first(coverage.shapes),
        "types": sorted(by_type.items()),
    }


def _rarest_first(counts: dict[str, int]) -> list[tuple[str, int]]:
    names = sorted(counts, key=lambda name: (counts[name], name))
    return [(name, counts[name]) for name in names]
