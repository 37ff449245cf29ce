"""A campaign's HTML report, from ``campaign.json``."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from collections.abc import Set as AbstractSet
from contextlib import suppress
from pathlib import Path
from typing import Any
from urllib.parse import quote

import msgspec

from harness.campaigns.criteria.expected_bugs import Hunt
from harness.campaigns.failures.distinct_failures import distinct
from harness.campaigns.output.campaign_json import State
from harness.campaigns.output.fault_table import default_table, fault_table
from harness.campaigns.results import caveats, histograms
from harness.campaigns.results.hunt_coverage import SHORT, ShortRuns, Tried
from harness.campaigns.results.journal_entry import Entry, Figures, by_workload, figures
from harness.campaigns.results.tally import LABELS, RunTally
from harness.diagnosis import declared, prose
from harness.diagnosis.severity import is_late
from harness.errors import UsageError
from harness.limitations import WEAKLY, Effect, having
from harness.report import assets, run_report
from harness.storage.logs import read_templates
from harness.storage.shrunk import FOLDER, SECOND
from harness.storage.store import CAMPAIGN_FILE, run_argument

ROWS_MAX = 3000
TREND_MAX = 200


class Row(msgspec.Struct):
    """One run in the campaign's table. ``expected`` is True if its verdict is the one the campaign expects."""

    run: Entry
    link: str
    expected: bool
    directory: Path

    @property
    def why(self) -> str:
        return prose.shorten(self.run.why, 400)

    @property
    def fault_effects(self) -> str:
        by_type = sorted(self.run.bite.items())
        return ", ".join(
            f"{name} {n.effective} of {n.effective + n.ineffective + n.unfired}" for name, n in by_type
        )

    @property
    def command(self) -> str:
        """The command that makes the report of a valid run that has none, and otherwise repeats the run."""
        is_stored = self.run.kept and self.run.verdict == "valid" and not self.link
        return f"splitbrain {'report' if is_stored else 'replay'} {run_argument(self.directory)}"


REWRITTEN_MAX = 5


def _compare_logs(folder: Path) -> None:
    """Rewrite the reports of the first failures of each kind, which were written before later runs had passed."""
    runs = read_templates(folder).values()
    passed, written = {run.system for run in runs if run.verdict == "valid"}, Counter[str]()
    for run in runs:
        if run.verdict == "invalid" and run.system in passed and written[run.sign] < REWRITTEN_MAX:
            written[run.sign] += 1
            for place in (folder / run.run, folder / run.run / FOLDER):
                if place.resolve().is_relative_to(folder.resolve()) and (place / "report.html").is_file():
                    with suppress(UsageError):
                        run_report(place)


def campaign_report(folder: Path) -> Path:
    """Write the campaign's ``report.html`` and return its path. Raises UsageError if ``folder`` has no campaign."""
    state = _read(folder / CAMPAIGN_FILE)
    _compare_logs(folder)
    runs, tried = state.runs, state.tried
    caught = {hunt.cell for hunt in state.hunts if hunt.caught}
    conclusion = state.gate.conclusion(state.code)
    blamed = {run for criterion in conclusion.unmet for run in criterion.runs}
    rows = [_row(run, folder, expected=_expected(run, caught) and run.folder not in blamed) for run in runs]
    baseline = [_row(run, folder, expected=_expected(run, caught)) for run in state.baseline]
    kept, dropped = _limit_rows(rows)
    short = tried.short if tried else None
    long = [run for run in runs if short is None or run.group != SHORT]
    workloads = tried.by_workload if tried and tried.by_workload else by_workload(long)
    limitations = caveats.limitations(runs, tried)
    text = assets.render(
        "campaign.html.j2",
        ("campaign.js",),
        state=state,
        conclusion=conclusion,
        running=state.state == "running",
        tally=_tally(long, short),
        labels=LABELS,
        extent=_extent(figures(long), state.hunts, short),
        fault_tables=list((fault_table(runs, conclusion) or default_table(runs, conclusion)).parts()),
        by_directory={row.run.folder: row for row in (*rows, *baseline)},
        elections=histograms.elections(runs),
        fault_lengths=histograms.fault_lengths(runs),
        minimized=_minimized(runs, folder),
        short=short,
        workloads=workloads,
        limitations=[
            one for one in limitations if one.effect is not Effect.INCONCLUSIVE
        ],  # those are criteria
        weakly=WEAKLY if conclusion.verdict == "valid" and having(limitations, Effect.WEAK) else "",
        code=tried.code if tried else None,
        failures=_failures(runs, folder, short.failures if short is not None else {}),
        known=[(one.line, _link(folder, one.folder)) for one in state.known],
        cells=_cells(runs),
        tried=_coverage(tried) if tried else None,
        rows=kept,
        dropped=dropped,
        baseline=baseline,
        trend=state.trend[-TREND_MAX:],
        bars=bars([execution.counts for execution in state.trend]),
    )
    return assets.write(folder / "report.html", text)


def _read(path: Path) -> State:
    try:
        state = msgspec.json.decode(path.read_bytes(), type=State)
    except (FileNotFoundError, NotADirectoryError) as e:
        raise UsageError(f"{path.parent}: not a campaign directory: campaign.json is missing") from e
    except msgspec.MsgspecError as e:
        raise UsageError(f"{path}: not a campaign: {e}") from e
    for run in state.runs:
        if run.verdict == "invalid" and run.anomalies and not run.sign:  # early releases stored none
            run.sign = run.anomalies[0]
    return state


def _expected(run: Entry, caught: AbstractSet[int]) -> bool:
    """Return whether a run had the expected verdict.

    ``caught`` holds the cells (configurations run with several seeds) in which some seed detected the planted bug.
    All runs of such a cell count as expected.
    """
    if run.failed:
        return False
    return run.cell in caught if run.expect == "invalid" else run.verdict == "valid"


def _tally(runs: Sequence[Entry], short: ShortRuns | None = None) -> RunTally:
    """Count runs, together with a hunt's short runs."""
    tally = RunTally() if short is None else RunTally(short.valid, short.invalid, short.unknown)
    for run in runs:
        tally.add(run.standing)
    return tally


def _extent(total: Figures, hunted: Sequence[Hunt], short: ShortRuns | None) -> str:
    """Say how much the runs tested. ``total`` excludes a hunt's short runs."""
    operations, ok = total.operations, total.ok
    parts = []
    if short is not None and short.runs:
        parts.append(prose.count(short.runs, "short run"))
    if operations:
        where = f" in {prose.count(total.runs, 'long run')}" if parts else ""
        parts.append(
            f"{prose.count(operations, 'operation')}{where}, {100 * ok / operations:.1f} % of them ok"
        )
    if hunted:
        bugs = "planted bug" if all(hunt.bug for hunt in hunted) else "expected failure"
        caught = sum(hunt.caught for hunt in hunted)
        parts.append(f"{caught} of {prose.count(len(hunted), bugs)} caught")
    return "; ".join(parts)


def _link(folder: Path, directory: str) -> str:
    """Return the URL of the report in one of the campaign's directories; "" if there is none."""
    has_report = bool(directory) and (folder / directory / "report.html").is_file()
    return f"{quote(directory)}/report.html" if has_report else ""


def _row(run: Entry, folder: Path, *, expected: bool) -> Row:
    return Row(run, _link(folder, run.folder), expected, folder / run.folder)


def _limit_rows(rows: list[Row]) -> tuple[list[Row], int]:
    """Return at most ``ROWS_MAX`` rows, unexpected verdicts first, and the number of rows omitted."""
    ordered = sorted(rows, key=lambda row: (row.expected, row.run.standing not in ("invalid", "expected")))
    return ordered[:ROWS_MAX], max(len(rows) - ROWS_MAX, 0)


def _cell(run: Entry) -> tuple[str, str, str, str]:
    """Return the combination that a run tests: system with its bug, workload, nemesis, environment."""
    bug = f", bug {run.bug}" if run.bug else ""
    return f"{run.system}{bug}", run.task, run.faults, run.env


def _cells(runs: Sequence[Entry]) -> list[tuple[str, str, str, str, RunTally]]:
    """Return a row per configuration: (system, workload, nemesis, environment, the counts of its runs)."""
    cells: dict[tuple[str, str, str, str], list[Entry]] = {}
    for run in runs:
        cells.setdefault(_cell(run), []).append(run)
    return [(*key, _tally(cells[key])) for key in sorted(cells)]


def _failures(runs: Sequence[Entry], folder: Path, short: dict[str, int]) -> list[dict[str, str]]:
    """Group unexpected failures by their identity, and return a table row for each group.

    ``short`` counts the failed short runs, of which ``runs`` has only the first few.
    """
    found = []
    kinds = [(kind.identity, kind.runs) for kind in distinct(run for run in runs if run.expect == "valid")]
    late = {failure for failure, alike in kinds if alike[0].is_liveness or is_late(failure.sign)}
    for failure, alike in sorted(kinds, key=lambda kind: kind[0] in late):
        first, signature = alike[0], failure.sign
        is_worst = failure == first.failures[0]
        smallest = f"{first.folder}/{FOLDER if is_worst else SECOND}"
        found.append(
            {
                "sign": str(failure),
                "meaning": str((is_worst and first.meaning) or declared.of_signature(signature).meaning)
                or prose.shorten(first.why or signature, 200),
                "runs": prose.count(
                    sum(run.group != SHORT for run in alike) + short[signature]
                    if signature in short
                    else len(alike),
                    "run",
                ),
                "what": f"{first.task} under {first.faults}",
                "seed": str(first.seed),
                "link": _link(folder, first.folder),
                "smallest": quote(smallest) if _link(folder, smallest) else "",
            }
        )
    return found


def _minimized(runs: Sequence[Entry], folder: Path) -> list[Row]:
    """Return the expected failures that have been minimized, each with a link to the minimized run's report."""
    links = [(run, _link(folder, f"{run.folder}/{FOLDER}")) for run in runs if run.standing == "expected"]
    return [Row(run, link, expected=True, directory=folder / run.folder) for run, link in links if link]


def _coverage(tried: Tried) -> dict[str, Any]:
    """Return template values for a hunt's coverage: how often each workload and each kind of fault was exercised."""

    def rows(counts: dict[str, int]) -> list[tuple[str, int]]:
        return sorted(counts.items(), key=lambda row: (row[1], row[0]))

    workloads, shapes = rows(tried.workloads), rows(tried.shapes)
    judged, effective = (sum(count > 0 for _, count in counted) for counted in (workloads, shapes))
    changes = tried.leader_changes
    points = tried.points
    short = tried.short
    done = (
        f"{judged} of {prose.count(len(workloads), 'workload')} got a definite verdict in at least one run",
        f"{effective} of {prose.count(len(shapes), 'fault variant')} took effect",
        *([f"the leader changed {prose.count(changes, 'time')}"] if changes else []),
        *([f"short runs {short.points_summary}"] if short and short.points_summary else []),
        *([f"sweeps {points.summary}"] if points else []),
    )
    return {
        "workloads": workloads,
        "shapes": shapes,
        "done": f"{prose.listing(done)}.",
        "unreached": tried.unreached,
    }


def bars(trend: Sequence[RunTally]) -> list[tuple[float, ...]]:
    """Return a trend bar per execution: (left, width, valid, invalid and unknown heights), in percent."""
    rows = trend[-60:]
    if len(rows) < 2:
        return []
    width = 100 / len(rows)
    out = []
    for n, counts in enumerate(rows):
        bad, unsure = (100 * runs / max(counts.runs, 1) for runs in (counts.invalid, counts.unknown))
        out.append(tuple(round(x, 2) for x in (n * width, width * 0.8, 100 - bad - unsure, bad, unsure)))
    return out
