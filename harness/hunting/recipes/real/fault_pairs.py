"""The recipe in which a second fault lands in the recovery from a first one.

The first fault provokes a *recovery event*: an election, a failed write, or a renamed file such as a snapshot. The
second one has that event as its trigger, so it needs no knowledge of the system's timing. It crashes a node or all of
them, forces a change of the leader, or replaces a member. A first fault on any one node is aimed at each role in turn
(roles.py).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import cycle
from typing import NamedTuple

from msgspec.structs import replace

from harness.hunting.recipes.long_runs import enqueuing
from harness.hunting.recipes.real.bare_quorums import CROWD
from harness.hunting.recipes.real.first_pass import (
    CALM_MS,
    CRASH_MS,
    OTHER_MS,
    RATE,
    RUN_MS,
    paced,
    recovery_ms,
)
from harness.hunting.recipes.recipe import Draft
from harness.hunting.search_space.earlier_hunts import PAIR, Tries
from harness.hunting.search_space.roles import ANY, LEADER, Role, has_elections, node_count, roles
from harness.hunting.search_space.space import SearchSpace
from harness.hunting.search_space.workload_ranking import favored
from harness.planning.random_streams import Stream
from harness.planning.spec import RunSpec
from nemeses.family import NEW_LEADER
from nemeses.fault import DISK_ERROR, DISK_EVENT, RENAME, Fault, Target, Trigger
from nemeses.schedule import outlasting_ms

RECIPE = "pairs"
SETS = ("time_limit",)
DELAYS_MS = (0, 0, 30, 300)
"""how long after its event the second fault comes"""
CROWDED_ONE_IN = 4
"""The first of so many runs has a crowd at the full rate. At a low rate, a deposed leader has hardly any requests."""

Aimed = tuple[str, str]
"""a fault variant and its target"""


class RecoveryEvent(NamedTuple):
    """The event that a second fault waits for, and the faults that can come first and second."""

    trigger: Trigger
    firsts: Sequence[Aimed]
    seconds: Sequence[Aimed]


class Pair(NamedTuple):
    """The first fault's variant and role, and the second fault with its trigger."""

    first: str
    role: Role
    second: Aimed
    trigger: Trigger

    @property
    def name(self) -> tuple[str, ...]:
        return self.first, self.role.name, self.second[0]


_DEPOSING = (("partition:isolated-leader", "leader"), ("kill:leader", "leader"), ("pause:leader", "leader"))
_POWER_LOSSES = (("power-loss:all", "all"), ("power-loss:one", "one"))
_DISK_ERRORS = (("disk:failed-sync", "one"), ("disk:full", "one"))
ELECTION = RecoveryEvent(
    Trigger("role", NEW_LEADER),
    _DEPOSING,
    (
        ("kill:leader", "leader"),
        ("power-loss:all", "all"),
        ("membership:replace", "one"),
        ("power-loss:leader", "leader"),
        ("kill:all", "all"),
    ),
)
FAILED_WRITE = RecoveryEvent(Trigger(DISK_EVENT, DISK_ERROR), _DISK_ERRORS, (*_POWER_LOSSES, *_DEPOSING))
# A node that has been away may need a snapshot. Only runs with power losses see their nodes' files.
RENAMED_FILE = RecoveryEvent(
    Trigger(DISK_EVENT, RENAME), (("partition:isolated-node", "one"), ("kill:one", "one")), _POWER_LOSSES
)


def recovery_events(draft: Draft) -> list[RecoveryEvent]:
    """Return the events that a run may wait for now, each with only those faults that it may have."""
    space = draft.space
    if space.nemesis or space.base.upgrade_from:
        return []
    has_leader = space.system.has_leader and node_count(space) > 1
    unavailable = draft.hunt.barred | draft.hunt.unproven

    def allowed(faults: Sequence[Aimed]) -> list[Aimed]:
        return [
            (variant, target)
            for variant, target in faults
            if space.has(variant) and variant.partition(":")[0] not in unavailable
            if has_leader or target != "leader"
        ]

    possible = [ELECTION] if has_elections(space) else []
    if space.system.has_own_files:
        possible += [FAILED_WRITE, RENAMED_FILE]
    limited = (RecoveryEvent(one.trigger, allowed(one.firsts), allowed(one.seconds)) for one in possible)
    return [one for one in limited if one.firsts and one.seconds]


def paired_run(draft: Draft, draws: Stream) -> RunSpec | None:
    """Return a run of several pairs, one after another; None if the system has none."""
    space, possible = draft.space, recovery_events(draft)
    if not possible:
        return None
    spec = replace(space.base, seed=draft.streams.seed, workload=draws.choice(favored(space)))
    spec = space.unless_stated(spec, nodes=node_count(space))
    failover_ms = outlasting_ms(recovery_ms(spec)) if spec.nodes > 1 else OTHER_MS
    tries = draft.hunt.pairs.copy()
    turns = cycle(draws.shuffle(possible))
    faults: list[Fault] = []
    end_ms = 0
    while end_ms + 2 * failover_ms < RUN_MS or not faults:
        pair = _least_tried(space, next(turns), tries, draft.hunt.earlier)
        first, second = _faults(pair, end_ms + CALM_MS, failover_ms, draws)
        if _may_stay_down(space, pair) and tries[pair.name] % 2 == 0:
            second = _staying_down(second, first, at_once=not tries[pair.name])
        tries[pair.name] += 1
        faults += first, second
        end_ms = max(fault.end_ms for fault in faults)
    # An event that never comes does not waste the run.
    options = {**spec.options, "checker": {"any_fault": True, **spec.options.get("checker", {})}}
    spec = replace(spec, nemesis=[], faults=faults, time_limit=(end_ms + CALM_MS) / 1000, options=options)
    spec = paced(space, spec, draws)
    if has_elections(space) and not spec.drivers and draft.hunt.runs[RECIPE] % CROWDED_ONE_IN == 0:
        spec = space.unless_stated(spec, rate=RATE, concurrency=CROWD)
    return enqueuing(spec)


def planned_in(space: SearchSpace, spec: RunSpec) -> Iterator[tuple[str, ...]]:
    """Yield the name of each pair in a run of this recipe."""
    for first, second in zip(spec.faults[::2], spec.faults[1::2], strict=False):
        role = next((role for role in roles(space) if role.is_hit_by(first)), LEADER)
        yield f"{first.family}:{first.shape}", role.name, f"{second.family}:{second.shape}"


def _least_tried(space: SearchSpace, event: RecoveryEvent, tries: Tries, earlier: Tries) -> Pair:
    """Return the first of an event's least tried pairs, in the order of the roles and then of the second faults."""
    ordered = [
        Pair(first, role, second, event.trigger)
        for role in roles(space)
        for second in event.seconds
        for first, target in event.firsts
        if target == ANY.name or role == LEADER
    ]
    return min(ordered, key=lambda pair: (tries[pair.name], earlier[PAIR, *pair.name]))


def _faults(pair: Pair, start_ms: int, failover_ms: int, draws: Stream) -> Iterator[Fault]:
    # The first fault ends before the second one, or outlasts it.
    stop_ms = start_ms + failover_ms + draws.choice((0, OTHER_MS))
    yield replace(_fault(pair.first, pair.role.target(draws), start_ms, stop_ms), when_ready=True)
    # A fault on the leader has to outlast a failover. All other second faults are brief.
    hold_ms = failover_ms if pair.second in _DEPOSING else CRASH_MS
    trigger = replace(pair.trigger, delay_ms=draws.choice(DELAYS_MS), hold_ms=hold_ms)
    # A node catches up once the first fault has healed.
    from_ms = stop_ms if trigger.where == RENAME else start_ms
    variant, target = pair.second
    yield replace(_fault(variant, target, from_ms, from_ms + failover_ms), trigger=trigger)


def _may_stay_down(space: SearchSpace, pair: Pair) -> bool:
    """Return whether the second fault crashes a new leader, without which the others have to serve."""
    _, target = pair.second
    return (
        pair.trigger == ELECTION.trigger and target == LEADER.name and space.may_fail(node_count(space)) > 0
    )


def _staying_down(crash: Fault, first: Fault, *, at_once: bool) -> Fault:
    """Let a new leader's crash last until the ``first`` fault has healed, and the other nodes have served.

    Its return would repair whatever keeps them from serving.
    """
    assert crash.trigger is not None
    trigger = replace(crash.trigger, delay_ms=0) if at_once else crash.trigger
    return replace(crash, stop_ms=first.stop_ms + CRASH_MS, until_write=True, trigger=trigger)


def _fault(variant: str, target: Target, start_ms: int, stop_ms: int) -> Fault:
    family, _, shape = variant.partition(":")
    return Fault(start_ms=start_ms, stop_ms=stop_ms, family=family, shape=shape, target=target)
