"""The recipe in which a second fault lands in the recovery from a first one.

The first fault provokes a *moment*: an election, a failed write, or a renamed file such as a snapshot. The second one
has that moment as its trigger, so it needs no knowledge of the system's timing. It crashes a node or all of them, or
it forces a change of the leader.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import product
from typing import NamedTuple

from msgspec.structs import replace

from harness.hunting.first_pass import CALM_MS, CRASH_MS, OTHER_MS, RUN_MS, node_count, paced, recovery_ms
from harness.hunting.first_runs import telling
from harness.hunting.generate_long_run import enqueuing
from harness.hunting.recipe import Draft
from harness.planning.random_streams import Stream
from harness.planning.spec import RunSpec
from nemeses.family import NEW_LEADER
from nemeses.fault import DISK_ERROR, DISK_EVENT, RENAME, Fault, Trigger
from nemeses.schedule import outlasting_ms

RECIPE = "pairs"
SETS = ("time_limit",)
DELAYS_MS = (0, 0, 30, 300)
"""how long after its moment the second fault comes"""

Aimed = tuple[str, str]
"""a fault variant and its target"""


class Moment(NamedTuple):
    """The event that a second fault waits for, and the faults that can come first and second."""

    trigger: Trigger
    firsts: Sequence[Aimed]
    seconds: Sequence[Aimed]


_DEPOSING = (("partition:isolated-leader", "leader"), ("kill:leader", "leader"), ("pause:leader", "leader"))
_POWER_LOSSES = (("power-loss:all", "all"), ("power-loss:one", "one"))
_DISK_ERRORS = tuple(product(("disk:failed-sync", "disk:full"), ("leader", "one")))
ELECTION = Moment(
    Trigger("role", NEW_LEADER),
    _DEPOSING,
    (
        ("power-loss:all", "all"),
        ("power-loss:leader", "leader"),
        ("kill:all", "all"),
        ("kill:leader", "leader"),
    ),
)
FAILED_WRITE = Moment(Trigger(DISK_EVENT, DISK_ERROR), _DISK_ERRORS, (*_POWER_LOSSES, *_DEPOSING))
# A node that has been away may need a snapshot. Only runs with power losses see their nodes' files.
RENAMED_FILE = Moment(
    Trigger(DISK_EVENT, RENAME), (("partition:isolated-node", "one"), ("kill:one", "one")), _POWER_LOSSES
)


def moments(draft: Draft) -> list[Moment]:
    """Return the moments that a run may wait for now, each with only those faults that it may have."""
    space = draft.space
    if space.nemesis or space.base.upgrade_from:
        return []
    sees_disk = space.system.adapter is not None
    has_elections = space.system.has_leader and node_count(space) > 1
    unavailable = draft.hunt.barred | draft.hunt.unproven

    def allowed(faults: Sequence[Aimed]) -> list[Aimed]:
        return [
            (variant, target)
            for variant, target in faults
            if space.has(variant) and variant.partition(":")[0] not in unavailable
            if has_elections or target != "leader"
        ]

    possible = (ELECTION, FAILED_WRITE, RENAMED_FILE) if sees_disk else (ELECTION,)
    limited = (Moment(one.trigger, allowed(one.firsts), allowed(one.seconds)) for one in possible)
    return [one for one in limited if one.firsts and one.seconds]


def paired_run(draft: Draft, draws: Stream) -> RunSpec | None:
    """Return a run of several pairs, one after another; None if the system has none."""
    space, possible = draft.space, moments(draft)
    if not possible:
        return None
    spec = replace(space.base, seed=draft.streams.seed, workload=draws.choice(telling(space.workloads)))
    spec = paced(space, space.unless_stated(spec, nodes=node_count(space)), draws)
    failover_ms = outlasting_ms(recovery_ms(spec)) if spec.nodes > 1 else OTHER_MS
    faults: list[Fault] = []
    end_ms = 0
    while end_ms + 2 * failover_ms < RUN_MS or not faults:
        faults += _pair(draws.choice(possible), end_ms + CALM_MS, failover_ms, draws)
        end_ms = max(fault.end_ms for fault in faults)
    # A moment that never comes does not waste the run.
    options = {**spec.options, "checker": {"any_fault": True, **spec.options.get("checker", {})}}
    spec = replace(spec, nemesis=[], faults=faults, time_limit=(end_ms + CALM_MS) / 1000, options=options)
    return enqueuing(spec)


def _pair(moment: Moment, start_ms: int, failover_ms: int, draws: Stream) -> Iterator[Fault]:
    # The first fault ends before the second one, or outlasts it.
    stop_ms = start_ms + failover_ms + draws.choice((0, OTHER_MS))
    first = _fault(draws.choice(moment.firsts), start_ms, stop_ms)
    second = draws.choice(moment.seconds)
    # A fault on the leader has to outlast a failover. All other second faults are crashes.
    hold_ms = failover_ms if second in _DEPOSING else CRASH_MS
    trigger = replace(moment.trigger, delay_ms=draws.choice(DELAYS_MS), hold_ms=hold_ms)
    # A node catches up once the first fault has healed.
    from_ms = stop_ms if trigger.where == RENAME else start_ms
    yield replace(first, when_ready=True)
    yield replace(_fault(second, from_ms, from_ms + failover_ms), trigger=trigger)


def _fault(aimed: Aimed, start_ms: int, stop_ms: int) -> Fault:
    variant, target = aimed
    family, _, shape = variant.partition(":")
    return Fault(start_ms=start_ms, stop_ms=stop_ms, family=family, shape=shape, target=target)
