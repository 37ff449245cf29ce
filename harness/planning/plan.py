"""Plans a run: resolves the names in its specification, validates it, and generates its fault schedule."""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from pathlib import Path
from typing import Any

import msgspec

from checkers import registry as checkers
from harness.errors import UsageError, as_usage_error, nearest
from harness.planning.clones import reject_other_copy
from harness.planning.environment import Environment, environment_of
from harness.planning.functions import (
    check_functions,
    with_compose_settings,
    with_functions,
    without_requests,
    workload_for,
)
from harness.planning.generated_faults import with_chosen_files, with_tolerated_drift
from harness.planning.long_fault import after, long_fault
from harness.planning.maintenance import is_maintenance, maintenance_faults, without_maintenance
from harness.planning.node_settings import check_node_settings
from harness.planning.options import check_options
from harness.planning.promises import check_workload
from harness.planning.random_streams import Stream, Streams
from harness.planning.rounds import check_rounds
from harness.planning.spec import INTERVAL_S, VERSION_FIELDS, RunSpec
from harness.planning.stated_durations import FAULTY_PERCENT, with_room
from harness.planning.subject import MEMBERSHIP, Subject
from harness.planning.system_registry import under_test, upgraded_from, with_groups
from harness.planning.system_under_test import SystemUnderTest
from harness.planning.upgrades import is_upgrade, old_settings, rolls_back, upgrade_faults
from harness.planning.versions import is_stack, pinned
from nemeses import crash_points
from nemeses import registry as nemeses
from nemeses.aiming import Aim, aim, needs_leader, with_nodes
from nemeses.family import Family, Shape
from nemeses.fault import Fault
from nemeses.links import OTHERS
from nemeses.permanent import permanent_faults
from nemeses.port import Interface, MembershipPort
from nemeses.schedule import Schedule, check_faults, plan
from nemeses.targets import check as check_target
from nemeses.types import lose_reply
from nemeses.types.clock import CLOCKS, WALL, is_drift
from nodes.description import System
from splitbrain_io import assertions
from splitbrain_loader.references import is_local
from workloads import drivers
from workloads import registry as workloads
from workloads.options import outlasting
from workloads.port import Workload


class Plan(Subject, kw_only=True):
    """A checked specification with everything that can be derived from it before the run begins."""

    environment: Environment
    nemesis: list[str] = msgspec.field(default_factory=list)
    """The run uses these fault types: all those in the specification, or a random subset with ``swarm``."""
    schedule: Schedule = Schedule()
    points_file: Path | None = None
    """Through this file, the run's sweeps tell other runs which crash points they have tried."""


REDRAWS = 20
"""A schedule that lacks one of the requested faults is generated again at most this many times."""
SPARES = (1, 3)
"""A run that has membership faults but does not set ``spares`` gets a random number of them in this range."""
BEFORE_LONG_FAULT_PERCENT = 90
"""Other faults end within this part of the time before the long fault, so that their nodes are back by then."""
COMPARED_NODES_MIN = 2
"""Permanent faults leave this many nodes if they can, so that replicas can still be compared."""
MORE_NODES = 4
"""An error advises using more nodes if the cluster would tolerate a failure with this many more."""
MS_PER_S = 1000


def make_plan(spec: RunSpec, schedule: Schedule | None = None) -> Plan:
    """Resolve and validate ``spec``, and generate its fault schedule unless ``schedule`` is given. Raises
    UsageError.
    """
    planned = checked(spec)
    spec = planned.spec
    if schedule is not None:
        schedule = msgspec.structs.replace(schedule, faults=_allowed(schedule.faults, spec, planned.sut))
        check_schedule(planned, schedule)
    elif spec.faults:
        schedule = Schedule(faults=spec.faults)
    if schedule is None:
        planned.nemesis, schedule = _planned_faults(planned, planned.streams, spec.swarm)
    else:
        if planned.sut.groups:
            schedule = Schedule(faults=[with_nodes(fault, planned.places) for fault in schedule.faults])
        planned.nemesis = sorted({fault.family for fault in schedule.faults})
    planned.schedule = schedule
    planned.families = {fault.family: nemeses.get(fault.family) for fault in schedule.faults}
    planned.interfaces = frozenset(interface for fault in schedule.faults for interface in _interfaces(fault))
    return planned


def _interfaces(fault: Fault) -> tuple[Interface, ...]:
    """Return the interfaces through which a fault acts."""
    family = nemeses.get(fault.family)
    return (*family.interfaces(family.shape(fault.shape)), *crash_points.interfaces(fault))


def is_valid(spec: RunSpec) -> bool:
    """Return whether a run can be planned from the specification."""
    try:
        checked(spec)
    except UsageError:
        return False
    return True


def can_schedule(planned: Plan, fault: str) -> bool:
    """Return whether the run's nodes and roles allow a fault, whether or not its environment can inject it."""
    spec = msgspec.structs.replace(planned.spec, nemesis=[fault])
    try:
        _planned_faults(msgspec.structs.replace(planned, spec=spec), Streams(spec.seed), swarm=0)
    except UsageError, ValueError:
        return False
    return True


def checked(spec: RunSpec) -> Plan:
    """Resolve and validate ``spec``, and return a plan with an empty fault schedule. Raises UsageError."""
    planned = looked_up(spec)
    spec = planned.spec
    if spec.version is None:
        reject_other_copy(planned.sut.protocol)
    _check_spares(planned)
    check_functions(spec, planned.sut)
    _check_system(planned)
    _check_assertions(planned)
    _check_versions(planned)
    check_workload(planned.sut, planned.workload, planned.checkers)
    _check_nemesis(planned)
    if spec.faults:
        _check_faults(planned)
    _check_operations(spec, planned.served)
    _check_checkers(planned)
    planned.environment.check(planned)
    check_options(spec, planned.workload)
    if spec.simulated:
        check_node_settings(spec, planned.sut.as_protocol)
    if not spec.faults:
        # Generate a schedule and discard it, to find out whether the faults are possible on these nodes.
        with as_usage_error(ValueError, "nemesis: "):
            _planned_faults(planned, Streams(spec.seed), swarm=0)
    return planned


def looked_up(spec: RunSpec) -> Plan:
    """Resolve the workload, system and environment named in ``spec``. Raises UsageError for an unknown name."""
    spec = with_compose_settings(pinned(spec))
    sut = under_test(spec)
    if spec.checks:
        spec = with_functions(spec, (), sut)
    with as_usage_error(ValueError, "workload: "):
        workload = workload_for(spec, workloads.get(spec.workload))
    spec = with_groups(spec, sut=sut)
    if spec.workload == drivers.NAME and not spec.drivers:
        sut = without_requests(sut)
    if sut.membership is not None and not sut.groups:
        spec = _with_spares(spec)
    spec = with_room(spec, sut)
    if sut.exemptions:
        spec = msgspec.structs.replace(spec, faults=_allowed(spec.faults, spec, sut))
    subject = Subject(
        spec=spec,
        streams=Streams(spec.seed, spec.overrides),
        workload=workload,
        workload_options=_workload_options(spec, workload, sut),
        sut=sut,
    )
    return Plan(environment=environment_of(subject), **msgspec.structs.asdict(subject))


def _allowed(faults: list[Fault], spec: RunSpec, sut: SystemUnderTest) -> list[Fault]:
    """Take the exempt nodes out of faults, whichever recipe, gate or earlier run has listed them."""
    if not sut.exemptions:
        return faults
    places = sut.places(spec.node_names())
    return sut.exemptions.fitted([with_nodes(fault, places) for fault in faults], spec.node_names())


def _with_spares(spec: RunSpec) -> RunSpec:
    """Pick a seed-dependent number of spare nodes if ``spec`` has membership faults but does not set ``spares``."""
    if spec.spares is not None or not _has_membership_fault(spec.disturbances()):
        return spec
    spares = Streams(spec.seed).stream("spares").between(*SPARES)
    return msgspec.structs.replace(spec, spares=spares)


def _has_membership_fault(names: Iterable[str]) -> bool:
    """Return whether one of these faults, each written as ``type`` or ``type:variant``, changes the membership."""
    return any(name.partition(":")[0] == MEMBERSHIP for name in names)


def _check_spares(planned: Plan) -> None:
    """Raise UsageError if ``spec.spares`` conflicts with the nemesis, the system or the environment."""
    spec = planned.spec
    if not spec.spares:
        if spec.spares == 0 and _has_membership_fault(spec.nemesis):
            raise UsageError(f"spares: nemesis {MEMBERSHIP!r} needs at least 1 spare node, got 0")
    elif planned.membership is None:
        raise UsageError(
            f"spares: {spec.bin or spec.system} does not support membership changes, so it cannot use spare nodes"
        )
    elif planned.environment.support(planned).missing(planned, [MembershipPort]):
        raise UsageError(f"spares: environment {spec.env!r} does not support spare nodes")


def _check_system(subject: Subject) -> None:
    """Raise UsageError if the system does not support the requested bug, workload or configuration."""
    spec, system = subject.spec, subject.system
    bugs = subject.sut.bugs
    if spec.bug is not None and spec.bug not in bugs:
        raise UsageError(f"bug: unknown bug {spec.bug!r}{nearest(spec.bug, bugs)}")
    if spec.invariants and not spec.simulated:
        raise UsageError(
            "invariants: only the simulator can inspect node state; set `env` to `sim` instead of "
            f"`{spec.env}`"
        )
    if system is not None and not spec.simulated and is_local(spec.system):
        raise UsageError(
            f"system: cannot import {spec.system} in the {spec.env} environment; define it at the top level "
            "of a module"
        )
    if spec.bin is not None:
        return
    _check_requests(subject)
    if system is not None:
        _check_protocol(subject, system)


def _check_requests(subject: Subject) -> None:
    """Raise UsageError if the system does not support the workload, or one of the requests that it sends."""
    spec = subject.spec
    supported = subject.sut.workloads
    name = subject.workload.name
    if supported and name not in supported:
        is_registered = workloads.ALIASES.get(spec.workload, spec.workload) in workloads.names()
        if is_registered:  # A system cannot be expected to list a workload from a user's file.
            raise UsageError(
                f"workload: {name!r} is not among the `workloads` of {spec.system}: {', '.join(supported)}"
            )
    # The workload does not send an optional request if all the options that turn it off are set.
    turned_off = {
        request
        for request, off_options in subject.workload.spare.items()
        if off_options.items() <= subject.workload_options.items()
    }
    missing = sorted(set(subject.workload.requests) - subject.sut.requests - turned_off)
    if missing and subject.sut.is_application:
        raise UsageError(
            f"workload: {spec.workload!r} needs a client file; name it with --option 'compose={{client: FILE}}'"
        )
    if missing and not subject.sut.requests:
        raise UsageError(f"system: {spec.system} has no class `Client`; define one, or pass --checks FILE.py")
    if missing:
        raise UsageError(
            f"workload: {spec.workload!r} sends {', '.join(missing)}, which system {spec.system!r} does not "
            f"support; supported requests: {', '.join(sorted(subject.sut.requests))} (its `requests` can list more)"
        )


def _check_protocol(subject: Subject, system: System) -> None:
    """Raise UsageError if a protocol rejects the run's configuration."""
    spec = subject.spec
    spares = spec.node_names()[spec.nodes :]
    with as_usage_error(ValueError, "options.config: "):
        system.check(spec.bug, subject.config, spec.member_names(), spares)


def _check_assertions(planned: Plan) -> None:
    """Raise UsageError if the run relies on ``assert`` statements, but Python's -O has removed them."""
    spec, sut = planned.spec, planned.sut
    has_invariants = spec.simulated and (sut.invariants or sut.step_invariants)
    if has_invariants:
        assertions.require("this run's invariants")
    elif spec.functions:
        assertions.require("this run's drivers and checks")


def _check_versions(planned: Plan) -> None:
    """Raise UsageError if the run names another version of its system that it cannot use."""
    spec = planned.spec
    for field in VERSION_FIELDS:
        if getattr(spec, field) is None:
            continue
        if planned.system is None and (field == "upgrade_from" or not is_stack(spec)):
            continue  # the environment looks for the version
        if planned.system is None:
            raise UsageError(f"{field}: {spec.bin or spec.system} is not a protocol written in Python")
        if not spec.traits.can_run_protocol_versions:
            raise UsageError(
                f"{field}: environment {spec.env!r} cannot run another version; set `env` to `sim` or `process`"
            )
    old = upgraded_from(spec)
    if old is not None:
        old_settings(spec, old)  # This raises UsageError if the old version cannot use the run's settings.


def _workload_options(spec: RunSpec, workload: Workload, sut: SystemUnderTest) -> dict[str, Any]:
    """Return the workload options, with defaults adapted to the system.

    Optional requests that the system does not support are turned off, and extra ones that it supports are turned
    on. Leases are made to outlast the system's recovery time.
    """
    given = spec.options.get("workload", {})
    if not isinstance(given, dict):
        return {}  # ``check_options`` reports the error
    adapter_recovery_s = sut.adapter.recovery_s if sut.adapter is not None else None
    recovery_s = spec.recovery_s or adapter_recovery_s or 0.0
    defaults: dict[str, Any] = dict(outlasting(workload.options, recovery_s))
    for optional_request, off_options in workload.spare.items():
        if spec.bin is None and optional_request not in sut.requests:
            defaults |= off_options
    for extra_requests, on_options in workload.extras.items():
        if sut.requests.issuperset(extra_requests):
            defaults |= on_options
    return {**defaults, **given}


def _check_nemesis(planned: Plan) -> None:
    """Raise UsageError for a fault family that is unknown or unsupported in this environment."""
    for name in planned.spec.nemesis:
        with as_usage_error(ValueError, "nemesis: "):
            named = aim(name, planned.places)
        family, shape = named.family, named.shape
        if why := planned.sut.exemptions.why_not_named(named):
            raise UsageError(f"nemesis: {name}: {why}")
        if shape is not None and needs_leader(shape) and planned.sut.groups and not planned.sut.has_leader:
            raise UsageError(
                f"nemesis: {name} needs a leader, but {planned.spec.system} reports none; name a group"
            )
        if family.visits and planned.adapter is None:
            raise UsageError(
                f"nemesis: {name} sends client requests to the nodes, but {planned.spec.system} has no "
                "client file. Set `system` to a client file, such as ./client.py."
            )
        check_supported(planned, "nemesis", family, shape)


def check_supported(planned: Plan, place: str, family: Family, shape: Shape | None) -> None:
    """Raise UsageError if the run cannot have a fault. The message lists the faults that it can have.

    ``place`` is the field that names the fault, such as ``faults[2]``. The message begins with it.
    """
    if is_upgrade(family.name) and planned.spec.upgrade_from is None:
        raise UsageError(
            f"{place}: {family.name!r} needs the version to start on; set `upgrade_from` (--upgrade-from REF)"
        )
    if not family.uses and not family.interfaces(shape):
        return  # A plug-in that declares no interface does its own checking.
    support = planned.environment.support(planned)
    why = support.obstacle(planned, family, shape)
    if not why:
        return
    variants = [
        f"{family.name}:{variant.name}"
        for variant in family.shapes
        if variant.weight and not support.obstacle(planned, family, variant)
    ]
    where = f"is not supported in environment {planned.spec.env!r}"
    if variants:
        name = f"{family.name}:{shape.name}" if shape else family.name
        raise UsageError(f"{place}: {name!r} {where} ({why}); use one of {', '.join(variants)}")
    others = ", ".join(sorted(support.faults(planned)))
    raise UsageError(
        f"{place}: {nemeses.listed_name(family, shape)!r} {where}, which supports {others} ({why})"
    )


def _planned_faults(planned: Plan, streams: Streams, swarm: int) -> tuple[list[str], Schedule]:
    """Choose the run's fault types and generate their schedule. Raises ValueError for an impossible variant.

    Unless ``swarm`` is 0, the run keeps a random subset of at most that many types, besides upgrades and maintenance.
    """
    spec, sut = planned.spec, planned.sut
    places = planned.places
    nemesis = [name for name in without_maintenance(spec.nemesis) if not is_upgrade(name)]
    maintenance = [name for name in spec.nemesis if is_maintenance(name)]
    upgrades = [name for name in spec.nemesis if is_upgrade(name)]
    if swarm:
        swarm_stream = streams.stream("swarm")
        shuffled = swarm_stream.shuffle(nemesis)
        kept = 1 + swarm_stream.below(swarm)
        nemesis = shuffled[:kept]
    liars = spec.liars or max(1, sut.may_lie(spec.nodes))  # Byzantine faults target this many nodes.
    limit_ms = int(spec.time_limit * MS_PER_S)
    if spec.heal == "quorum":
        # The faults get only the first part of the main phase, so that the remaining quorum has a calm time to serve.
        limit_ms = limit_ms * FAULTY_PERCENT // 100
    wanted = [aim(name, places) for name in nemesis]
    final_fault = None
    if sut.groups or spec.long_fault:
        final_fault = long_fault(planned, wanted, streams.stream("long-fault"))
    if final_fault is not None:
        limit_ms = final_fault.start_ms * BEFORE_LONG_FAULT_PERCENT // 100

    schedule, is_complete = _random_schedule(planned, streams, nemesis, wanted, limit_ms, liars)
    if not is_complete and final_fault is not None and not sut.groups:
        # The long fault left too little time for the others, so begin again without it.
        without_long_fault = msgspec.structs.replace(spec, long_fault=False)
        return _planned_faults(msgspec.structs.replace(planned, spec=without_long_fault), streams, swarm)
    if final_fault is not None:
        schedule = Schedule(faults=after(schedule.faults, final_fault))
    if spec.heal == "quorum":
        has_byzantine_fault = any(fault_aim.family.liars for fault_aim in wanted)
        byzantine_nodes = liars if has_byzantine_fault else 0
        schedule = _merged(
            schedule, _plan_permanent_faults(planned, streams, byzantine_nodes, limit_ms, wanted)
        )
    added = maintenance_faults(planned, maintenance, limit_ms, streams) if maintenance else []
    if upgrades:
        upgrade_aims = [aim(name, places) for name in upgrades]
        added += upgrade_faults(spec, upgrade_aims, limit_ms, streams, rolls_back=rolls_back(sut))
    if added:
        schedule = _merged(schedule, added)
    schedule = Schedule(faults=with_chosen_files(_allowed(schedule.faults, spec, sut), sut, streams))
    return [*nemesis, *upgrades, *maintenance], schedule


def _merged(schedule: Schedule, faults: Iterable[Fault]) -> Schedule:
    """Return a schedule that also has ``faults``, with all of them in the order of their starts."""
    return Schedule(faults=sorted([*schedule.faults, *faults], key=lambda fault: fault.start_ms))


def _random_schedule(
    planned: Plan, streams: Streams, nemesis: list[str], wanted: list[Aim], limit_ms: int, liars: int
) -> tuple[Schedule, bool]:
    """Generate a schedule of temporary faults. Also return whether it has each of the ``wanted`` faults.

    Faults of one type can crowd out all those of another, and the run's verdict would then be unknown for certain.
    So the schedule is generated again until it is complete. If none is, the first one is returned.
    """
    spec, sut = planned.spec, planned.sut
    places = planned.places
    # Unless an interval is stated, the system's recovery time sets the pace of the faults.
    scale_ms = None
    if spec.recovery_s and spec.interval is None:
        scale_ms = int(spec.recovery_s * MS_PER_S)
    generate = partial(
        plan,
        nemesis,
        nodes=sut.exemptions.targets(spec.member_names()),
        time_limit_ms=limit_ms,
        interval_ms=int((spec.interval or INTERVAL_S) * MS_PER_S),
        stream=streams.stream("schedule"),
        scale_ms=scale_ms,
        liars=liars,
        led=planned.roles.leader is not None,
        may_fail=sut.may_fail(spec.nodes) if sut.protocol or sut.groups else None,
        tolerates=planned.sut.tolerates,
        outlast=not spec.simulated,
        places=places,
        aim_at_leader=planned.sut.has_leader,
        take_turns=sut.is_application,
    )
    incomplete = []
    for _ in range(1 + REDRAWS):
        schedule = _with_limited_drift(planned, wanted, generate())
        schedule = Schedule(faults=_allowed(schedule.faults, spec, sut))
        if all(_is_scheduled(fault_aim, schedule) for fault_aim in wanted):
            return schedule, True
        incomplete.append(schedule)
    return incomplete[0], False


def _is_scheduled(fault_aim: Aim, schedule: Schedule) -> bool:
    return any(fault_aim.covers(fault) for fault in schedule.faults)


def _with_limited_drift(planned: Plan, aims: list[Aim], schedule: Schedule) -> Schedule:
    """Limit clock drift to what the system declares. Raises ValueError if drift is asked for, but none is left."""
    clocks = [fault_aim.shape for fault_aim in aims if fault_aim.family.name == "clock"]
    if not clocks:
        return schedule
    tolerates_none = planned.sut.drift_ppm is not None and not planned.sut.drift_ppm(planned.config)
    if tolerates_none and any(shape is not None and shape.name == "drift" for shape in clocks):
        raise ValueError(
            f"clock:drift: {planned.spec.system} declares a `drift_ppm` of 0; to exceed it, write a schedule"
        )
    return Schedule(faults=with_tolerated_drift(schedule.faults, planned.sut, planned.config))


def _plan_permanent_faults(
    planned: Plan, streams: Streams, liars: int, limit_ms: int, aims: list[Aim]
) -> list[Fault]:
    """Plan the permanent faults of ``heal: quorum``. Byzantine nodes count among those that may fail."""
    spec = planned.spec
    stream = streams.stream("permanent")
    candidates = [node for node in spec.member_names() if node in planned.served]
    may_fail = planned.may_fail(len(candidates))
    groups = planned.sut.groups
    if groups:
        candidates = _expendable_nodes(planned, stream, aims)
        if not candidates:
            raise UsageError(
                f"`heal: quorum` leaves some nodes down, but no group of {spec.system} tolerates a failure; state "
                "`may_fail` on a group, or aim temporary faults at one, as in `kill:GROUP`"
            )
    if not may_fail:
        advice = "; use more nodes" if planned.may_fail(len(candidates) + MORE_NODES) else ""
        raise UsageError(
            f"`heal: quorum` leaves some nodes down, but a {len(candidates)}-node cluster of "
            f"{spec.bin or spec.system} tolerates no failures (`may_fail`){advice}"
        )
    families = [name for name in ("kill", "partition") if not planned.environment.obstacle(planned, name)]
    if not families:
        raise UsageError(
            f"`heal: quorum` leaves some nodes down or isolated, but environment {spec.env!r} can neither kill "
            "nor partition these nodes"
        )
    cluster_size = spec.nodes if groups else len(candidates)
    removable = max(1, cluster_size - COMPARED_NODES_MIN)
    failures_max = min(may_fail - liars, removable)
    failures = stream.between(1, failures_max) if failures_max > 0 else 0
    return permanent_faults(
        stream,
        candidates,
        failures,
        limit_ms,
        planned.sut.has_leader and not groups,
        families=families,
        half_connected=planned.sut.half_connected,
        never_starts=planned.adapter is None and not groups,
    )


def _expendable_nodes(planned: Plan, stream: Stream, aims: list[Aim]) -> list[str]:
    """Choose as many nodes of each group as may fail. If the run's faults name some of them, return only those."""
    named = {node for fault_aim in aims for node in fault_aim.nodes}
    chosen = []
    for group in planned.sut.groups:
        named_first = sorted(stream.shuffle(group.nodes), key=lambda node: node not in named)
        chosen += named_first[: group.may_fail]
    chosen_and_named = [node for node in chosen if node in named]
    return chosen_and_named or chosen


def _check_faults(planned: Plan) -> None:
    """Raise UsageError if the explicit fault list ``spec.faults`` is invalid."""
    spec = planned.spec
    if spec.nemesis:
        raise UsageError("faults: an explicit list of faults cannot be combined with `nemesis`")
    if spec.heal != "all":
        raise UsageError(
            "faults: a list of faults cannot be combined with `heal`; set `permanent: true` on faults instead"
        )
    with as_usage_error(ValueError):
        check_faults(spec.faults)
    check_schedule(planned, Schedule(faults=spec.faults))


def _check_checkers(planned: Plan) -> None:
    """Raise UsageError for an unknown checker, or if there is no client file to write ``spec.histories``."""
    spec = planned.spec
    if spec.histories and planned.adapter is None:
        raise UsageError(
            "histories: this setting needs a client file to write the histories; use --system ./FILE.py"
        )
    checkers_by_place = {
        "workload: checkers": [name for name in planned.workload.checkers if not checkers.is_built_in(name)],
        "checkers": spec.checkers,
        **{f"histories.{name}": [checker] for name, checker in spec.histories.items()},
    }
    for place, names in checkers_by_place.items():
        for name in names:
            with as_usage_error((LookupError, ValueError), f"{place}: "):
                checkers.create(name)


def _check_operations(spec: RunSpec, served: tuple[str, ...]) -> None:
    """Raise UsageError if an entry of ``spec.operations`` refers to a nonexistent client or node."""
    for number, invocation in enumerate(spec.operations):
        if invocation.client >= spec.clients():
            raise UsageError(
                f"operations[{number}].client: expected a client number from 0 to {spec.clients() - 1}, got "
                f"{invocation.client}"
            )
        if invocation.node is not None and invocation.node not in spec.node_names():
            raise UsageError(f"operations[{number}].node: unknown node {invocation.node!r}")
        if invocation.node is not None and spec.groups and invocation.node not in served:
            raise UsageError(f"operations[{number}].node: {invocation.node} does not serve clients")


def check_schedule(planned: Plan, schedule: Schedule) -> None:
    """Raise UsageError if a scheduled fault has an invalid target or is unsupported in this environment."""
    spec = planned.spec
    places = planned.places
    check_rounds(schedule.faults, spec.node_names())
    for number, written in enumerate(schedule.faults):
        fault = with_nodes(written, places) if spec.groups else written
        with as_usage_error(ValueError, f"faults[{number}]: "):
            check_target(fault.target, spec.node_names())
            if OTHERS in fault.parameters:
                link_ends = tuple(spec.node_names())
                if fault.family == lose_reply.NAME:
                    link_ends += (lose_reply.CLIENTS,)
                other_ends = str(fault.parameters[OTHERS]).split()
                check_target(tuple(other_ends), link_ends)
        if planned.sut.protocol and is_drift(fault) and fault.parameters.get(CLOCKS) == WALL:
            raise UsageError(
                f"faults[{number}]: {CLOCKS}: a protocol's clocks drift together; expected `both`"
            )
        family = nemeses.get(fault.family)
        check_supported(planned, f"faults[{number}]", family, family.shape(fault.shape))
        if crash_points.is_at_points(fault) and not crash_points.is_hold(fault):
            # A crash at a point is carried out by another fault type, such as a kill or a power loss.
            crash_family = nemeses.get(crash_points.how(fault))
            check_supported(planned, f"faults[{number}]", crash_family, None)
