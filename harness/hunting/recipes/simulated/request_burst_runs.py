"""Generates the short runs in which a burst of requests reaches the limits of a protocol."""

from __future__ import annotations

from msgspec.structs import replace

from harness.hunting.recipes.recipe import Draft
from harness.hunting.recipes.simulated.short_runs import ShortSchedule, is_declared, usual_short_run
from harness.hunting.recipes.simulated.stepped_runs import may_be_stepped, stepped_run
from harness.hunting.search_space.space import SearchSpace
from harness.planning.random_streams import Stream
from harness.planning.spec import MS, RunSpec
from nemeses.draws import weighted
from nemeses.fault import Fault
from nemeses.types import request

BURSTS = ((80, 6), (140, 5), (270, 4), (520, 1), (1_050, 1))
"""pairs: the requests of a burst, just above the usual limits, and their weight"""


def may_be_overloaded(draft: Draft) -> bool:
    return is_declared(draft.space.base, draft.space.system, "overload") and not draft.space.nemesis


def _roomy(space: SearchSpace, draws: Stream) -> SearchSpace:
    """Return the space with the limits that the protocol declares for overload, except those that the user set."""
    limits = {name: draws.choice(values) for name, values in (space.system.overload or {}).items()}
    options = {**space.base.options, "config": limits | space.base.options.get("config", {})}
    return replace(space, base=replace(space.base, options=options))


def _usual_or_stepped(space: SearchSpace, draft: Draft, draws: Stream) -> RunSpec:
    if may_be_stepped(draft) and not draws.below(3):
        return stepped_run(Draft(space, draft.streams, draft.make_usual), draws)
    return usual_short_run(space, draft.streams)


def _with_absence(space: SearchSpace, draft: Draft, draws: Stream) -> RunSpec:
    """Generate a run in which a node misses most requests, and in half of the cases all nodes restart at the end."""
    spec = usual_short_run(space, draft.streams)
    recovery_ms = spec.short_ns // MS
    limit_ms = 3 * recovery_ms
    schedule = ShortSchedule(draws, space, spec.options["config"], spec.member_names(), recovery_ms, limit_ms)
    faults = schedule.drawn(spares=spec.spares or 0, lagging=spec.nodes > 1)
    if space.has("kill:all") and draws.below(2):
        end_ms = max((limit_ms, *(fault.stop_ms for fault in faults))) + 1
        faults.append(Fault(start_ms=end_ms, stop_ms=end_ms + 1, family="kill", shape="all", target="all"))
        limit_ms = end_ms + 1
    return replace(spec, faults=faults, time_limit=limit_ms / 1000)


def overloaded_run(draft: Draft, draws: Stream) -> RunSpec:
    """Generate a run with a burst of requests at one node or at all, often just as another fault begins."""
    spec = draws.choice((_usual_or_stepped, _with_absence))(_roomy(draft.space, draws), draft, draws)
    limit_ms = round(1000 * spec.time_limit)
    earliest_ms = min(spec.short_ns // MS * 3 // 4, limit_ms // 2)  # there may be a leader by then
    moments = [fault.start_ms + draws.choice((-1, 1)) for fault in spec.faults]
    moments = [ms for ms in moments if earliest_ms <= ms < limit_ms - 1]
    start_ms = draws.between(earliest_ms, limit_ms * 2 // 3)
    start_ms = draws.choice(moments) if moments and not draws.below(3) else start_ms
    count = weighted(draws, BURSTS)
    burst = Fault(
        start_ms=start_ms,
        stop_ms=limit_ms,
        family=request.FAMILY.name,
        shape=request.BURST,
        target=(draws.choice(spec.member_names()),) if draws.below(3) else "all",
        parameters={"clients": count, "keys": draws.choice((0, 1, count, count, count))},
    )
    return replace(spec, faults=sorted([*spec.faults, burst], key=lambda fault: fault.start_ms))
