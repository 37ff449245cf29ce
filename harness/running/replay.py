"""Repeats a run with the same plan and seed. A simulated run must produce byte-identical output.

A difference means nondeterminism in the harness (wall clock, set order, memory addresses), unless the run was
recorded by a different build; ``run.yaml`` identifies the build.
"""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, chdir, contextmanager, nullcontext
from itertools import zip_longest
from pathlib import Path
from typing import Any

import msgspec

from checkers.result import Result, Verdict
from harness.diagnosis.identity import Identity, stored_identities
from harness.diagnosis.run_summary import why
from harness.errors import UsageError, one_line
from harness.planning.guest import attempt
from harness.planning.spec import EnvName, RunSpec, known
from harness.planning.traits import traits_of
from harness.storage import guest_file, node_data, provenance
from harness.storage.earlier_runs import upgrade_results
from harness.storage.store import DROPPED, RESULTS_FILE, RUN_FILE, SUMS_FILE, Store, file_sha256, read_sums
from harness.storage.supplied_secrets import Redacted, read_redacted
from harness.user_input import decode
from nemeses.schedule import Schedule
from splitbrain_io.user_files import load_yaml
lazy from harness.planning.plan import Plan, make_plan
lazy from harness.running import run as running

SCHEDULE_FILE = "schedule.yaml"
COMPARED = (SCHEDULE_FILE, *DROPPED)
"""files of a simulated run that must come out the same: its plan and its record"""

LINE_MAX = 400
"""characters of a differing line that are shown"""

_movers: list[Callable[[Any], Any]] = []


class Difference(msgspec.Struct, kw_only=True):
    """The first differing line between a recorded run and its replay. ``line`` counts from 1; a missing line is
    empty.

    ``time_ns`` is the virtual time of that line, if it has one. ``agreed_step`` is the last simulation step at
    which both traces match, and ``agreed_hash`` the state hash at that step.
    """

    file: str
    line: int
    recorded: str
    replayed: str
    time_ns: int | None = None
    agreed_step: int | None = None
    agreed_hash: int | None = None
    agreed_time_ns: int | None = None


class Replayed(msgspec.Struct, kw_only=True):
    """The outcome of a replay. ``identical`` is None for real clusters outside the guest, which never repeat exactly.

    ``sums`` maps each output file to its SHA-256. ``restored`` lists the deleted files of the original run that the
    replay recreated. ``other_build`` is true if the original run used a different version of Splitbrain.
    """

    spec: RunSpec
    recorded: Verdict | None
    replayed: Verdict
    identical: bool | None
    sums: dict[str, str] = {}
    difference: Difference | None = None
    differing: list[str] = []
    restored: list[str] = []
    other_build: bool = False
    folder: str = ""
    found: str = ""
    """the reason for the verdict of the replay"""
    results: list[Result] = []
    """the results of the replay, one for each checker"""
    failures: list[Identity] = []
    changed_inputs: list[str] = []
    """what a guest has taken from its host that differs from the recorded run"""


def load_spec(folder: Path) -> tuple[RunSpec, dict[str, Any]]:
    """Read ``run.yaml`` in ``folder``. Return the specification and the build information (``made_by``)."""
    path = folder / RUN_FILE
    data = load_yaml(path, "a run's run.yaml file")
    if not isinstance(data, dict):
        raise UsageError(f"{path}: not a valid run.yaml: expected a mapping")
    for move in _movers:
        data = move(data)
    made_by = data.pop("made_by", None)
    spec = decode(data, RunSpec, str(path), known)
    return spec, made_by if isinstance(made_by, dict) else {}


@contextmanager
def moving_paths(move: Callable[[Any], Any]) -> Iterator[None]:
    """During the block, ``load_spec`` lets ``move`` replace another machine's paths in what it has read."""
    _movers.append(move)
    try:
        yield
    finally:
        _movers.pop()


def in_original_directory(made_by: dict[str, Any]) -> AbstractContextManager[None]:
    """Temporarily change to the original run's working directory, so that its relative paths resolve."""
    folder = made_by.get("folder")
    return chdir(folder) if isinstance(folder, str) and Path(folder).is_dir() else nullcontext()


def changed_files(made_by: dict[str, Any]) -> list[str]:
    """Return the user files listed in ``made_by`` that were modified or deleted since the run."""
    files, folder = made_by.get("files"), Path(str(made_by.get("folder", "")))
    if not isinstance(files, dict):
        return []
    folder = folder if folder.is_dir() else Path()  # the replay then runs here
    return [name for name, digest in files.items() if file_sha256(folder / name) != digest]


def recorded_verdict(folder: Path) -> Verdict | None:
    """Return the verdict from a run's ``results.json``, or None if it has none."""
    try:
        data: Any = msgspec.json.decode((folder / RESULTS_FILE).read_bytes())
        found: Verdict = msgspec.convert(data["verdict"], Verdict)
    except OSError, msgspec.MsgspecError, KeyError, TypeError:
        return None
    return found


def recorded_results(folder: Path) -> list[Result]:
    """Return the checkers' results from a run's ``results.json``. Raises UsageError if it has none."""
    try:
        found = msgspec.json.decode((folder / RESULTS_FILE).read_bytes())
        return upgrade_results(msgspec.convert(found["results"], list[Result]))
    except (OSError, msgspec.MsgspecError, KeyError, TypeError) as e:
        raise UsageError(
            f"{folder / RESULTS_FILE}: no results found; the run may not have been checked"
        ) from e


def recorded_failures(folder: Path) -> list[Identity]:
    """Return the failures of a stored run, the worst first. Raises UsageError if it has no results."""
    results = recorded_results(folder)
    summary = msgspec.json.decode((folder / RESULTS_FILE).read_bytes()).get("summary")
    return stored_identities(results, summary if isinstance(summary, dict) else {})


def replay(
    folder: Path, store: Store, env: EnvName | None = None, timing: int = 0, other: RunSpec | None = None
) -> Replayed:
    """Repeat the run in ``folder``.

    A replay of a simulation is compared with the original. If a real cluster is involved, the replay is stored as a
    new run. ``env`` overrides the environment in which the recorded faults are executed. In the guest, a
    ``timing`` other than 0 replaces the run's own. ``other`` is the same run on another version of its system.
    """
    spec, made_by = load_spec(folder)
    recorded_in = spec.env
    spec = msgspec.structs.replace(other or spec, env=env or recorded_in)
    real = other is not None or not spec.simulated or not traits_of(recorded_in).is_simulated
    other_build = _is_other_build(made_by)
    planned = recorded_plan(folder, spec.env, other)
    planned.spec = attempt(planned.spec, timing)
    recorded = recorded_verdict(folder)
    if real:
        live = store.new(spec.name, spec.seed, latest=False)
        with node_data.trimming_afterwards(store, live):
            outcome = running.execute(planned, live)
        result = Replayed(
            spec=spec,
            recorded=recorded,
            replayed=outcome.verdict,
            identical=None,
            folder=str(live),
            found=why(outcome.results, outcome.verdict),
            results=outcome.results,
            failures=outcome.failures,
        )
        if not timing and other is None:
            _compare_guests(folder, live, result)
        return result
    with tempfile.TemporaryDirectory(prefix="splitbrain-replay-") as scratch:
        again = Path(scratch)
        outcome = running.execute(planned, again, report=False)
        result = Replayed(
            spec=spec,
            recorded=recorded,
            replayed=outcome.verdict,
            identical=True,
            sums={name: file_sha256(again / name) for name in COMPARED},
            other_build=other_build,
            folder=str(folder),
            results=outcome.results,
            failures=outcome.failures,
        )
        compare(folder, again, result)
    return result


def _compare_guests(folder: Path, again: Path, result: Replayed) -> None:
    """If both runs were made in a guest, store in ``result`` whether they are the same, and which inputs differ."""
    recorded, now = guest_file.read(folder), guest_file.read(again)
    if recorded is None or now is None:
        return
    result.identical = recorded.is_repeated_by(now)
    result.sums = {guest_file.TRACE: now.trace}
    result.changed_inputs = guest_file.changed_inputs(recorded, now)
    if not result.identical:
        result.changed_inputs += guest_file.other_differences(recorded, now)


def recorded_plan(folder: Path, env: EnvName | None = None, other: RunSpec | None = None) -> Plan:
    """Return the plan that repeats the run in ``folder``, in its own environment or in ``env``."""
    spec, made_by = load_spec(folder)
    again = msgspec.structs.replace(other or spec, env=env or spec.env)
    if again.traits.is_guest and (record := guest_file.read(folder)) is not None:
        return make_plan(again, record.schedule)
    # If Splitbrain's sources have changed, the same seed may generate different faults, so reuse the recorded
    # schedule.
    is_drawn = spec.simulated and again.simulated and other is None and not _is_other_build(made_by)
    return make_plan(again, None if is_drawn else _schedule(folder))


def _is_other_build(made_by: dict[str, Any]) -> bool:
    return provenance.made_by().get("sources") != made_by.get("sources")


def _schedule(folder: Path) -> Schedule | None:
    """Read the recorded faults; None if the run ended before they were written."""
    path = folder / SCHEDULE_FILE
    if not path.is_file():
        return None
    try:
        return Schedule.load(path)
    except (ValueError, OSError) as e:
        raise UsageError(one_line(str(e) if str(path) in str(e) else f"{path}: {e}")) from e


def compare(folder: Path, again: Path, result: Replayed) -> None:
    """Compare the original run in ``folder`` with its replay in ``again``, and store the differences in ``result``.

    If an original file was deleted, its saved SHA-256 is used instead; on a match, the file is restored from the
    replay.
    """
    sums = read_sums(folder)
    unredacted = {name: value for name, value in (read_redacted(folder) or Redacted()).sums.items() if value}
    for name in COMPARED:
        kept = (folder / name).is_file()
        known = file_sha256(folder / name) if kept else sums.get(name, "")
        if not known and (folder / SUMS_FILE).is_file() and not (again / name).is_file():
            continue
        if not known:
            raise UsageError(
                f"{folder / name}: the file is missing and {SUMS_FILE} has no checksum for it, so there is "
                "nothing to compare"
            )
        if result.sums[name] in (known, unredacted.get(name, known)):
            if not kept:
                shutil.copyfile(again / name, folder / name)
                result.restored.append(name)
            continue
        result.identical = False
        result.differing.append(name)
        found = first_difference(folder, again, name) if kept else None
        earlier = result.difference is None or (
            found and (found.time_ns or 0) < (result.difference.time_ns or 0)
        )
        if found and earlier:
            result.difference = found


def first_difference(folder: Path, again: Path, name: str) -> Difference | None:
    """Find the first line in which two versions of a file differ; None if they are the same."""
    with (folder / name).open("rb") as left, (again / name).open("rb") as right:
        pairs = enumerate(zip_longest(left, right, fillvalue=b""), 1)
        number, (one, two) = next((pair for pair in pairs if pair[1][0] != pair[1][1]), (0, (b"", b"")))
    if not number:
        return None
    time = _field(one, "time")
    found = Difference(
        file=name,
        line=number,
        recorded=_shown(one),
        replayed=_shown(two),
        time_ns=time if time is not None else _field(two, "time"),
    )
    for last in _common(folder / "trace.jsonl", again / "trace.jsonl"):
        if (
            name != "trace.jsonl"
            and found.time_ns is not None
            and (_field(last, "time") or 0) > found.time_ns
        ):
            break
        found.agreed_step, found.agreed_hash = _field(last, "step"), _field(last, "hash")
        found.agreed_time_ns = _field(last, "time")
    return found


def _common(left: Path, right: Path) -> Iterator[bytes]:
    """Yield the leading lines that two files share."""
    if left.is_file() and right.is_file():
        with left.open("rb") as one, right.open("rb") as two:
            for line, other in zip(one, two, strict=False):
                if line != other:
                    return
                yield line


def _shown(line: bytes) -> str:
    text = line.decode(errors="replace").rstrip("\n")
    return text if len(text) <= LINE_MAX else text[:LINE_MAX] + "..."


def _field(line: bytes, name: str) -> int | None:
    try:
        value: Any = msgspec.json.decode(line).get(name)
    except msgspec.MsgspecError, AttributeError:
        return None
    return value if isinstance(value, int) else None
