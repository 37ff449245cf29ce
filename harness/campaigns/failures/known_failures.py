"""Stores the failures found by earlier campaigns, each with a minimal reproducer that later campaigns run first.

Each failure has a directory ``store/known/<system>/<anomaly signature>/`` containing ``run.yaml``, ``schedule.yaml``,
``test_shrunk.py`` and ``known.json``.

A failure is retried only if some run of the campaign uses the same ``config`` and ``image`` as the original run. This
comparison ignores settings that a hunt randomizes, unless the campaign sets them explicitly.

A recurring failure fails a campaign only if the campaign *covers* it. A campaign covers a failure if one of its
runs is expected to be valid and has the same system and workload. That run must also include all the fault types,
checkers and options of the shrunk failure, except the number of keys, which shrinking lowers. A hunt covers every
failure that it could have generated itself.
"""

from __future__ import annotations

import shutil
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Literal

import msgspec
from msgspec.structs import replace

from harness.campaigns.failures.distinct_failures import Distinct, distinct
from harness.campaigns.results.recurrence import Recurrence
from harness.diagnosis.identity import Identity
from harness.errors import UsageError, nearest
from harness.executing.entries.journal_entry import Entry
from harness.executing.planned_run import Planned
from harness.planning.guest import attempt
from harness.planning.random_settings import drawn_settings
from harness.planning.spec import VERSION_FIELDS, RunSpec
from harness.planning.system_registry import under_test
from harness.running.replay import SCHEDULE_FILE, load_spec
from harness.shrinking.real_candidates import KEY_OPTIONS
from harness.shrinking.real_search import REPEATS
from harness.shrinking.regression import FILE as TEST_FILE
from harness.shrinking.regression import regression
from harness.shrinking.same_failure import other_failures
from harness.shrinking.search import as_played, shrunk_directory
from harness.storage.shrunk import read_shrunk
from harness.storage.store import RUN_FILE, Store, slug, write_atomic

KNOWN_DIRECTORY = "known"
"""This names the store's directory of known failures, and the group and directory of their reruns in a campaign."""
KNOWN_FILE = "known.json"
FIRST_RERUN_NUMBER = -1_000_000
"""The number of the first run that tries a known failure. The next ones count downwards: -1,000,001 and so on."""
KNOWN_MAX = 20
"""This many failures of one system are retried. Those that still recur come first, then the newest."""


class Known(msgspec.Struct, kw_only=True):
    """The content of ``known.json``, which describes a known failure.

    ``repeats`` is the number of attempts to reproduce it (more than one on real clusters). ``found`` is when it
    was first seen. ``gone`` is when it stopped reproducing, or empty if it still does.
    """

    format: Literal[1] = 1
    sign: str
    found: str
    gone: str = ""
    repeats: int = 1
    identity: Identity | None = None

    @property
    def failure(self) -> Identity:
        """The failure's identity. Earlier releases stored only a signature, which matches any failure that has it."""
        return self.identity or Identity(self.sign)


class KnownFailure(msgspec.Struct, kw_only=True):
    """A failure from an earlier campaign. ``spec`` reproduces it; ``name`` is its path under ``store/known/``."""

    name: str
    known: Known
    spec: RunSpec


def _title(spec: RunSpec) -> str:
    return _system_title(spec.bin or spec.system, spec.bug)


def _system_title(system: str, bug: str | None, programs: Container[str] = ()) -> str:
    """Return a system's name with its planted bug. A path is cut to its file name, unless it is in ``programs``."""
    name = system if system in programs else Path(system).name
    return f"{name} with {bug}" if bug else name


def _directory_for(store: Store, spec: RunSpec, identity: Identity) -> tuple[Path, KnownFailure | None]:
    """Return the directory for a failure, and the failure that is already stored there, if any.

    The same failure under other settings gets a directory of its own.
    """
    taken = {store.root / KNOWN_DIRECTORY / failure.name: failure for failure in failures(store)}
    for directory, failure in taken.items():
        if failure.known.failure.matches(identity) and _same_subject(spec, failure.spec):
            return directory, failure
    preferred = store.root / KNOWN_DIRECTORY / slug(_title(spec)) / slug(identity.sign)
    directory = preferred
    suffix = 1
    while directory in taken:
        suffix += 1
        directory = preferred.with_name(f"{preferred.name}.{suffix}")
    return directory, None


def failures(store: Store) -> Iterator[KnownFailure]:
    """Yield the failures that earlier campaigns saved in ``store``, skipping unreadable ones."""
    root = store.root / KNOWN_DIRECTORY
    for path in sorted(root.glob(f"*/*/{KNOWN_FILE}")):
        with suppress(OSError, msgspec.MsgspecError, UsageError):
            known = msgspec.json.decode(path.read_bytes(), type=Known)
            spec, _ = load_spec(path.parent)
            yield KnownFailure(name=path.parent.relative_to(root).as_posix(), known=known, spec=spec)


def drop(store: Store, name: str) -> None:
    """Forget a known failure. Raises UsageError if there is none of that name."""
    names = [failure.name for failure in failures(store)]
    if name not in names:
        raise UsageError(f"known: there is no known failure named {name!r}{nearest(name, names)}")
    shutil.rmtree(store.root / KNOWN_DIRECTORY / name)


def same_system(one: RunSpec, other: RunSpec) -> bool:
    fields = ("system", "bin", "args", "bug", *VERSION_FIELDS)
    return all(getattr(one, field) == getattr(other, field) for field in fields)


def covers(spec: RunSpec, failure: RunSpec) -> bool:
    """Return whether ``spec`` has ``failure``'s system and workload, and its fault types, checkers and options."""
    # Shrinking lowers the number of keys, so these options need not match.
    key_count_prefixes = tuple(f"workload.{name}=" for name in KEY_OPTIONS)
    required_options = {option for option in settings(failure) if not option.startswith(key_count_prefixes)}
    return (
        same_system(spec, failure)
        and spec.workload == failure.workload
        and families(failure) <= families(spec)
        and set(failure.checkers) <= set(spec.checkers)
        and required_options <= set(settings(spec))
    )


def families(spec: RunSpec) -> set[str]:
    """Return the fault types of a run, such as ``kill`` for ``kill:leader``."""
    return {name.partition(":")[0] for name in spec.disturbances()}


def settings(spec: RunSpec) -> Iterator[str]:
    """Yield the run's options as ``name=value`` strings, with dotted names for nested options."""
    for name, value in spec.options.items():
        if isinstance(value, dict):
            yield from (f"{name}.{key}={inner!r}" for key, inner in value.items())
        else:
            yield f"{name}={value!r}"


def of_systems(store: Store, specs: Iterable[RunSpec]) -> list[KnownFailure]:
    """Return the known failures that a campaign with these ``specs`` should rerun."""
    known = list(failures(store))
    if not known:
        return []
    # Most runs differ only in what does not matter here, so one of each setup is enough.
    spec_by_setup = {}
    for spec in specs:
        system = [spec.system, spec.bin, spec.args, spec.bug, spec.version, spec.upgrade_from]
        spec_by_setup[msgspec.json.encode([system, spec.env, _config(spec)])] = spec
    wanted = [
        failure for failure in known if any(_can_rerun(spec, failure.spec) for spec in spec_by_setup.values())
    ]
    return [failure for failure in wanted if failure in _most_urgent(wanted, failure.spec)]


def _most_urgent(known: Iterable[KnownFailure], spec: RunSpec) -> list[KnownFailure]:
    """Return at most ``KNOWN_MAX`` failures of a system. The others stay in the store."""
    of_system = [failure for failure in known if same_system(failure.spec, spec)]
    of_system.sort(key=lambda failure: (not failure.known.gone, failure.known.found))
    return of_system[-KNOWN_MAX:]


def _can_rerun(spec: RunSpec, failure: RunSpec) -> bool:
    """Return whether ``spec`` has the system and settings of ``failure``, and its environment if that is real."""
    if not _same_subject(spec, failure):
        return False
    if not failure.simulated and failure.env != spec.env:
        return False
    failure_config = _config(failure)
    return all(failure_config.get(name, value) == value for name, value in _config(spec).items())


def _same_subject(one: RunSpec, other: RunSpec) -> bool:
    """Return whether two runs test the same system with the same settings, apart from those that a hunt draws."""
    if not same_system(one, other) or one.options.get("image") != other.options.get("image"):
        return False
    ours, theirs = _config(one), _config(other)
    differing = {name for name in {*ours, *theirs} if ours.get(name) != theirs.get(name)}
    return not differing or differing <= drawn_settings(under_test(one))


def _config(spec: RunSpec) -> dict[str, Any]:
    config = spec.options.get("config")
    return config if isinstance(config, dict) else {}


def _attempts(spec: RunSpec) -> int:
    """Return how many times to try to reproduce a failure: once in simulation, several times on a real cluster."""
    return 1 if spec.simulated else REPEATS


def plan_reruns(known: Sequence[KnownFailure]) -> list[Planned]:
    """Plan the runs that try to reproduce known failures. Once one reproduces, its other attempts are skipped."""
    return [
        Planned(
            number=FIRST_RERUN_NUMBER - REPEATS * index - repeat,
            cell=_rerun_cell(index),
            group=KNOWN_DIRECTORY,
            expect="invalid",
            spec=attempt(failure.spec, repeat),
            signs=[failure.known.sign],
        )
        for index, failure in enumerate(known)
        for repeat in range(_attempts(failure.spec))
    ]


def _rerun_cell(index: int) -> int:
    """Return the cell of a known failure's reruns. It is negative, so that no planned run has it."""
    return -1 - index


def recurrences(
    known: Sequence[KnownFailure],
    entries: Iterable[Entry],
    runs: Iterable[Entry],
    is_covered: Callable[[RunSpec], bool],
    now: str,
    programs: Mapping[str, str] = {},
) -> list[Recurrence]:
    """Return the status of each known failure, followed by a status for each new failure.

    ``entries`` are the reruns of the known failures, and ``runs`` are the campaign's own runs. ``programs`` has the
    campaign's name for each ``bin``.
    """
    reruns_by_cell: dict[int, list[Entry]] = {}
    for entry in entries:
        reruns_by_cell.setdefault(entry.cell, []).append(entry)
    kinds = _distinct_per_system(runs)
    new_kinds = list(kinds)
    statuses = []
    for index, failure in enumerate(known):
        reruns = reruns_by_cell.get(_rerun_cell(index), [])
        reproducing = [rerun for rerun in reruns if rerun.caught and not _shows_other_failure(rerun, failure)]
        # A rerun that fails in another way may hide the known failure, which then cannot be called gone.
        masking = [rerun for rerun in reruns if rerun.caught and _shows_other_failure(rerun, failure)]
        system = programs.get(failure.spec.bin or "") or failure.spec.bin or failure.spec.system
        title = _system_title(system, failure.spec.bug, programs.values())
        same_kinds = [kind for kind in kinds if _is_known(kind, failure, title, programs.values())]
        new_kinds = [kind for kind in new_kinds if kind not in same_kinds]
        runs_showing_it = [*reproducing, *(kind.example for kind in same_kinds)]
        status = Recurrence(
            state="again",
            name=failure.name,
            sign=failure.known.sign,
            description=str(failure.known.failure),
            system=title,
            workload=failure.spec.workload,
            since=failure.known.found,
            counts=is_covered(failure.spec),
            folder=runs_showing_it[0].folder if runs_showing_it else "",
        )
        if not status.folder:
            was_checked = any(not rerun.has_error for rerun in reruns)
            status.state = "gone" if was_checked and not masking else "untried"
            status.since = failure.known.gone or now
        statuses.append(status)
        if masking:
            other_failure = _new_recurrence(masking[0], programs.values())
            statuses.append(replace(other_failure, name=failure.name, counts=status.counts))
    return [*statuses, *(_new_recurrence(kind.example, programs.values()) for kind in new_kinds)]


def _shows_other_failure(rerun: Entry, failure: KnownFailure) -> bool:
    """Return whether a rerun has the anomaly of a known failure, but with other requests or another error."""
    known = failure.known
    return any(known.sign in shown.signs and shown.contradicts(known.failure) for shown in rerun.failures)


def _is_known(kind: Distinct, failure: KnownFailure, title: str, programs: Container[str]) -> bool:
    run = kind.example
    if _system_title(run.system, run.bug, programs) != title:
        return False
    return any(failure.known.failure.matches(form) for form in kind.forms)


def _new_recurrence(run: Entry, programs: Container[str]) -> Recurrence:
    return Recurrence(
        state="new",
        sign=run.sign,
        description=str(run.failures[0]),
        system=_system_title(run.system, run.bug, programs),
        workload=run.workload,
        folder=run.folder,
    )


def _distinct_per_system(runs: Iterable[Entry]) -> list[Distinct]:
    """Return the distinct unexpected failures of each system."""
    by_system: dict[tuple[str, str | None], list[Entry]] = {}
    for run in runs:
        if run.standing == "invalid":
            by_system.setdefault((run.system, run.bug), []).append(run)
    return [kind for failed_runs in by_system.values() for kind in distinct(failed_runs)]


def first_of_each_kind(runs: Iterable[Entry]) -> list[Entry]:
    """Return a run for each distinct unexpected failure. Its entry names only that failure."""
    return [kind.example for kind in _distinct_per_system(runs)]


def remember(
    store: Store, campaign: Path, runs: Sequence[Entry], outcomes: Sequence[Recurrence], now: str
) -> None:
    """Save a campaign's new failures (minimised, if available), and whether each known one still reproduces."""
    status_by_name = {status.name: status for status in outcomes if status.state != "new"}
    for failure in failures(store):
        status = status_by_name.get(failure.name)
        if status is None or status.state == "untried":
            continue
        if status.state == "gone":
            failure.known.gone = status.since
        elif status.folder.startswith(f"{KNOWN_DIRECTORY}/"):  # Its stored reproducer still works.
            failure.known.gone = ""
        else:
            # Only a planned run showed it. Marking the stored reproducer as gone lets that run replace it below.
            failure.known.gone = now
        known_file = store.root / KNOWN_DIRECTORY / failure.name / KNOWN_FILE
        write_atomic(known_file, msgspec.json.encode(failure.known))
    found = [(campaign / run.folder, run.failures[0]) for run in first_of_each_kind(runs)]
    # Shrinking may have met further failures. They come last, so that a minimized run of the same one is preferred.
    found += [other for directory, _ in found for other in other_failures(directory)]
    for directory, identity in found:
        with suppress(OSError, UsageError):  # skip runs whose files were deleted
            _store_failure(store, directory, identity, now)


def _store_failure(store: Store, run: Path, identity: Identity, now: str) -> None:
    smallest = shrunk_directory(run, identity)
    shrunk = read_shrunk(smallest)
    source = run if shrunk is None else smallest
    signature = identity.sign if shrunk is None else shrunk.sign
    stored_spec, _ = load_spec(source)
    spec = as_played(stored_spec, source)  # It gets the recorded schedule in place of random faults.
    directory, old = _directory_for(store, spec, identity)
    if old is not None and not old.known.gone:
        return
    repeats = _attempts(spec)
    found = now if old is None else old.known.found
    directory.mkdir(parents=True, exist_ok=True)
    write_atomic(directory / RUN_FILE, msgspec.yaml.encode(spec))
    shutil.copyfile(source / SCHEDULE_FILE, directory / SCHEDULE_FILE)
    write_atomic(directory / TEST_FILE, regression(spec, signature, repeats))
    write_atomic(
        directory / KNOWN_FILE,
        msgspec.json.encode(Known(sign=signature, found=found, repeats=repeats, identity=identity)),
    )
