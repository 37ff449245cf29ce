"""Plans a run: resolves the names in its specification, validates it, and generates its fault schedule."""

from __future__ import annotations

from functools import partial
from itertools import chain
from pathlib import Path
from typing import Any, get_args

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
from harness.planning.random_streams import Streams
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
from nodes.declarations import Declaration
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
    """The fault families used in this run: all those in the specification, or a random subset with ``swarm``."""
    schedule: Schedule = Schedule()
    points_file: Path | None = None
    """The file through which the run's sweeps share the crash points that they have tried with other runs."""


REDRAWS = 20
"""How often a schedule is drawn again if it lacks a fault family of the run, or a fault on named nodes."""
SPARES = (1, 3)
"""Range of the random number of spare nodes, used when a run has membership faults but does not set ``spares``."""


def make_plan(spec: RunSpec, schedule: Schedule | None = None) -> Plan:
    """Resolve and validate ``spec``, and generate its fault schedule unless ``schedule`` is given. Raises
    UsageError.
    """
    planned = checked(spec)
    if schedule is not None:
        check_schedule(planned, schedule)
    elif spec.faults:
        schedule = Schedule(faults=spec.faults)
    if schedule is not None:
        if planned.sut.groups:
            schedule = Schedule(faults=[with_nodes(fault, planned.places) for fault in schedule.faults])
        planned.nemesis = sorted({fault.family for fault in schedule.faults})
    else:
        planned.nemesis, schedule = _planned_faults(planned, planned.streams, spec.swarm)
    planned.schedule = schedule
    planned.families = {fault.family: nemeses.get(fault.family) for fault in schedule.faults}
    planned.interfaces = frozenset(chain.from_iterable(map(_interfaces, schedule.faults)))
    return planned


def _interfaces(fault: Fault) -> tuple[Interface, ...]:
    """Return the interfaces through which a fault acts."""
    family = nemeses.get(fault.family)
    return (*family.interfaces(family.shape(fault.shape)), *crash_points.interfaces(fault))


def check_spec(spec: RunSpec) -> None:
    """Raise UsageError if the specification is invalid."""
    checked(spec)


def is_valid(spec: RunSpec) -> bool:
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
    except (UsageError, ValueError):
        return False
    return True


def checked(spec: RunSpec) -> Plan:
    """Resolve and validate ``spec``, and return a plan with an empty fault schedule. Raises UsageError."""
    planned = looked_up(spec)
    spec = planned.spec
    if spec.version is None:
        reject_other_copy(planned.sut.protocol)
    _check_spares(planned)
    _check_groups(planned)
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
        check_node_settings(spec, planned.sut)
    with as_usage_error(ValueError, "nemesis: "):
        if not spec.faults:
            _planned_faults(planned, Streams(spec.seed), swarm=0)
    return planned


def looked_up(spec: RunSpec) -> Plan:
    """Resolve the workload, system and environment named in ``spec``. Raises UsageError for an unknown name."""
    spec = with_compose_settings(pinned(spec))
    sut = under_test(spec)
    spec = with_functions(spec, (), sut) if spec.checks else spec
    with as_usage_error(ValueError, "workload: "):
        workload = workload_for(spec, workloads.get(spec.workload))
    spec = with_groups(spec, sut=sut)
    if spec.workload == drivers.NAME and not spec.drivers:
        sut = without_requests(sut)
    if sut.membership is not None and not sut.groups:
        spec = _with_spares(spec)
    spec = with_room(spec, sut)
    subject = Subject(
        spec=spec,
        streams=Streams(spec.seed, spec.overrides),
        workload=workload,
        workload_options=_workload_options(spec, workload, sut),
        sut=sut,
    )
    return Plan(environment=environment_of(subject), **msgspec.structs.asdict(subject))


def _with_spares(spec: RunSpec) -> RunSpec:
    """Pick a seed-dependent number of spare nodes if ``spec`` has membership faults but does not set ``spares``."""
    if spec.spares is not None or all(name.partition(":")[0] != MEMBERSHIP for name in spec.disturbances()):
        return spec
    return msgspec.structs.replace(spec, spares=Streams(spec.seed).stream("spares").between(*SPARES))


def _check_spares(planned: Plan) -> None:
    """Raise UsageError if ``spec.spares`` conflicts with the nemesis, the system or the environment."""
    spec = planned.spec
    if not spec.spares:
        if spec.spares == 0 and any(name.partition(":")[0] == MEMBERSHIP for name in spec.nemesis):
            raise UsageError(f"spares: nemesis {MEMBERSHIP!r} needs at least 1 spare node, got 0")
    elif planned.membership is None:
        raise UsageError(
            f"spares: {spec.bin or spec.system} does not support membership changes, so it cannot use spare nodes"
        )
    elif planned.environment.support(planned).missing(planned, [MembershipPort]):
        raise UsageError(f"spares: environment {spec.env!r} does not support spare nodes")


def _check_groups(planned: Plan) -> None:
    """Raise UsageError for a declaration about groups that would have no effect."""
    spec, sut = planned.spec, planned.sut
    if sut.needs is not None and not (callable(sut.needs) and sut.groups):
        why = "expected a function needs(request)" if sut.groups else "it has no effect without `groups`"
        raise UsageError(f"system: {spec.system}: needs: {why}")
    if sut.groups and (sut.helpers or sut.membership is not None or spec.spares):
        raise UsageError(
            f"system: {spec.system}: groups cannot be combined with `helpers`, `membership` or spares"
        )
    for group in sut.groups if sut.protocol else ():
        if group.command is not None or group.ports is not None or group.ready is not None:
            raise UsageError(
                f"system: {spec.system}: group {group.name!r}: `command`, `ports` and `ready` are for programs; "
                "a protocol's `build` receives the node's name"
            )


def _check_declarations(system: System) -> None:
    """Raise UsageError for a declaration that would never be checked."""
    if any(isinstance(one, Declaration) for one in system.step_invariants):
        raise UsageError("step_invariants: expected classes; declarations belong in `invariants`")
    declarations = [one for one in system.invariants if isinstance(one, Declaration)]
    for declaration in declarations:
        groups = [group.name for group in system.groups]
        messages = [
            "Reply",
            *(kind.__name__ for kind in get_args(system.messages) or [system.messages] if kind),
        ]
        unknown = [("message", name, messages) for name in declaration.told_by if name not in messages]
        if declaration.group is not None and declaration.group not in groups:
            unknown.append(("group", declaration.group, groups))
        for what, name, known in unknown:
            raise UsageError(
                f"invariants: {declaration.__name__}: unknown {what} {name!r}{nearest(name, known)}"
            )


def _check_system(subject: Subject) -> None:
    """Raise UsageError if the system does not support the requested bug, workload or configuration."""
    spec, system = subject.spec, subject.system
    bugs = subject.sut.bugs
    if spec.bug is not None and spec.bug not in bugs:
        raise UsageError(f"bug: unknown bug {spec.bug!r}{nearest(spec.bug, bugs)}")
    _check_declarations(subject.sut)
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
    named, name = subject.sut.workloads, subject.workload.name
    if (
        named
        and name not in named
        and workloads.ALIASES.get(spec.workload, spec.workload) in workloads.names()
    ):
        raise UsageError(
            f"workload: {name!r} is not among the `workloads` of {spec.system}: {', '.join(named)}"
        )
    asked = subject.workload_options
    spared = {request for request, less in subject.workload.spare.items() if less.items() <= asked.items()}
    missing = sorted(set(subject.workload.requests) - subject.sut.requests - spared)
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
    if system is None:
        return
    for name in system.monitors:
        if not checkers.is_built_in(name) and name not in checkers.names():
            hint = nearest(name, checkers.names())
            raise UsageError(
                f"system: {spec.system!r} lists the monitor {name!r}, which is not a known checker{hint}"
            )
    with as_usage_error(ValueError, "options.config: "):
        system.check(spec.bug, subject.config, spec.member_names(), spec.node_names()[spec.nodes :])


def _check_assertions(planned: Plan) -> None:
    """Raise UsageError if the run has checks that Python has emptied, so that they would always pass."""
    spec, sut = planned.spec, planned.sut
    has_invariants = spec.simulated and (sut.invariants or sut.step_invariants)
    if has_invariants or spec.functions:
        assertions.require(f"this run's {'invariants' if has_invariants else 'drivers and checks'}")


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
    if (old := upgraded_from(spec)) is not None:
        old_settings(spec, old)


def _workload_options(spec: RunSpec, workload: Workload, sut: SystemUnderTest) -> dict[str, Any]:
    """Return the workload options, with defaults adapted to the system.

    Optional requests that the system does not support are disabled, and leases are made to outlast the system's
    recovery time.
    """
    given = spec.options.get("workload", {})
    if not isinstance(given, dict):
        return {}  # ``check_options`` reports the error
    stated_s = sut.adapter.recovery_s if sut.adapter is not None else None
    less: dict[str, Any] = {**outlasting(workload.options, spec.recovery_s or stated_s or 0.0)}
    for request, options in workload.spare.items():
        if spec.bin is None and request not in sut.requests:
            less |= options
    for requests, options in workload.extras.items():
        if sut.requests.issuperset(requests):
            less |= options
    return {**less, **given}


def _check_nemesis(planned: Plan) -> None:
    """Raise UsageError for a fault family that is unknown or unsupported in this environment."""
    for name in planned.spec.nemesis:
        with as_usage_error(ValueError, "nemesis: "):
            found, shape, *_ = aim(name, planned.places)
        if shape is not None and needs_leader(shape) and planned.sut.groups and not planned.sut.has_leader:
            raise UsageError(
                f"nemesis: {name} needs a leader, but {planned.spec.system} reports none; name a group"
            )
        if found.visits and planned.adapter is None:
            raise UsageError(
                f"nemesis: {name} sends client requests to the nodes, but {planned.spec.system} has no "
                "client file. Set `system` to a client file, such as ./client.py."
            )
        check_supported(planned, "nemesis", found, shape)


def check_supported(planned: Plan, place: str, family: Family, shape: Shape | None) -> None:
    """Raise UsageError if the run cannot have a fault. The message lists the faults that it can have."""
    if is_upgrade(family.name) and planned.spec.upgrade_from is None:
        raise UsageError(
            f"{place}: {family.name!r} needs the version to start on; set `upgrade_from` (--upgrade-from REF)"
        )
    if not family.uses and not family.interfaces(shape):
        return  # such a plug-in does its own checking
    support = planned.environment.support(planned)
    why = support.obstacle(planned, family, shape)
    if not why:
        return
    drawn = (one for one in family.shapes if one.weight)
    variants = [f"{family.name}:{one.name}" for one in drawn if not support.obstacle(planned, family, one)]
    where = f"is not supported in environment {planned.spec.env!r}"
    if variants:
        name = f"{family.name}:{shape.name}" if shape else family.name
        raise UsageError(f"{place}: {name!r} {where} ({why}); use one of {', '.join(variants)}")
    others = ", ".join(sorted(support.faults(planned)))
    raise UsageError(
        f"{place}: {nemeses.listed_name(family, shape)!r} {where}, which supports {others} ({why})"
    )


def _planned_faults(subject: Plan, streams: Streams, swarm: int) -> tuple[list[str], Schedule]:
    """Choose the run's fault families and generate their schedule. Raises ValueError for an impossible fault
    variant.
    """
    spec, sut = subject.spec, subject.sut
    places = subject.places
    nemesis = [name for name in without_maintenance(spec.nemesis) if not is_upgrade(name)]
    maintained = [*filter(is_maintenance, spec.nemesis)]
    upgrades = [*filter(is_upgrade, spec.nemesis)]
    if swarm:
        draws = streams.stream("swarm")
        nemesis = draws.shuffle(nemesis)[: 1 + draws.below(swarm)]
    liars = spec.liars or max(1, subject.sut.may_lie(spec.nodes))
    limit_ms = int(spec.time_limit * 1000)
    if spec.heal == "quorum":
        limit_ms = limit_ms * FAULTY_PERCENT // 100
    wanted = [aim(name, places) for name in nemesis]
    has_long_fault = sut.groups or spec.long_fault
    last = long_fault(subject, wanted, streams.stream("long-fault")) if has_long_fault else None
    if last is not None:
        limit_ms = last.start_ms * 9 // 10  # the nodes of earlier faults must be back
    draw = partial(
        plan,
        nemesis,
        spec.member_names(),
        limit_ms,
        int((spec.interval or INTERVAL_S) * 1000),
        streams.stream("schedule"),
        scale_ms=int(spec.recovery_s * 1000) if spec.recovery_s and spec.interval is None else None,
        liars=liars,
        led=subject.roles.leader is not None,
        may_fail=sut.may_fail(spec.nodes) if sut.protocol or sut.groups else None,
        tolerates=subject.sut.tolerates,
        outlast=not spec.simulated,
        places=places,
        aim_at_leader=subject.sut.has_leader,
        take_turns=sut.is_application,
    )
    # Faults of one family can crowd out all those of another, and the run would then be unknown for certain.
    schedule = _tolerated(subject, wanted, draw())
    drawn = chain([schedule], (_tolerated(subject, wanted, draw()) for _ in range(REDRAWS)))
    complete = next((one for one in drawn if all(any(map(a.covers, one.faults)) for a in wanted)), None)
    if complete is None and last is not None and not sut.groups:  # the long fault left too little time
        without = msgspec.structs.replace(spec, long_fault=False)
        return _planned_faults(msgspec.structs.replace(subject, spec=without), streams, swarm)
    schedule = complete or schedule
    if last is not None:
        schedule = Schedule(faults=after(schedule.faults, last))
    if spec.heal == "quorum":
        lying = liars if any(a.family.liars for a in wanted) else 0
        faults = [*schedule.faults, *_permanent(subject, streams, lying, limit_ms, wanted)]
        schedule = Schedule(faults=sorted(faults, key=lambda fault: fault.start_ms))
    added = maintenance_faults(subject, maintained, limit_ms, streams) if maintained else []
    if upgrades:
        added += upgrade_faults(
            spec, [aim(name, places) for name in upgrades], limit_ms, streams, rolls_back=rolls_back(sut)
        )
    if added:
        schedule = Schedule(faults=sorted([*schedule.faults, *added], key=lambda fault: fault.start_ms))
    schedule = Schedule(faults=with_chosen_files(schedule.faults, sut, streams))
    return [*nemesis, *upgrades, *maintained], schedule


def _tolerated(planned: Plan, aims: list[Aim], schedule: Schedule) -> Schedule:
    """Limit clock drift to what the system declares. Raises ValueError if drift is asked for, but none is left."""
    clocks = [one.shape for one in aims if one.family.name == "clock"]
    if not clocks:
        return schedule
    tolerates_none = planned.sut.drift_ppm is not None and not planned.sut.drift_ppm(planned.config)
    if tolerates_none and any(shape is not None and shape.name == "drift" for shape in clocks):
        raise ValueError(
            f"clock:drift: {planned.spec.system} declares a `drift_ppm` of 0; to exceed it, write a schedule"
        )
    return Schedule(faults=with_tolerated_drift(schedule.faults, planned.sut, planned.config))


def _permanent(planned: Plan, streams: Streams, liars: int, limit_ms: int, aims: list[Aim]) -> list[Fault]:
    """Plan the permanent faults of ``heal: quorum``. Byzantine nodes count among those that may fail."""
    spec, stream = planned.spec, streams.stream("permanent")
    members = [node for node in spec.member_names() if node in planned.served]
    may_fail = planned.may_fail(len(members))
    if groups := planned.sut.groups:
        named = {node for one in aims for node in one.nodes}
        orders = [sorted(stream.shuffle(group.nodes), key=lambda node: node not in named) for group in groups]
        members = [
            node for group, order in zip(groups, orders, strict=True) for node in order[: group.may_fail]
        ]
        members = [node for node in members if node in named] or members
        if not members:
            raise UsageError(
                f"`heal: quorum` leaves some nodes down, but no group of {spec.system} tolerates a failure; state "
                "`may_fail` on a group, or aim temporary faults at one, as in `kill:GROUP`"
            )
    if not may_fail:
        raise UsageError(
            f"`heal: quorum` leaves some nodes down, but a {len(members)}-node cluster of "
            f"{spec.bin or spec.system} tolerates no failures (`may_fail`)"
            + ("; use more nodes" if planned.may_fail(len(members) + 4) else "")
        )
    families = [name for name in ("kill", "partition") if not planned.environment.obstacle(planned, name)]
    if not families:
        raise UsageError(
            f"`heal: quorum` leaves some nodes down or isolated, but environment {spec.env!r} can neither kill "
            "nor partition these nodes"
        )
    # Keep two nodes where there are more, so that replicas can still be compared.
    most = min(may_fail - liars, max(1, (spec.nodes if groups else len(members)) - 2))
    return permanent_faults(
        stream,
        members,
        stream.between(1, most) if most > 0 else 0,
        limit_ms,
        planned.sut.has_leader and not groups,
        families=families,
        half_connected=planned.sut.half_connected,
        never_starts=planned.adapter is None and not groups,
    )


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
    """Raise UsageError for an unknown checker, or if ``spec.histories`` is set without a custom client to write the
    history files that it names.
    """
    spec = planned.spec
    if spec.histories and planned.adapter is None:
        raise UsageError(
            "histories: this setting needs a client file to write the histories; use --system ./FILE.py"
        )
    places = {
        "workload: checkers": [name for name in planned.workload.checkers if not checkers.is_built_in(name)],
        "checkers": spec.checkers,
        **{f"histories.{name}": [judge] for name, judge in spec.histories.items()},
    }
    for place, names in places.items():
        for name in names:
            with as_usage_error((LookupError, ValueError), f"{place}: "):
                checkers.create(name)


def _check_operations(spec: RunSpec, served: tuple[str, ...]) -> None:
    """Raise UsageError if an entry of ``spec.operations`` refers to a nonexistent client or node."""
    for number, asked in enumerate(spec.operations):
        if asked.client >= spec.clients():
            raise UsageError(
                f"operations[{number}].client: expected a client number from 0 to {spec.clients() - 1}, got "
                f"{asked.client}"
            )
        if asked.node is not None and asked.node not in spec.node_names():
            raise UsageError(f"operations[{number}].node: unknown node {asked.node!r}")
        if asked.node is not None and spec.groups and asked.node not in served:
            raise UsageError(f"operations[{number}].node: {asked.node} does not serve clients")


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
                ends = (
                    *spec.node_names(),
                    *([lose_reply.CLIENTS] if fault.family == lose_reply.NAME else []),
                )
                check_target(tuple(str(fault.parameters[OTHERS]).split()), ends)
        if planned.sut.protocol and is_drift(fault) and fault.parameters.get(CLOCKS) == WALL:
            raise UsageError(
                f"faults[{number}]: {CLOCKS}: a protocol's clocks drift together; expected `both`"
            )
        family = nemeses.get(fault.family)
        check_supported(planned, f"faults[{number}]", family, family.shape(fault.shape))
        if crash_points.is_at_points(fault) and not crash_points.is_hold(fault):
            check_supported(planned, f"faults[{number}]", nemeses.get(crash_points.how(fault)), None)
