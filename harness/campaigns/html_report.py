"""A campaign's HTML report, from ``campaign.json``. Unfinished campaigns and older files may lack fields."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from collections.abc import Set as AbstractSet
from contextlib import suppress
from pathlib import Path
from typing import Any, TypeVar
from urllib.parse import quote

import msgspec

from checkers.result import Verdict
from harness.campaigns import histograms
from harness.campaigns.conclusion import Conclusion, StoredGate
from harness.campaigns.distinct_failures import grouped
from harness.campaigns.failure_rate import said
from harness.campaigns.fault_table import default_table, fault_table
from harness.campaigns.hunt_coverage import SHORT, CodeCoverage, CrashPoints, FirstPass, ShortRuns
from harness.campaigns.journal_entry import Entry, by_workload
from harness.campaigns.recurrence import Recurrence
from harness.campaigns.starvation import Starvation
from harness.campaigns.tally import LABELS, Standing, Tally, standing
from harness.campaigns.workload_totals import WorkloadTotals, caveat_lines
from harness.diagnosis import declared, prose
from harness.diagnosis.identity import Identity
from harness.diagnosis.severity import is_late
from harness.errors import UNKNOWN, UsageError
from harness.report import assets, run_report
from harness.storage.logs import read_templates
from harness.storage.shrunk import FOLDER, SECOND
from harness.storage.shrunk import FOLDER as SHRUNK
from nemeses.phrases import mapping

ROWS_MAX = 3000
TREND_MAX = 200
T = TypeVar("T")

VERDICTS: tuple[Verdict, ...] = ("valid", "invalid", "unknown")


class Row(msgspec.Struct):
    """One run in the campaign's table. ``expected`` is True if its verdict is the one the campaign expects."""

    directory: str
    link: str
    seed: str
    system: str
    bug: str
    workload: str
    nemesis: str
    env: str
    standing: Standing
    expected: bool
    why: str
    anomalies: str
    operations: int
    ok: str
    bite: str
    elapsed: str
    replay: str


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
    state = _read(folder / "campaign.json")
    _compare_logs(folder)
    runs = _records(state.get("runs"))
    hunted = _records(state.get("hunts"))
    caught = {hunt.get("cell") for hunt in hunted if hunt.get("caught") is True}
    rows = [_row(run, folder, caught) for run in runs]
    kept, dropped = _limit_rows(rows)
    short, code = _of_hunt(state, "short", ShortRuns), _of_hunt(state, "code", CodeCoverage)
    long = [run for run in runs if short is None or run.get("group") != SHORT]
    workloads = _workloads(state, runs)
    entries = _entries(runs)
    text = assets.render(
        "campaign.html.j2",
        ("campaign.js",),
        name=str(state.get("name", folder.name)),
        started=str(state.get("started", "unknown")),
        seeds=str(state.get("seeds") or ""),
        conclusion=_conclusion(state),
        running=state.get("state") == "running",
        interrupted=state.get("interrupted") is True,
        tally=_tally(long, short),
        labels=LABELS,
        extent=_extent(long, hunted, short),
        fault_tables=list((fault_table(entries) or default_table(entries)).parts()),
        by_directory={row.directory: row for row in rows},
        elections=histograms.elections(entries),
        fault_lengths=histograms.fault_lengths(entries),
        minimized=_minimized(runs, folder),
        short=short,
        workloads=workloads,
        caveats=list(caveat_lines(workloads, is_hunt=bool(state.get("tried")))),
        code=code,
        failures=_failures(runs, folder, caught, short.failures if short is not None else {}),
        known=_tracked_failures(state.get("known"), folder),
        often="" if state.get("tried") else _failure_rate(long),
        cells=_cells(runs),
        hunts=_hunts(hunted),
        families=_families(runs),
        tried=_coverage(state.get("tried")),
        rows=kept,
        dropped=dropped,
        baseline=[_row(run, folder, frozenset()) for run in _records(state.get("baseline"))],
        trend=_trend(state.get("trend")),
        bars=bars(state.get("trend")),
    )
    return assets.write(folder / "report.html", text)


def _entries(runs: Sequence[dict[str, Any]]) -> list[Entry]:
    """Return the runs as entries of the journal; none if they cannot be read."""
    try:
        return msgspec.convert(runs, list[Entry])
    except msgspec.ValidationError:
        return []


def _workloads(state: dict[str, Any], runs: Sequence[dict[str, Any]]) -> dict[str, WorkloadTotals]:
    """Return the totals of each workload, with a hunt's short runs; none if they cannot be read."""
    try:
        if stored := mapping(state.get("tried")).get("by_workload"):
            return msgspec.convert(stored, dict[str, WorkloadTotals])
        return by_workload(msgspec.convert([run for run in runs if run.get("group") != SHORT], list[Entry]))
    except msgspec.ValidationError:
        return {}


def _of_hunt(state: dict[str, Any], name: str, kind: type[T]) -> T | None:
    """Return a part of a hunt's coverage; None if the campaign has none that can be read."""
    try:
        return msgspec.convert(state["tried"][name], kind)
    except (KeyError, TypeError, msgspec.ValidationError):
        return None


def _read(path: Path) -> dict[str, Any]:
    try:
        found = msgspec.json.decode(path.read_bytes())
    except (FileNotFoundError, NotADirectoryError) as e:
        raise UsageError(f"{path.parent}: not a campaign directory: campaign.json is missing") from e
    except msgspec.MsgspecError as e:
        raise UsageError(f"{path}: not a campaign: {e}") from e
    if not isinstance(found, dict):
        raise UsageError(f"{path}: not a campaign: expected an object with name, gate and runs")
    return found


def _list(v: Any) -> list[Any]:
    if isinstance(v, dict):
        return [v]
    return v if isinstance(v, list) else []


def _records(v: Any) -> list[dict[str, Any]]:
    return [one for one in _list(v) if isinstance(one, dict)]


def _expected(run: dict[str, Any], caught: AbstractSet[Any]) -> bool:
    """Return whether a run had the expected verdict.

    ``caught`` holds the cells (configurations run with several seeds) in which some seed detected the planted bug.
    All runs of such a cell count as expected.
    """
    if run.get("failed"):
        return False
    return run.get("cell") in caught if run.get("expect") == "invalid" else run.get("verdict") == "valid"


def _conclusion(state: dict[str, Any]) -> Conclusion:
    """Return the result that the gate stored. A gate that cannot be read is inconclusive."""
    try:
        gate = msgspec.convert(state.get("gate"), StoredGate)
        return gate.conclusion(msgspec.convert(state.get("code"), int | None))
    except msgspec.ValidationError:
        return Conclusion(UNKNOWN, [])


def _standing(run: dict[str, Any]) -> Standing:
    verdict = next((name for name in VERDICTS if name == run.get("verdict")), VERDICTS[-1])
    is_caught = verdict == "invalid" and run.get("caught") is not False
    return standing(verdict, should_fail=run.get("expect") == "invalid", is_caught=is_caught)


def _tally(runs: Sequence[dict[str, Any]], short: ShortRuns | None = None) -> Tally:
    """Count runs, together with a hunt's short runs."""
    tally = Tally() if short is None else Tally(short.valid, short.invalid, short.unknown)
    for run in runs:
        tally.add(_standing(run))
    return tally


def _extent(runs: Sequence[dict[str, Any]], hunted: Sequence[dict[str, Any]], short: ShortRuns | None) -> str:
    """Say how much the runs tested. ``runs`` excludes a hunt's short runs."""
    operations = sum(_int(run.get("operations")) for run in runs)
    ok = sum(_int(run.get("ok")) for run in runs)
    parts = []
    if short is not None and short.runs:
        parts.append(prose.count(short.runs, "short run"))
    if operations:
        where = f" in {prose.count(len(runs), 'long run')}" if parts else ""
        parts.append(
            f"{prose.count(operations, 'operation')}{where}, {100 * ok / operations:.1f} % of them ok"
        )
    if hunted:
        bugs = "planted bug" if all(hunt.get("bug") for hunt in hunted) else "expected failure"
        caught = sum(hunt.get("caught") is True for hunt in hunted)
        parts.append(f"{caught} of {prose.count(len(hunted), bugs)} caught")
    return "; ".join(parts)


def _int(v: Any) -> int:
    return v if isinstance(v, int) else 0


def _row(run: dict[str, Any], folder: Path, caught: AbstractSet[Any]) -> Row:
    operations, ok = _int(run.get("operations")), _int(run.get("ok"))
    path = str(run.get("folder", ""))
    has_report = bool(path) and (folder / path / "report.html").is_file()
    bite = mapping(run.get("bite"))
    elapsed = run.get("elapsed_s")
    return Row(
        directory=path,
        link=f"{quote(path)}/report.html" if has_report else "",
        seed=str(run.get("seed", "")),
        system=str(run.get("system", "")),
        bug=str(run.get("bug") or ""),
        workload=_workload_label(run),
        nemesis=_nemesis(run),
        env=str(run.get("env", "")),
        standing=_standing(run),
        expected=_expected(run, caught),
        why=prose.shorten(str(run.get("why") or ""), 400),
        anomalies=""
        if run.get("verdict") == "valid"
        else ", ".join(str(a) for a in _list(run.get("anomalies"))),
        operations=operations,
        ok=f"{100 * ok / operations:.1f} %" if operations else "",
        bite=", ".join(_effect_count(family, mapping(bite[family])) for family in sorted(bite)),
        elapsed=f"{elapsed:.1f}" if isinstance(elapsed, int | float) else "",
        replay=str(run.get("replay") or ""),
    )


def _workload_label(run: dict[str, Any]) -> str:
    setting = f" ({run['setting']})" if run.get("setting") else ""
    return f"{run.get('workload', '')}{setting}"


def _nemesis(run: dict[str, Any]) -> str:
    return ", ".join(str(name) for name in _list(run.get("nemesis"))) or "none"


def _effect_count(family: str, counts: dict[str, Any]) -> str:
    return f"{family} {_int(counts.get('bit'))} of {sum(_int(n) for n in counts.values())}"


def _limit_rows(rows: list[Row]) -> tuple[list[Row], int]:
    """Return at most ``ROWS_MAX`` rows, unexpected verdicts first, and the number of rows omitted."""
    ordered = sorted(rows, key=lambda row: (row.expected, row.standing not in ("invalid", "expected")))
    return ordered[:ROWS_MAX], max(len(rows) - ROWS_MAX, 0)


def _cell(run: dict[str, Any]) -> tuple[str, str, str, str]:
    """Return the combination that a run tests: system with its bug, workload, nemesis, environment."""
    bug = f", bug {run['bug']}" if run.get("bug") else ""
    system = f"{run.get('system', '')}{bug}"
    return system, _workload_label(run), _nemesis(run), str(run.get("env", ""))


def _cells(runs: Sequence[dict[str, Any]]) -> list[tuple[str, str, str, str, Tally]]:
    """Return a row per configuration: (system, workload, nemesis, environment, the counts of its runs)."""
    cells: dict[tuple[str, str, str, str], list[dict[str, Any]]] = {}
    for run in runs:
        cells.setdefault(_cell(run), []).append(run)
    return [(*key, _tally(cells[key])) for key in sorted(cells)]


def _failures(
    runs: Sequence[dict[str, Any]], folder: Path, caught: AbstractSet[Any], short: dict[str, int]
) -> list[dict[str, str]]:
    """Group unexpected failures by their identity, and return a table row for each group.

    ``short`` counts the failed short runs, of which ``runs`` has only the first few.
    """
    found = []
    failed = [(run, _identities(run)) for run in runs if _standing(run) == "invalid"]
    kinds = [(forms[0], alike) for forms, alike in grouped(failed)]
    late = {failure for failure, alike in kinds if alike[0].get("is_liveness") or is_late(failure.sign)}
    for failure, alike in sorted(kinds, key=lambda kind: kind[0] in late):
        first, sign = alike[0], failure.sign
        is_worst = failure == _identities(first)[0]
        directory = SHRUNK if is_worst else SECOND
        row, smallest = _row(first, folder, caught), f"{first.get('folder')}/{directory}"
        found.append(
            {
                "sign": str(failure),
                "meaning": str((is_worst and first.get("meaning")) or declared.of_signature(sign).meaning)
                or prose.shorten(str(first.get("why") or sign), 200),
                "runs": prose.count(
                    sum(run.get("group") != SHORT for run in alike) + short[sign]
                    if sign in short
                    else len(alike),
                    "run",
                ),
                "what": f"{row.workload} under {row.nemesis}",
                "seed": row.seed,
                "link": row.link,
                "smallest": quote(smallest) if (folder / smallest / "report.html").is_file() else "",
            }
        )
    return found


def _identities(run: dict[str, Any]) -> list[Identity]:
    """Return the failures of an invalid run from any release."""
    with suppress(msgspec.ValidationError):
        if stored := msgspec.convert(run.get("identities"), list[Identity]):
            return stored
    return [Identity(str(run.get("sign") or next(iter(_list(run.get("anomalies"))), "")))]


def _minimized(runs: Sequence[dict[str, Any]], folder: Path) -> list[Row]:
    """Return the expected failures that have been minimized, each with a link to the minimized run's report."""
    found = []
    for run in runs:
        report = f"{run.get('folder')}/{SHRUNK}/report.html"
        if run.get("expect") == "invalid" and run.get("caught") and (folder / report).is_file():
            found.append(msgspec.structs.replace(_row(run, folder, frozenset()), link=quote(report)))
    return found


def _tracked_failures(known: Any, folder: Path) -> list[tuple[str, str]]:
    """Return (status text, report URL) for each failure that is tracked across executions of the campaign."""
    found = []
    for item in _list(known):
        with suppress(msgspec.ValidationError):
            one = msgspec.convert(item, Recurrence)
            has_report = bool(one.folder) and (folder / one.folder / "report.html").is_file()
            found.append((one.line, f"{quote(one.folder)}/report.html" if has_report else ""))
    return found


def _failure_rate(runs: Sequence[dict[str, Any]]) -> str:
    """Describe the failure rate, with its confidence bound, of the runs that were expected to be valid.

    A hunt has none: its runs are neither alike nor independent, and a low rate would not mean that no defect exists.
    """
    judged = [
        run.get("verdict") == "invalid"
        for run in runs
        if run.get("expect") != "invalid" and run.get("verdict") in ("valid", "invalid")
    ]
    return said(sum(judged), len(judged))


def _hunts(hunted: Sequence[dict[str, Any]]) -> list[tuple[str, list[tuple[str, str]], int, bool]]:
    """Return (name, [(anomaly, first seed or "")], runs, caught?) for each configuration that is expected to fail."""
    out = []
    for hunt in hunted:
        signs = [
            (str(sign).replace(":", ": "), "" if seed is None else str(seed))
            for sign, seed in mapping(hunt.get("seeds")).items()
        ]
        out.append((str(hunt.get("name", "")), signs, _int(hunt.get("runs")), hunt.get("caught") is True))
    return out


def _coverage(found: Any) -> dict[str, Any] | None:
    """Return template values for a hunt's coverage: how often each workload and each kind of fault was exercised."""
    if not isinstance(found, dict):
        return None

    def rows(name: str) -> list[tuple[str, int]]:
        return sorted(mapping(found.get(name)).items(), key=lambda row: (row[1], row[0]))

    workloads, shapes = rows("workloads"), rows("shapes")
    judged, effective = (sum(count > 0 for _, count in counted) for counted in (workloads, shapes))
    changes = _int(found.get("leader_changes"))
    points = _of_hunt({"tried": found}, "points", CrashPoints)
    short = _of_hunt({"tried": found}, "short", ShortRuns)
    done = (
        f"{judged} of {prose.count(len(workloads), 'workload')} got a definite verdict in at least one run",
        f"{effective} of {prose.count(len(shapes), 'fault variant')} took effect",
        *([f"the leader changed {prose.count(changes, 'time')}"] if changes else []),
        *([f"short runs {short.points_summary}"] if short and short.points_summary else []),
        *([f"sweeps {points.summary}"] if points else []),
    )
    unfinished = _of_hunt({"tried": found}, "first_pass", FirstPass)
    starvation = _of_hunt({"tried": found}, "starvation", Starvation)
    limits = [limit.summary for limit in (unfinished, starvation) if limit]
    return {
        "workloads": workloads,
        "shapes": shapes,
        "done": " ".join(f"{text[0].upper()}{text[1:]}." for text in (prose.listing(done), *limits)),
        "unreached": [str(line) for line in _list(found.get("unreached"))],
    }


def _families(runs: Sequence[dict[str, Any]]) -> list[tuple[str, int, int, int, str]]:
    """Return fault counts per family: (family, effective, ineffective, never triggered, percentage effective)."""
    sums: dict[str, dict[str, int]] = {}
    for run in runs:
        for family, counts in mapping(run.get("bite")).items():
            row = sums.setdefault(str(family), {"bit": 0, "did_not_bite": 0, "unfired": 0})
            for name in row:
                row[name] += _int(mapping(counts).get(name))
    out = []
    for family in sorted(sums):
        row = sums[family]
        applied = row["bit"] + row["did_not_bite"]
        share = f"{100 * row['bit'] / applied:.1f} %" if applied else "none injected"
        out.append((family, row["bit"], row["did_not_bite"], row["unfired"], share))
    return out


def _counts(execution: dict[str, Any]) -> Tally:
    """Return the counts of a past execution's runs."""
    with suppress(KeyError, msgspec.ValidationError):
        return msgspec.convert(execution["tally"], Tally)
    runs, invalid, unknown = (_int(execution.get(name)) for name in ("runs", "invalid", "unknown"))
    return Tally(runs - invalid - unknown, invalid, unknown)


def _trend(trend: Any) -> list[dict[str, str | Tally]]:
    """Format the statistics of past executions of this campaign as table rows, oldest first."""
    out: list[dict[str, str | Tally]] = []
    for row in _records(trend)[-TREND_MAX:]:
        fraction, recovery = row.get("ok_fraction"), row.get("max_recovery_s")
        convergence = row.get("max_convergence_s")
        out.append(
            {
                "started": str(row.get("started", "")),
                "tally": _counts(row),
                "operations": f"{_int(row.get('operations')):,}",
                "ok": f"{100 * fraction:.1f} %" if isinstance(fraction, int | float) else "",
                "recovery": f"{recovery:.2f} s" if isinstance(recovery, int | float) else "",
                "convergence": f"{convergence:.2f} s" if isinstance(convergence, int | float) else "",
            }
        )
    return out


def bars(trend: Any) -> list[tuple[float, ...]]:
    """Return a trend bar per execution: (left, width, valid, invalid and unknown heights), in percent."""
    rows = _records(trend)[-60:]
    if len(rows) < 2:
        return []
    width = 100 / len(rows)
    out = []
    for n, row in enumerate(rows):
        counts = _counts(row)
        bad, unsure = (100 * runs / max(counts.runs, 1) for runs in (counts.invalid, counts.unknown))
        out.append(tuple(round(x, 2) for x in (n * width, width * 0.8, 100 - bad - unsure, bad, unsure)))
    return out
