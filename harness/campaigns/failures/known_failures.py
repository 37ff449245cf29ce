"""Stores the failures found by earlier campaigns, each with a minimal reproducer that later campaigns run first.

Each failure has a folder ``store/known/<system>/<anomaly signature>/`` containing ``run.yaml``, ``schedule.yaml``,
``test_shrunk.py`` and ``known.json``.

A failure is retried only if some run of the campaign uses the same ``config`` and ``image`` as the original run. This
comparison ignores settings that a hunt randomizes, unless the campaign sets them explicitly.

A recurring failure counts toward the gate only if the campaign *covers* it. A campaign covers a failure if one of its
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

from harness.campaigns.defining.campaign import Planned
from harness.campaigns.failures.distinct_failures import Distinct, distinct
from harness.campaigns.results.journal_entry import Entry
from harness.campaigns.results.recurrence import Recurrence
from harness.diagnosis.identity import Identity
from harness.errors import UsageError, nearest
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

PLACE = "known"
KNOWN_FILE = "known.json"
FIRST = -1_000_000
"""The number of the first run that tries a known failure. The next ones count downwards: -1,000,001 and so on."""
KNOWN_MAX = 20
"""how many failures of one system are kept; those that no longer show are dropped first, then the oldest"""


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
        """What tells it from other failures. One that an earlier release stored matches all with its sign."""
        return self.identity or Identity(self.sign)


class KnownFailure(msgspec.Struct, kw_only=True):
    """A failure from an earlier campaign. ``spec`` reproduces it; ``name`` is its path under ``store/known/``."""

    name: str
    known: Known
    spec: RunSpec


def _title(spec: RunSpec) -> str:
    return _named(spec.bin or spec.system, spec.bug)


def _named(system: str, bug: str | None, programs: Container[str] = ()) -> str:
    """Name a system by its file name, unless it already is the campaign's name for one of its ``programs``."""
    name = system if system in programs else Path(system).name
    return f"{name} with {bug}" if bug else name


def _folder(store: Store, spec: RunSpec, identity: Identity) -> tuple[Path, KnownFailure | None]:
    """Return the folder for a failure, and the failure that is in it. Other settings get a folder of their own."""
    taken = {store.root / PLACE / failure.name: failure for failure in failures(store)}
    first = store.root / PLACE / slug(_title(spec)) / slug(identity.sign)
    folders = [first, *(first.with_name(f"{first.name}.{n}") for n in range(2, len(taken) + 2))]
    for folder, failure in taken.items():
        if failure.known.failure.matches(identity) and _same_subject(spec, failure.spec):
            return folder, failure
    return next(folder for folder in folders if folder not in taken), None


def failures(store: Store) -> Iterator[KnownFailure]:
    """Yield the failures that earlier campaigns saved in ``store``, skipping unreadable ones."""
    root = store.root / PLACE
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
    shutil.rmtree(store.root / PLACE / name)


def same_system(one: RunSpec, other: RunSpec) -> bool:
    fields = ("system", "bin", "args", "bug", *VERSION_FIELDS)
    return all(getattr(one, field) == getattr(other, field) for field in fields)


def asks(spec: RunSpec, failure: RunSpec) -> bool:
    """Return whether ``spec`` has ``failure``'s system and workload, and all its families, checkers and options."""
    shrinkable = tuple(f"workload.{name}=" for name in KEY_OPTIONS)
    return (
        same_system(spec, failure)
        and spec.workload == failure.workload
        and families(failure) <= families(spec)
        and set(failure.checkers) <= set(spec.checkers)
        and {one for one in settings(failure) if not one.startswith(shrinkable)} <= set(settings(spec))
    )


def families(spec: RunSpec) -> set[str]:
    return {name.partition(":")[0] for name in spec.disturbances()}


def settings(spec: RunSpec) -> Iterator[str]:
    """Yield the run's options as ``name=value`` strings, with dotted names for nested options."""
    for name, value in spec.options.items():
        if isinstance(value, dict):
            yield from (f"{name}.{key}={inner!r}" for key, inner in value.items())
        else:
            yield f"{name}={value!r}"


def of_systems(store: Store, specs: Iterable[RunSpec]) -> list[KnownFailure]:
    """Return the known failures whose settings and, unless simulated, environment some run in ``specs`` has."""
    known = list(failures(store))
    if not known:
        return []
    places = {
        msgspec.json.encode([s.system, s.bin, s.args, s.bug, s.version, s.upgrade_from, s.env, _config(s)]): s
        for s in specs
    }.values()
    return [failure for failure in known if any(_replays(spec, failure.spec) for spec in places)]


def _replays(spec: RunSpec, failure: RunSpec) -> bool:
    theirs = _config(failure)
    return (
        _same_subject(spec, failure)
        and (failure.simulated or failure.env == spec.env)
        and all(theirs.get(name, value) == value for name, value in _config(spec).items())
    )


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


def tries(known: Sequence[KnownFailure]) -> list[Planned]:
    """Plan the runs that try to reproduce known failures. Once one reproduces, its other attempts are skipped."""
    return [
        Planned(
            FIRST - REPEATS * number - repeat,
            -1 - number,
            PLACE,
            "invalid",
            attempt(one.spec, repeat),
            [one.known.sign],
        )
        for number, one in enumerate(known)
        for repeat in range(_attempts(one.spec))
    ]


def recurrences(
    known: Sequence[KnownFailure],
    entries: Iterable[Entry],
    runs: Iterable[Entry],
    asked: Callable[[RunSpec], bool],
    now: str,
    programs: Mapping[str, str] = {},
) -> list[Recurrence]:
    """Return each known failure's status, from its attempts in ``entries``, then the new failures in ``runs``.

    ``programs`` has the campaign's name for each ``bin``.
    """
    tried: dict[int, list[Entry]] = {}
    for entry in entries:
        tried.setdefault(-1 - entry.cell, []).append(entry)
    kinds = _kinds(runs)
    new = list(kinds)
    found = []
    for number, one in enumerate(known):
        made = tried.get(number, [])
        own = next((entry for entry in made if entry.caught and not _shows_another(entry, one)), None)
        masking = [entry for entry in made if entry.caught and _shows_another(entry, one)]
        system = programs.get(one.spec.bin or "") or one.spec.bin or one.spec.system
        title = _named(system, one.spec.bug, programs.values())
        same = [kind for kind in kinds if _is_known(kind, one, title, programs.values())]
        new = [kind for kind in new if kind not in same]
        shown = same[0].example if same else None
        outcome = Recurrence(
            state="again",
            name=one.name,
            sign=one.known.sign,
            description=str(one.known.failure),
            system=title,
            workload=one.spec.workload,
            since=one.known.found,
            counts=asked(one.spec),
            folder=next((run.folder for run in (own, shown) if run is not None), ""),
        )
        if not outcome.folder:
            judged = any(not (entry.failed or entry.refused) for entry in made)
            outcome.state = "gone" if judged and not masking else "untried"
            outcome.since = one.known.gone or now
        found.append(outcome)
        found += [
            replace(_new(entry, programs.values()), name=one.name, counts=outcome.counts)
            for entry in masking[:1]
        ]
    return [*found, *(_new(kind.example, programs.values()) for kind in new)]


def _shows_another(attempt: Entry, failure: KnownFailure) -> bool:
    """Return whether an attempt has the anomaly of a known failure, but with other requests or another error."""
    known = failure.known
    return any(known.sign in one.signs and one.contradicts(known.failure) for one in attempt.failures)


def _is_known(kind: Distinct, failure: KnownFailure, title: str, programs: Container[str]) -> bool:
    run = kind.example
    return _named(run.system, run.bug, programs) == title and any(
        map(failure.known.failure.matches, kind.forms)
    )


def _new(run: Entry, programs: Container[str]) -> Recurrence:
    return Recurrence(
        state="new",
        sign=run.sign,
        description=str(run.failures[0]),
        system=_named(run.system, run.bug, programs),
        workload=run.workload,
        folder=run.folder,
    )


def _kinds(runs: Iterable[Entry]) -> list[Distinct]:
    """Return the distinct unexpected failures of each system."""
    by_system: dict[tuple[str, str | None], list[Entry]] = {}
    for run in runs:
        if run.standing == "invalid":
            by_system.setdefault((run.system, run.bug), []).append(run)
    return [kind for failed in by_system.values() for kind in distinct(failed)]


def first_of_each_kind(runs: Iterable[Entry]) -> list[Entry]:
    """Return a run for each distinct unexpected failure. Its entry names only that failure."""
    return [kind.example for kind in _kinds(runs)]


def remember(
    store: Store, campaign: Path, runs: Sequence[Entry], outcomes: Sequence[Recurrence], now: str
) -> None:
    """Save a campaign's new failures (minimised, if available), and whether each known one still reproduces."""
    seen = {one.name: one for one in outcomes if one.state != "new"}
    for failure in failures(store):
        one = seen.get(failure.name)
        if one is not None and one.state != "untried":
            showed = one.state == "again" and one.folder.startswith(f"{PLACE}/")
            failure.known.gone = "" if showed else one.since if one.state == "gone" else now
            write_atomic(store.root / PLACE / failure.name / KNOWN_FILE, msgspec.json.encode(failure.known))
    found = [(campaign / run.folder, run.failures[0]) for run in first_of_each_kind(runs)]
    # Those that shrinking met come last, so that a minimized run of the same failure is preferred.
    found += [other for directory, _ in found for other in other_failures(directory)]
    for directory, identity in found:
        with suppress(OSError, UsageError):  # skip runs whose files were deleted
            _keep(store, directory, identity, now)


def _keep(store: Store, run: Path, identity: Identity, now: str) -> None:
    smallest = shrunk_directory(run, identity)
    shrunk = read_shrunk(smallest)
    source, signature = (run, identity.sign) if shrunk is None else (smallest, shrunk.sign)
    spec = as_played(load_spec(source)[0], source)
    folder, old = _folder(store, spec, identity)
    if old is not None and not old.known.gone:
        return
    repeats = _attempts(spec)
    found = now if old is None else old.known.found
    folder.mkdir(parents=True, exist_ok=True)
    write_atomic(folder / RUN_FILE, msgspec.yaml.encode(spec.stored()))
    shutil.copyfile(source / SCHEDULE_FILE, folder / SCHEDULE_FILE)
    write_atomic(folder / TEST_FILE, regression(spec, signature, repeats))
    write_atomic(
        folder / KNOWN_FILE,
        msgspec.json.encode(Known(sign=signature, found=found, repeats=repeats, identity=identity)),
    )
    kept = [f for f in failures(store) if same_system(f.spec, spec)]
    kept.sort(key=lambda f: (not f.known.gone, f.known.found))
    for failure in kept[: max(0, len(kept) - KNOWN_MAX)]:
        shutil.rmtree(store.root / PLACE / failure.name)
