"""Build the HTML report of a run, including its settings and the commands that replay it."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

import numpy as np

from checkers.columns import NEMESIS
from harness import old_imports
from harness.diagnosis import prose
from harness.diagnosis.case import of_run
from harness.diagnosis.faults import family_words
from harness.diagnosis.operations import Operations, last_time
from harness.diagnosis.run_summary import starvation
from harness.errors import UsageError
from harness.planning.fields import command_of
from harness.planning.spec import RunSpec, known
from harness.report import assets, render
from harness.report.tested import tested
from harness.storage import guest_file, run_reader
from harness.storage.gate_origin import change_of
from harness.storage.provenance import CHECKER_OPTIONS, local_objects, recorded_system, recorded_test
from harness.storage.redaction import Redactor
from harness.storage.run_reader import Run
from harness.storage.shrunk import FOLDER
from harness.storage.store import CAMPAIGN_FILE, RUN_FILE, run_argument
from harness.user_input import decode
from nemeses.phrases import mapping

_STAMP = re.compile(r"(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)\d\dZ")
COMMAND_MAX = 4_000
"""a longer command, which would list a run's operations, is left to `replay`"""


def run_report(folder_: Path) -> Path:
    """Write a run's ``report.html``, noting missing files, and return its path. Raises UsageError if it is no run."""
    run = run_reader.read(folder_)
    case = of_run(run)
    name = str(run.spec.get("name", run.folder.name))
    redactor = Redactor([run.folder, Path(str(run.made_by.get("folder", "")))], public=run.nodes())
    starved = starvation(run.summary, run.results)
    about = render.About(
        title=f"{run.verdict.capitalize()}: {name}, seed {run.spec.get('seed', 'unknown')}",
        place=_location(run.folder),
        parents=_parents(run.folder),
        gate=_gate(run.folder),
        rows=_timeline_rows(run),
        smallest_rows=_timeline_rows(run_reader.read(run.folder / FOLDER)) if case.smallest else {},
        checker_options=mapping(run.made_by.get(CHECKER_OPTIONS)),
        commands=commands(run),
        facts=facts(run, case.operations, case.means),
        notes=[*([prose.sentence(starved)] if starved else []), *_turning_point(run.folder), *run.notes],
        tested=tested(run, redactor),
        redactor=redactor,
        replay_command=_replay_command(run, run.folder) if run.traits.is_simulated else "",
        smallest_page=f"{FOLDER}/report.html",
        smallest_command=_replay_command(run, run.folder / FOLDER),
    )
    return assets.write(folder_ / "report.html", render.draw(case, about))


def _timeline_rows(run: Run) -> dict[str, int]:
    """Map each process to a timeline row: one row per client thread, plus one per process with a non-numeric id."""
    threads, history = run.lanes(), run.history
    processes = np.unique(history.process).tolist()
    numbered = {str(process): process % threads for process in processes if process >= 0}
    named = [str(history.names[-1 - process]) for process in processes if process < NEMESIS]
    return numbered | {name: threads + number for number, name in enumerate(named)}


def _parents(folder: Path) -> list[tuple[str, str]]:
    """Return the names and relative URLs of the reports of the run's campaign, and of the run it was shrunk from."""
    run = folder.resolve()
    is_shrunk = run.name == FOLDER and (run.parent / RUN_FILE).is_file()
    up = "../" if is_shrunk else ""
    runs = run.parent.parent if is_shrunk else run.parent
    # A campaign that is still running has no campaign.json yet.
    is_campaign = _STAMP.match(runs.parent.name) or (runs.parent / CAMPAIGN_FILE).is_file()
    found = [("Campaign", f"{up}../../report.html")] if runs.name == "runs" and is_campaign else []
    return [*found, ("Original run", "../report.html")] if is_shrunk else found


def _gate(folder: Path) -> tuple[str, str] | None:
    """Return the change that the run's gate tested, and the relative URL of the gate's report."""
    if (found := change_of(folder)) is None:
        return None
    directory, change = found
    up = [".."] * len(folder.resolve().relative_to(directory).parts)
    return change, "/".join([*up, "report.html"])


def _location(folder: Path) -> str:
    """Return the run's path within the store and its start time, which is parsed from the folder name."""
    parts = folder.resolve().parts
    for number, part in enumerate(parts):
        if found := _STAMP.match(part):
            year, month, day, hour, minute = found.groups()
            # The name of a campaign's run lists the faults that were planned, not those that mattered.
            path = re.sub(r"/runs/0*(\d+)-[^/]+", r"/run \1", "/".join(parts[number - 1 :]))
            return f"{path}, {year}-{month}-{day} {hour}:{minute} UTC"
    return folder.resolve().name


def shown_path(folder: Path) -> str:
    """Return the folder as a command would name it: relative if it is below the current directory, else absolute."""
    resolved = folder.resolve()
    try:
        return resolved.relative_to(Path.cwd()).as_posix()
    except ValueError:
        return resolved.as_posix()


def _spec_of(run: Run) -> RunSpec | None:
    """Return the run's specification; None if ``run.yaml`` is damaged."""
    fields = {key: value for key, value in run.spec.items() if key != "made_by"}
    try:
        return decode(fields, RunSpec, "", known) if run.spec else None
    except UsageError:
        return None


def _replay_command(run: Run, folder: Path) -> str:
    """Return the command that repeats the run in ``folder``, which is ``run`` or its minimized one; "" if none can.

    ``replay`` cannot load objects that only one process had, but the pytest test that made them can make them again.
    """
    spec = _spec_of(run)
    if spec is None or not local_objects(spec):
        return f"splitbrain replay {run_argument(Path(shown_path(folder)))}"
    test = recorded_test(run.made_by)
    return "" if test is None else test.command(shown_path(test.file))


def _repeating_command(run: Run) -> str | None:
    """Return the ``splitbrain test`` command that makes the same run; None if no command can.

    That is so if ``run.yaml`` is damaged, or if it refers to objects that only one process had.
    """
    spec = _spec_of(run)
    if spec is None or local_objects(spec):
        return None
    command = command_of(spec, f"{shown_path(run.folder)}/schedule.yaml")
    return command if len(command) <= COMMAND_MAX else None


def commands(run: Run) -> list[tuple[str, str]]:
    """Return (description, shell command) pairs that reproduce or recheck the run."""
    path = shlex.quote(shown_path(run.folder))
    workload = shlex.quote(str(run.spec.get("workload", "register")))
    found = []
    if replay := _replay_command(run, run.folder):
        what = "Repeat the test" if recorded_test(run.made_by) else "Replay the run and compare the results"
        found.append((what, replay))
    if repeating := _repeating_command(run):
        found.append(("Repeat the run from the command line", repeating))
    # The checker of drivers and checks belongs to no workload, so only the run's directory names it.
    spec = _spec_of(run)
    checked = path if spec is not None and spec.functions else f"{path}/history.jsonl --workload {workload}"
    found.append(("Check the recorded history again", f"splitbrain check {checked}"))
    return found


def _number(n: object) -> str:
    return str(int(n)) if isinstance(n, float) and n.is_integer() else str(n)


def _scheduled_kinds(faults: object) -> list[str]:
    """Return the distinct ``family:shape`` labels of the faults in an explicit schedule."""
    planned = map(mapping, faults) if isinstance(faults, list) else ()
    kinds = (f"{fault.get('family')}:{fault.get('shape')}" for fault in planned if fault)
    return [f"{kind} (explicit schedule)" for kind in dict.fromkeys(kinds)]


def facts(run: Run, operations: Operations, means: Mapping[str, str]) -> list[tuple[str, str]]:
    """Return the run's settings and statistics as (label, text) pairs for display."""
    spec, nodes = run.spec, prose.listing(run.nodes(), 8)
    nemesis = spec.get("nemesis") or _scheduled_kinds(spec.get("faults"))
    made_by = [f"{name} {prose.value('', v)}" for name, v in run.made_by.items() if isinstance(v, str)]
    rows = [
        ("Run", str(spec.get("name", run.folder.name))),
        ("System", str(spec.get("bin") or spec.get("system", "unknown"))),
        ("Planted bug", str(spec.get("bug") or "none")),
        ("Workload", str(spec.get("workload", "unknown"))),
        ("Nemesis", ", ".join(str(name) for name in nemesis) or "none"),
        ("Nodes", f"{spec['nodes']} ({nodes})" if "nodes" in spec else nodes),
        ("Environment", str(spec.get("env", "unknown"))),
        ("Seed", str(spec.get("seed", "unknown"))),
        (
            "Clients",
            f"{run.lanes()} threads, target rate {_number(spec.get('rate', 'unknown'))} operations per second",
        ),
        ("Operations", prose.outcomes(operations.outcomes())),
        ("Recorded", f"{prose.seconds(last_time(operations.history), 1)} s, {len(operations.history):,} ops"),
        ("Recorded with", ", ".join(made_by) or "not recorded"),
    ]
    if means:
        done = [
            f"{what} by {means[family]}" for family in sorted(means) if (what := family_words(family).links)
        ]
        rows.insert(-1, ("Links", "; ".join(done)))
    rows[-1:-1] = _guest_facts(run.folder)
    if isinstance(skipped := run.summary.get("skipped"), list):
        rows.insert(-1, ("Not checked, because not promised", ", ".join(map(str, skipped))))
    options, system = mapping(spec.get("options")), recorded_system(spec, run.made_by)
    if cut_vertices := list(system.cuts(tuple(run.nodes()), mapping(options.get("config")))):
        rows.insert(-1, ("Nodes whose failure would partition the network", prose.listing(cut_vertices, 8)))
    if options:
        rows.insert(-1, ("Options", prose.shorten(prose.compact(options), 300)))
    return rows


def _guest_facts(folder: Path) -> list[tuple[str, str]]:
    """Return what a run in the deterministic guest depends on. A damaged record must not cost the report."""
    with suppress(UsageError):
        if (record := guest_file.read(folder)) is not None:
            return [
                ("Guest", f"Linux {record.kernel} on {record.cpu}; seed {record.seed}, trace {record.trace}")
            ]
    return []


def _turning_point(folder: Path) -> list[str]:
    """Return what branches of the run, and of its smallest version, have shown."""
    found = []
    for directory, opening in ((folder, ""), (folder / FOLDER, "In the smallest run: ")):
        with suppress(UsageError):
            if (record := guest_file.read(directory)) is not None and record.branchings:
                found.append(opening + guest_file.turning_point(record.branchings))
    return found


__getattr__ = old_imports.attributes_of(__name__)
