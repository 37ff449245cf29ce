"""Determines the search space of ``splitbrain hunt``: the workloads and faults that a system supports."""

from __future__ import annotations

import math
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cached_property
from textwrap import shorten
from typing import Any

import msgspec
from msgspec.structs import replace

from harness.campaigns.calibration.failover_trial import Recovery, is_indispensable
from harness.campaigns.calibration.observed_failures import ObservedFailure
from harness.campaigns.calibration.recovery_time import (
    NO_FAILOVER_S,
    in_words,
    measure,
    observed_failure,
    planned_s,
    recovery_s,
    simulated,
)
from harness.campaigns.results.hunt_coverage import POINT_FAULTS, SHORT, ShortRuns, Tried, add_counts
from harness.errors import UsageError
from harness.executing.entries.journal_entry import Entry, by_workload
from harness.executing.entries.workload_totals import add_totals
from harness.hunting.search_space import missing_faults
from harness.hunting.search_space.missing_faults import FaultObstacle
from harness.limitations import Kind, Limitation
from harness.planning.maintenance import is_maintenance
from harness.planning.plan import checked, is_valid, looked_up
from harness.planning.promises import is_claimed, with_fitting_workload
from harness.planning.random_settings import NODES_MAX
from harness.planning.skipped_faults import skipped_faults
from harness.planning.spec import RunSpec
from harness.planning.subject import MEMBERSHIP
from harness.planning.system_registry import under_test, with_groups
from harness.planning.system_under_test import SystemUnderTest
from harness.planning.upgrades import is_upgrade, rolls_back
from harness.planning.versions import pinned
from nemeses import crash_points
from nemeses import registry as nemeses
from nemeses.aiming import aim, kind_of, needs_leader
from nemeses.fault import Fault
from nemeses.types import disk, upgrade
from workloads import drivers
from workloads import registry as workloads

LIVE_NODES = 3
DRIFT = "clock:drift"
FULL_COW = f"disk:{disk.FULL_COW}"
TAMPER = "byzantine:tamper"
UNCLAIMED = "the system does not claim to tolerate that"
SKIPPED = "the promise `skip_faults` leaves that out"
FIXED_PRIMARY = "the groups declare that the primary may not fail, so no other node takes over"
NO_FILES = "no node wrote to SPLITBRAIN_DATA while it served the trials"
OF_SEVERAL = ("minority", "majority", "rolling")
"""the fault variants that mean nothing on a single node"""
UNFIT_MAX = 8
"""how many fault variants are named for each reason for which they were never generated"""
POINTS_TEXT_MAX = 300
AT_START = frozenset({"clock", "disk", "power-loss", "step"})
"""Fault types that change how a third-party node starts: with a clock library, on FUSE, or under seccomp."""


class SearchSpace(msgspec.Struct, frozen=True, dict=True):
    """The search space of ``splitbrain hunt``.

    ``base`` holds the settings shared by all runs. ``faults`` maps each fault family to its variants. ``may_lose``
    is how many nodes a system was seen to do without, if it does not say how many may fail.
    """

    base: RunSpec
    workloads: list[str]
    faults: dict[str, list[str]]
    may_lose: int | None = None
    turns: list[str] = []
    """for an application: the faults on its services and connections, the likeliest first"""
    first_pass: int = 0
    """how many of ``turns`` a hunt should try at least"""
    connections: list[tuple[str, str]] = []
    """the application's (client, server) pairs"""
    nemesis: list[str] = []
    """the faults to which the user has limited the hunt, as named for ``splitbrain test``; empty: all"""
    places: dict[str, tuple[str, ...]] = {}
    """the groups and nodes that ``nemesis`` may name"""
    unfit: dict[str, str] = {}
    """fault type or variant -> why it does not apply to the system"""
    missing: dict[str, FaultObstacle] = {}
    """the fault types and variants that apply, but lack root, a package or a declaration"""
    observed_failures: list[ObservedFailure] = []
    """the failures that trials and the calibration saw"""
    stated: frozenset[str] = frozenset()
    """the fields of ``base`` that the user has fixed, which keep their values in all runs"""
    focused_settings: tuple[str, ...] = ()
    """the protocol's settings that many short runs should vary, because a change reads them"""
    stores_large_values: bool = False
    """whether a third-party system is known to do so"""
    writers: tuple[str, ...] = ()
    """the nodes that acknowledged writes before the first fault, or only the leader if the system reported one"""
    has_fixed_primary: bool = False
    """whether that is one node, which no other replaces"""
    named_workloads: tuple[str, ...] = ()
    """the workloads that the user has chosen, with ``--workload`` or in a client file"""
    excluded: dict[str, str] = {}
    """workload -> why the user's workload options rule it out"""

    @cached_property
    def system(self) -> SystemUnderTest:
        """The system of all runs. It is not sent to workers, which resolve it themselves."""
        return under_test(self.base)

    def unless_stated(self, spec: RunSpec, **fields: object) -> RunSpec:
        """Return ``spec`` with those of these fields that the user has not fixed."""
        return replace(spec, **{name: value for name, value in fields.items() if name not in self.stated})

    def has(self, variant: str) -> bool:
        """Return whether runs may have a fault variant, such as ``kill:leader``."""
        return variant in self.faults.get(variant.partition(":")[0], ())

    def may_fail(self, nodes: int) -> int:
        """Return how many of so many nodes the system says, or was seen, to do without."""
        return self.system.may_fail(nodes) if self.may_lose is None else self.may_lose

    def starts_tolerant(self, nodes: int, config: Mapping[str, Any]) -> bool:
        """Return whether enough nodes found the cluster. Else a permanent fault may end it before the others join."""
        founders = self.system.checker_options(nodes, config).get("founders")
        return not founders or self.system.may_fail(founders) > 0

    def skips(self, variant: str) -> bool:
        """Return whether the promise ``skip_faults`` leaves out a fault variant, or its whole type."""
        return SKIPPED in (self.unfit.get(variant), self.unfit.get(variant.partition(":")[0]))

    def allows(self, fault: Fault) -> bool:
        """Return whether ``nemesis`` includes a fault. A rollback needs an upgrade, so these are always included."""
        if is_upgrade(fault.family):
            return True
        if not self.nemesis and self.skips(f"{fault.family}:{fault.shape}"):
            return False
        aims = (aim(name, self.places) for name in self.nemesis)
        return not self.nemesis or any(
            one.covers(fault) and (one.shape is None or one.shape.name == fault.shape) for one in aims
        )


def search_space(base: RunSpec, workload: Sequence[str] = (), nemesis: Sequence[str] = ()) -> SearchSpace:
    """Find a system's workloads and faults, unless they are named. Raises UsageError if none fits."""
    base = pinned(base)
    system = under_test(base)
    base = with_groups(base, sut=system)
    usual = system.defaults.get("workload")
    candidates = [
        name
        for name in sorted(workloads.names(), key=lambda name: name != usual)
        if name in (usual, *system.workloads)
        or not workloads.get(name).sees  # a combination is only for the system that asks for it
        if not workload and is_claimed(system, name)
    ]
    served = [checked(replace(base, workload=name)).spec.workload for name in workload] or [
        name for name in candidates if runnable(base, workload=name, nemesis=[])
    ]
    if not served or (base.workload == drivers.NAME and not workload):
        checked(with_fitting_workload(base, (), system))
        if base.workload != drivers.NAME:
            raise UsageError(f"hunt: system {base.system!r} supports none of the workloads")
        served = [drivers.NAME]
    one = replace(base, workload=served[0])
    skipped = [] if nemesis else sorted(skipped_faults(system.promises.skip_faults))
    unfit = _unfit(system) | dict.fromkeys(skipped, SKIPPED)
    if base.upgrade_from is not None and not rolls_back(system):
        unfit[f"{upgrade.NAME}:{upgrade.ROLLBACK}"] = UNCLAIMED
    may_lose = None if "may_fail" in system.stated else 0
    wanted = _wanted(one, {*unfit, *_by_name_only(system)})
    faults = _offered(one, wanted)
    if _declares_no_drift(system, faults):
        unfit[DRIFT] = "the system declares a `drift_ppm` of 0"
    space = SearchSpace(
        base,
        served,
        faults,
        may_lose,
        unfit=unfit,
        named_workloads=tuple(workload or system.chosen_workloads),
    )
    space = replace(
        space, excluded=_excluded_by_options(base, (name for name in candidates if name not in served))
    )
    if not nemesis:
        space = replace(space, missing=_missing(one, wanted, faults))
    if skipped and not faults:
        raise UsageError("hunt: the promise `skip_faults` leaves no fault to inject")
    if (
        skipped and base.simulated
    ):  # its recipes add faults of their own, unless the hunt names the allowed ones
        nemesis = [variant for variants in faults.values() for variant in variants]
    return _limited(space, list(nemesis)) if nemesis else space


def _excluded_by_options(base: RunSpec, unrunnable: Iterable[str]) -> dict[str, str]:
    """Return those of these workloads that could run without the user's workload options, each with the reason."""
    other_options = dict(base.options)
    workload_options = other_options.pop("workload", None)
    if not workload_options:
        return {}
    why = f"the workload options ({', '.join(workload_options)}) fit only other workloads"
    return {
        name: why for name in unrunnable if runnable(base, workload=name, nemesis=[], options=other_options)
    }


def _declares_no_drift(system: SystemUnderTest, faults: dict[str, list[str]]) -> bool:
    return system.drift_ppm is not None and "clock" in faults and DRIFT not in faults["clock"]


def tampers(space: SearchSpace) -> bool:
    """Return whether short runs add ``TAMPER``. It has its own recipe, so that other seeds keep their runs."""
    is_allowed = not space.nemesis or "byzantine" in space.nemesis
    return is_allowed and space.base.simulated and "byzantine" in space.faults


def _limited(space: SearchSpace, nemesis: list[str]) -> SearchSpace:
    """Return ``space`` with only these faults. They may include some that a hunt would not choose."""
    one = replace(space.base, workload=space.workloads[0], nemesis=nemesis)
    places = checked(one).places
    faults: dict[str, list[str]] = {}
    for name in nemesis:
        family, shape = kind_of(name)
        given = name.partition(":")[0]
        usual = [f"{given}:{s.name}" for s in family.shapes if s.weight]
        usual = [variant for variant in usual if variant != FULL_COW]
        # For a third-party system, `disk` also means the variants that a hunt leaves out.
        if given != "disk" or not space.system.has_own_files:
            usual = space.faults.get(given) or usual
        named = [f"{given}:{shape.name}"] if shape else usual
        faults[given] = list(dict.fromkeys([*faults.get(given, ()), *named]))
    return replace(space, faults=faults, nemesis=nemesis, places=places)


def _unfit(system: SystemUnderTest) -> dict[str, str]:
    """Return the fault types and variants that do not apply to the system, each with the reason."""
    has_disk_faults = system.has_wal or any(shape.startswith("disk:") for shape in system.tolerates)
    has_disk_errors = has_disk_faults or system.has_own_files
    unfit: dict[str, str] = {}
    for name in nemeses.names():
        family = nemeses.get(name)
        if (family.liars and not system.may_lie(NODES_MAX)) or (name == "disk" and not has_disk_errors):
            unfit[name] = UNCLAIMED
        elif name == MEMBERSHIP and system.membership is None:
            unfit[name] = "the system declares no `membership` requests"
        elif is_maintenance(name) and not system.has_maintenance:
            unfit[name] = "the system declares no `maintenance` operations"
        for shape in () if name in unfit else (shape for shape in family.shapes if shape.weight):
            variant = f"{name}:{shape.name}"
            if not system.has_leader and needs_leader(shape):
                unfit[variant] = "the system reports no leader"
            elif shape.if_tolerated and variant not in system.tolerates:
                unfit[variant] = UNCLAIMED
    if not has_disk_faults and has_disk_errors:
        unfit |= {f"disk:{shape}": UNCLAIMED for shape in disk.DAMAGES}
    return unfit


def _by_name_only(system: SystemUnderTest) -> set[str]:
    """Name the built-in faults that a hunt of this system injects only if the user asks for them.

    A seed must keep its runs, so a hunt does not gain a fault when an environment does, or when one is added.
    """
    hunted = {*nemeses.FAMILIES, *nemeses.SIMULATED, upgrade.NAME}
    others = set(filter(nemeses.built_in, nemeses.BUILT_IN)) - hunted
    variants = {*crash_points.SWEEPS, *crash_points.HOLDS, TAMPER, FULL_COW}
    if system.may_keep_no_files and "kill" in system.promises.skip_faults:  # it promises no durability
        others.add("power-loss")
    return (others | variants) - system.extra_faults | system.unusual_faults


def without_power_losses(space: SearchSpace) -> SearchSpace:
    """Return ``space`` for a ``--bin`` node that keeps no files, unless the user has asked for power losses."""
    faults = {name: variants for name, variants in space.faults.items() if name != "power-loss"}
    if space.nemesis or not faults:
        return space
    missing = {name: obstacle for name, obstacle in space.missing.items() if name != "power-loss"}
    return replace(space, faults=faults, missing=missing, unfit={"power-loss": NO_FILES} | space.unfit)


def with_writers(space: SearchSpace, writers: Sequence[str], *, fails_over: bool = False) -> SearchSpace:
    """Note the ``writers``. A fixed primary gets no variant that waits for a new leader, unless the user names it."""
    space = replace(space, writers=tuple(writers))
    if fails_over or len(writers) != 1 or not is_indispensable(space.system, writers[0]):
        return space
    shapes = {name: nemeses.parse(name)[1] for variants in space.faults.values() for name in variants}
    moot = [
        name for name, shape in shapes.items() if shape and shape.succession and name not in space.nemesis
    ]
    faults = {family: [name for name in names if name not in moot] for family, names in space.faults.items()}
    unfit = space.unfit | dict.fromkeys(moot, FIXED_PRIMARY)
    return replace(space, faults=faults, unfit=unfit, has_fixed_primary=True)


def _wanted(one: RunSpec, unfit: Container[str]) -> dict[str, list[str]]:
    """Return the variants of each fault type that a hunt injects where it can, without the ``unfit`` ones."""
    moot = OF_SEVERAL if one.nodes == 1 else ()
    wanted: dict[str, list[str]] = {}
    for name in (name for name in nemeses.names() if name not in unfit):
        skipped = () if is_upgrade(name) and not one.simulated else moot  # one node has rolling upgrades too
        shapes = (f"{name}:{s.name}" for s in nemeses.get(name).shapes if s.weight and s.name not in skipped)
        wanted[name] = [shape for shape in shapes if shape not in unfit]
    return wanted


def _offered(one: RunSpec, wanted: Mapping[str, list[str]]) -> dict[str, list[str]]:
    """Return those of the ``wanted`` faults that the environment offers."""
    faults: dict[str, list[str]] = {}
    for name, shapes in wanted.items():
        if possible := [shape for shape in shapes if runnable(one, nemesis=[shape])]:
            faults[name] = possible
    return faults


def _missing(
    one: RunSpec, wanted: Mapping[str, list[str]], offered: Mapping[str, list[str]]
) -> dict[str, FaultObstacle]:
    """Return the ``wanted`` faults that the user could enable. A type stands for its variants if none is offered."""
    absent = [
        shape for name, shapes in wanted.items() for shape in shapes if shape not in offered.get(name, ())
    ]
    missing: dict[str, FaultObstacle] = {}
    for variant, obstacle in missing_faults.obstacles(one, absent).items():
        family = variant.partition(":")[0]
        name = variant if family in offered else family
        earlier = missing.get(name, obstacle)
        remedies = dict.fromkeys([*earlier.remedies, *obstacle.remedies])
        missing[name] = FaultObstacle(earlier.why, tuple(remedies))
    return missing


def never_generated(space: SearchSpace) -> list[Limitation]:
    """Name the faults that were left out on purpose or do not apply, in one limitation for each reason."""
    named = {*space.faults, *space.missing, *(shape for shapes in space.faults.values() for shape in shapes)}
    reasons: dict[str, list[str]] = {}
    for name, why in (space.unfit | _left_out(space)).items():
        if name not in named:
            reasons.setdefault(why, []).append(name)
    return [
        Limitation(Kind.INAPPLICABLE, f"{_some(names)}: never generated, because {why}", names=tuple(names))
        for why, names in reasons.items()
    ]


def _left_out(space: SearchSpace) -> dict[str, str]:
    """Return the fault types of which the hunt generates no variant, each with the reason."""
    left_out = {}
    for name in (name for name in nemeses.names() if name not in space.faults):
        variants = [f"{name}:{shape.name}" for shape in nemeses.get(name).shapes if shape.weight]
        if fitting := [variant for variant in variants if variant not in space.unfit]:
            left_out[name] = space.unfit.get(name) or _why_left_out(space, fitting)
    return left_out


def _why_left_out(space: SearchSpace, variants: Sequence[str]) -> str:
    """Say why the hunt has none of the variants of a fault type, although they apply to the system."""
    family, shape = kind_of(variants[0])
    if is_upgrade(family.name):
        return "--upgrade-from was not given"
    if space.nemesis:
        return "--nemesis does not name them"
    if space.turns:
        return "the hunt does not choose them for this application"
    one = replace(space.base, workload=space.workloads[0])
    is_offered = any(runnable(one, nemesis=[variant]) for variant in variants)
    if is_offered or missing_faults.obstacles(one, variants):  # root or a package would not add them
        return "a hunt injects them only if --nemesis names them"
    if all(one.nodes < variant.nodes_min for variant in family.shapes if variant.weight):
        return "the system has too few nodes"
    with suppress(UsageError):
        planned = looked_up(one)
        if obstacle := planned.environment.support(planned).obstacle(planned, family, shape):
            return obstacle
    return "they are not available for this system in this environment"


def _some(names: Sequence[str]) -> str:
    """List all the fault types among ``names``, and the first few variants."""
    types = [name for name in names if ":" not in name]
    variants = [name for name in names if ":" in name]
    listed = ", ".join([*types, *variants[:UNFIT_MAX]])
    return f"{listed} and {len(variants) - UNFIT_MAX} more" if len(variants) > UNFIT_MAX else listed


def measured(
    space: SearchSpace, say: Callable[[str], None] = lambda _: None, until: float = math.inf
) -> SearchSpace:
    """Measure the system's recovery time and return ``space`` with ``recovery_s`` set to it.

    Built-in systems are measured too, because their declared recovery time covers elections but not process restarts.
    A time that the user has stated is kept. ``say`` receives the measurements from a real cluster, which end at
    the monotonic time ``until``.
    """
    if space.base.recovery_s is not None:
        return space
    subject = looked_up(_calibration(space))
    if "restart" in subject.sut.stated:
        found_s = recovery_s(subject)
    elif subject.spec.simulated:
        found_s, failure = simulated(subject)
        space = space if failure is None else with_failure(space, failure)
    else:
        return calibrated(space, measure(subject, until), say)
    return replace(space, base=replace(space.base, recovery_s=found_s))


def trial_nodes(base: RunSpec) -> int:
    """Return the size of a trial's cluster. It is small, unless the system has a size of its own."""
    return base.nodes if "nodes" in under_test(base).run_defaults else min(base.nodes, LIVE_NODES)


def _calibration(space: SearchSpace) -> RunSpec:
    return replace(
        space.base,
        upgrade_from=None,
        workload=space.workloads[0],
        nodes=trial_nodes(space.base),
        rate=50.0,
    )


def with_failure(space: SearchSpace, failure: ObservedFailure) -> SearchSpace:
    """Return ``space`` with a failure to try again, but without the faults that the user has left out.

    An outage after such a fault is not what the hunt looks for.
    """
    allowed = [fault for fault in failure.spec.faults if space.allows(_as_named(fault))]
    if failure.is_outage and failure.spec.faults[-1] not in allowed:
        return space
    to_retry = replace(failure, spec=replace(failure.spec, faults=allowed))
    return replace(space, observed_failures=[*space.observed_failures, to_retry])


def _as_named(fault: Fault) -> Fault:
    """Return a calibration's fault on one given node under the name of the variant that hits a random node."""
    shapes = {"kill": "one", "partition": "isolated-node"}
    return replace(fault, shape=shapes[fault.family]) if fault.shape == "explicit" else fault


def calibrated(
    space: SearchSpace, found: Recovery, say: Callable[[str], None], workload: str | None = None
) -> SearchSpace:
    """Return ``space`` with what was measured on a real cluster, and ``say`` that.

    ``workload`` is that of the measurement, if it was not the first of ``space``.
    """
    if found.has_stayed_down or found.crash:
        spec = replace(_calibration(space), workload=workload or space.workloads[0])
        space = with_failure(space, observed_failure(spec, found, space.system))
    for line in in_words(found):
        say(line)
    found_s = planned_s(found)
    if found_s is None and space.system.recovery_s is None:
        found_s = NO_FAILOVER_S
        why = found.error or ("its time ran out" if found.request_s else "no write was acknowledged")
        if not found.crash:
            say(
                f"the trial measured no recovery time ({why}); assuming {found_s:g} s (override with --recovery-s)"
            )
    fails_over = found.failover_s is not None and not found.waited_s
    return replace(
        with_writers(space, found.writers, fails_over=found.failover_s is not None),
        base=replace(space.base, recovery_s=found_s),
        may_lose=None if space.may_lose is None else int(fails_over),
    )


def runnable(spec: RunSpec, **fields: object) -> bool:
    """Return whether ``spec`` with these fields is a valid specification."""
    return is_valid(replace(spec, **fields))


def _untested_by(short: ShortRuns) -> list[str]:
    """Describe the settings that no short run varied, the messages that none sent, and the untried message points."""
    unsent = [tag for tag, number in short.messages.items() if not number]
    alike: dict[str, list[str]] = {}
    for tag, names in short.untried.items():
        alike.setdefault("any fault" if len(names) == len(POINT_FAULTS) else ", ".join(names), []).append(tag)
    points = "; ".join(f"{names} at {', '.join(tags)}" for names, tags in alike.items())
    return [
        *([f"settings that no short run varied: {', '.join(short.unvaried)}"] if short.unvaried else []),
        *([f"messages that no short run sent: {', '.join(unsent)}"] if unsent else []),
        *([f"message points: {shorten(points, POINTS_TEXT_MAX, placeholder=' and more')}"] if points else []),
    ]


def _unreached(
    space: SearchSpace, judged: Mapping[str, int], effective: Mapping[str, int], decided: Container[str]
) -> Iterator[Limitation]:
    """Yield the workloads without a verdict, and the faults that were not tried or never took effect."""
    if unjudged := [name for name, runs in judged.items() if not runs]:
        yield Limitation(Kind.UNREACHED, f"workloads: {', '.join(unjudged)}", names=tuple(unjudged))
    if space.turns and not space.base.functions:
        subject, remedy = "requests and data: only health was checked", "add drivers and checks with --checks"
        yield Limitation(Kind.UNREACHED, subject, remedy, names=("requests and data",))
    if waiting := [turn for turn in space.turns if turn not in decided]:
        yield Limitation(Kind.UNREACHED, ", ".join(waiting), names=tuple(waiting))
    for family, shapes in space.faults.items() if not space.turns else ():
        if missed := [shape.partition(":")[2] for shape in shapes if not effective[shape]]:
            which = "all variants" if len(missed) == len(shapes) else ", ".join(missed)
            yield Limitation(Kind.UNREACHED, f"{family}: {which}", names=(family,))


def _unmet(space: SearchSpace, entries: Iterable[Entry]) -> Iterator[Limitation]:
    """Yield the fault types that took effect on real clusters, but never under a workload that the user named."""
    met: dict[str, set[str]] = {}
    for entry in entries if not space.base.simulated else ():
        if entry.verdict != "unknown":
            felt = (shape for shape, counts in entry.shapes.items() if counts.effective)
            # A hold crashes nothing, so it does not stand for the other faults of its type.
            types = (shape.partition(":")[0] for shape in felt if shape not in crash_points.HOLDS)
            met.setdefault(entry.workload, set()).update(types)
    all_met = {family for families in met.values() for family in families}
    for name in space.named_workloads:
        if name in met and (missed := sorted(all_met - met[name])):
            yield Limitation(Kind.UNREACHED, f"the workload {name} under these faults: {', '.join(missed)}")


def uninjected(space: SearchSpace, dropped: Mapping[str, str]) -> list[Limitation]:
    """Return the one limitation for all faults that apply but could not be injected, if there are any."""
    unstartable = {
        name: FaultObstacle(why, (f"make the nodes start with {name} faults enabled",))
        for name, why in dropped.items()
    }
    missing = space.missing | unstartable
    skipped = space.system.promises.skip_faults
    return [missing_faults.limitation(missing, skipped, are_named=bool(space.nemesis))] if missing else []


def tried(
    space: SearchSpace,
    entries: Iterable[Entry],
    short: ShortRuns | None = None,
    dropped: Mapping[str, str] = {},
) -> Tried:
    """Count how many runs tested each workload and fault, and list those that remain untested.

    ``dropped`` has the reason for each fault type under which the system did not start.
    """
    judged = dict.fromkeys(space.workloads, 0)
    effective = {shape: 0 for shapes in space.faults.values() for shape in shapes}
    effective |= {TAMPER: 0} if tampers(space) else {}
    changes: list[int] = []
    decided: set[str] = set()
    if short is not None and short.runs:
        add_counts(judged, short.workloads)
        add_counts(effective, {shape: faults for shape, faults in short.shapes.items() if shape in effective})
        changes += [short.leader_changes] if short.leader_changes else []
    long = [entry for entry in entries if entry.group != SHORT]
    totals = by_workload(long)
    add_totals(totals, (short or ShortRuns()).by_workload)
    for entry in long:
        judged[entry.workload] = judged.get(entry.workload, 0) + (entry.verdict != "unknown")
        decided.update(entry.nemesis if entry.verdict != "unknown" else ())
        changes += [] if entry.leader_changes is None else [entry.leader_changes]
        sweep = next((name for name in entry.nemesis if name in crash_points.SWEEPS), "")
        hold_at, sweep_holds = crash_points.HOLDS
        chosen_by = {crash_points.CAPABILITY: sweep, hold_at: sweep_holds}
        for recorded, counts in entry.shapes.items():
            if (shape := chosen_by.get(recorded, recorded)) in effective:
                effective[shape] += counts.effective
    others = _untested_by(short) if short is not None else []
    if changes and not any(changes) and not space.has_fixed_primary:
        others.append("a leader change")
    notes = [
        *_unmet(space, long),
        *_unreached(space, judged, effective, decided),
        *(Limitation(Kind.UNREACHED, text) for text in others),
        *never_generated(space),
    ]
    short = short if short is not None and short.runs else None
    return Tried(
        workloads=judged,
        shapes=effective,
        leader_changes=sum(changes),
        unreached=[note.text for note in notes],
        limitations=[*uninjected(space, dropped), *notes],
        dropped=dict(dropped),
        short=short,
        by_workload=totals,
    )
