"""Build the HTML report of a run, including its settings and the commands that replay it."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

import numpy as np

from checkers.columns import NEMESIS
from harness.diagnosis import prose
from harness.diagnosis.case import of_run
from harness.diagnosis.faults import family_words
from harness.diagnosis.operations import Operations, last_time
from harness.diagnosis.run_summary import starvation
from harness.errors import UsageError
from harness.planning.fields import command_of
from harness.planning.spec import RunSpec
from harness.planning.spec import known as spelling_candidates
from harness.report import assets, render
from harness.report.commands import origin
from harness.report.named_failures import named_failures
from harness.report.tested import tested
from harness.storage import guest_file, run_reader, shrunk
from harness.storage.gate_origin import change_of
from harness.storage.provenance import CHECKER_OPTIONS, local_objects, recorded_system, recorded_test
from harness.storage.redaction import Redactor
from harness.storage.run_reader import Run
from harness.storage.store import CAMPAIGN_FILE, RUN_FILE, run_argument
from harness.user_input import decode
from nemeses.phrases import mapping

_STAMP = re.compile(r"(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)\d\dZ")
"""The name of a directory in the store begins with a time of this form, such as 20250131T120000Z."""
COMMAND_MAX = 4_000
"""A command that repeats the run is hidden if it has more characters, as one that lists the operations may."""
LISTED_NODES_MAX = 8
"""A list of nodes names at most this many of them."""
OPTIONS_MAX = 300
"""The text of the run's options is cut to this many characters."""


def run_report(folder_: Path) -> Path:
    """Write a run's ``report.html``, noting missing files, and return its path. Raises UsageError if it is no run."""
    run = run_reader.read(folder_)
    case = of_run(run)
    name = str(run.spec.get("name", run.folder.name))
    redactor = Redactor([run.folder, Path(str(run.made_by.get("folder", "")))], public=run.nodes())
    notes = [*_turning_point_notes(run.folder), *run.notes]
    starved = starvation(run.summary, run.results)
    if starved:
        notes.insert(0, prose.sentence(starved))
    about = render.About(
        title=f"{run.verdict.capitalize()}: {name}, seed {run.spec.get('seed', 'unknown')}",
        place=_location(run.folder),
        parents=_parents(run.folder),
        gate=_gate(run.folder),
        failures=named_failures(run),
        rows=_timeline_rows(run),
        smallest_rows=_timeline_rows(run_reader.read(run.folder / shrunk.FOLDER)) if case.smallest else {},
        checker_options=mapping(run.made_by.get(CHECKER_OPTIONS)),
        commands=commands(run),
        facts=facts(run, case.operations, case.means),
        notes=notes,
        tested=tested(run, redactor),
        redactor=redactor,
        replay_command=_replay_command(run, run.folder) if run.traits.is_simulated else "",
        origin=origin(run.folder),
        directories={
            run_argument(Path(shown_path(run.folder / shrunk.FOLDER))): shrunk.FOLDER,
            run_argument(Path(shown_path(run.folder))): ".",
            shlex.quote(shown_path(run.folder)): ".",
        },
        smallest_directory=shrunk.FOLDER,
        smallest_command=_replay_command(run, run.folder / shrunk.FOLDER),
    )
    return assets.write(folder_ / "report.html", render.draw(case, about))


def _timeline_rows(run: Run) -> dict[str, int]:
    """Map each process to a timeline row: one row per client thread, plus one per process with a non-numeric id."""
    threads = run.lanes()
    history = run.history
    processes = np.unique(history.process).tolist()
    numbered = {str(process): process % threads for process in processes if process >= 0}
    # The column stores a process that has a name as a negative number: -1 for the first name, -2 for the second.
    # The first name is the nemesis, which gets no row.
    named = [str(history.names[-1 - process]) for process in processes if process < NEMESIS]
    return numbered | {name: threads + number for number, name in enumerate(named)}


def _parents(directory: Path) -> list[tuple[str, str]]:
    """Return the names and relative URLs of the reports of the run's campaign, and of the run it was shrunk from."""
    run = directory.resolve()
    is_shrunk = run.name == shrunk.FOLDER and (run.parent / RUN_FILE).is_file()
    original = run.parent if is_shrunk else run
    campaign = original.parent.parent
    # A campaign that is still running has no campaign.json yet, but the name of its directory has a time stamp.
    is_campaign = _STAMP.match(campaign.name) or (campaign / CAMPAIGN_FILE).is_file()
    links = []
    if original.parent.name == "runs" and is_campaign:
        to_original = "../" if is_shrunk else ""
        links.append(("Campaign", f"{to_original}../../report.html"))
    if is_shrunk:
        links.append(("Original run", "../report.html"))
    return links


def _gate(directory: Path) -> tuple[str, str] | None:
    """Return the change that the run's gate tested, and the relative URL of the gate's report."""
    origin = change_of(directory)
    if origin is None:
        return None
    gate_directory, change = origin
    depth = len(directory.resolve().relative_to(gate_directory).parts)
    return change, "../" * depth + "report.html"


def _location(directory: Path) -> str:
    """Return the run's name within the store and its start time, which is parsed from a directory's name."""
    parts = directory.resolve().parts
    for number, part in enumerate(parts):
        if stamp := _STAMP.match(part):
            year, month, day, hour, minute = stamp.groups()
            in_store = "/".join((parts[number - 1], *parts[number + 1 :]))
            # Show a campaign's run by its number. Its name lists the planned faults, not those that mattered.
            path = re.sub(r"/runs/0*(\d+)-[^/]+", r"/run \1", in_store)
            return f"{path}, {year}-{month}-{day} {hour}:{minute} UTC"
    return directory.resolve().name


def shown_path(folder: Path) -> str:
    """Return a path as a command would name it: relative if it is below the current directory, else absolute."""
    resolved = folder.resolve()
    try:
        return resolved.relative_to(Path.cwd()).as_posix()
    except ValueError:
        return resolved.as_posix()


def _spec_of(run: Run) -> RunSpec | None:
    """Return the run's specification; None if ``run.yaml`` is damaged."""
    if not run.spec:
        return None
    fields = {key: value for key, value in run.spec.items() if key != "made_by"}
    try:
        return decode(fields, RunSpec, source="", fields=spelling_candidates)
    except UsageError:
        return None


def _replay_command(run: Run, folder: Path) -> str:
    """Return the command that repeats the run in ``folder`` (``run`` or its minimized version), or "" if none can.

    ``replay`` cannot load objects that existed only in the process of the run, such as a test's local functions.
    The command for such a run repeats the pytest test that created them.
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
    pairs = []
    if replay := _replay_command(run, run.folder):
        what = "Repeat the test" if recorded_test(run.made_by) else "Replay the run and compare the results"
        pairs.append((what, replay))
    if repeating := _repeating_command(run):
        pairs.append(("Repeat the run from the command line", repeating))
    # A run with drivers or checks has a checker that no workload names, so it is checked by its whole directory.
    spec = _spec_of(run)
    has_functions = spec is not None and spec.functions
    checked = path if has_functions else f"{path}/history.jsonl --workload {workload}"
    pairs.append(("Check the recorded history again", f"splitbrain check {checked}"))
    return pairs


def _number(value: object) -> str:
    """Return a value as text, without the ".0" of a whole number."""
    return str(int(value)) if isinstance(value, float) and value.is_integer() else str(value)


def _scheduled_kinds(faults: object) -> list[str]:
    """Return the distinct ``family:shape`` labels of the faults in an explicit schedule."""
    if not isinstance(faults, list):
        return []
    planned = [mapping(fault) for fault in faults]
    kinds = (f"{fault.get('family')}:{fault.get('shape')}" for fault in planned if fault)
    return [f"{kind} (explicit schedule)" for kind in dict.fromkeys(kinds)]


def facts(run: Run, operations: Operations, means: Mapping[str, str]) -> list[tuple[str, str]]:
    """Return the run's settings and statistics as (label, text) pairs for display.

    ``means`` names the mechanism by which each type of network fault was injected.
    """
    spec = run.spec
    nodes = prose.listing(run.nodes(), LISTED_NODES_MAX)
    nemesis = spec.get("nemesis") or _scheduled_kinds(spec.get("faults"))
    made_by = [
        f"{name} {prose.value('', value)}" for name, value in run.made_by.items() if isinstance(value, str)
    ]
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
    ]
    if means:
        rows.append(("Links", _link_faults(means)))
    rows += _guest_facts(run.folder)
    skipped = run.summary.get("skipped")
    if isinstance(skipped, list):
        rows.append(("Not checked, because not promised", ", ".join(map(str, skipped))))
    options = mapping(spec.get("options"))
    system = recorded_system(spec, run.made_by)
    cut_vertices = list(system.cuts(tuple(run.nodes()), mapping(options.get("config"))))
    if cut_vertices:
        listed = prose.listing(cut_vertices, LISTED_NODES_MAX)
        rows.append(("Nodes whose failure would partition the network", listed))
    if options:
        rows.append(("Options", prose.shorten(prose.compact(options), OPTIONS_MAX)))
    rows.append(("Recorded with", ", ".join(made_by) or "not recorded"))
    return rows


def _link_faults(means: Mapping[str, str]) -> str:
    """Describe what each type of network fault did to the links. ``means`` names the mechanism of each type."""
    descriptions = []
    for family in sorted(means):
        effect = family_words(family).links
        if effect:
            descriptions.append(f"{effect} by {means[family]}")
    return "; ".join(descriptions)


def _guest_facts(directory: Path) -> list[tuple[str, str]]:
    """Return what a run in the deterministic guest depends on. A damaged record is left out of the report."""
    with suppress(UsageError):
        record = guest_file.read(directory)
        if record is not None:
            return [
                ("Guest", f"Linux {record.kernel} on {record.cpu}; seed {record.seed}, trace {record.trace}")
            ]
    return []


def _turning_point_notes(run_directory: Path) -> list[str]:
    """Return a note on when the failure became inevitable, for the run and its minimized version, if that is known.

    It is known if the run was branched in the deterministic guest.
    """
    notes = []
    for directory, opening in ((run_directory, ""), (run_directory / shrunk.FOLDER, "In the smallest run: ")):
        with suppress(UsageError):
            record = guest_file.read(directory)
            if record is not None and record.branchings:
                notes.append(opening + guest_file.turning_point(record.branchings))
    return notes
