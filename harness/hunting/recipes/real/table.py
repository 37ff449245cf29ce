"""The recipes of a hunt on real clusters.

Such runs are too few to leave to chance, and differ much in length. A recipe's share is therefore one of time: it is
due while it has had no more than that share of the time of itself and the recipes below it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from harness.hunting.recipes.long_runs import drawn
from harness.hunting.recipes.real import (
    bare_quorums,
    expiry_runs,
    first_pass,
    growth,
    guest_runs,
    pairs,
    sweeps,
)
from harness.hunting.recipes.recipe import Draft, Generated, Recipe
from harness.hunting.search_space import load
from harness.hunting.search_space.workload_ranking import isolating, telling
from harness.planning.random_streams import Stream
from harness.planning.spec import RunSpec

LONGER, VARIANTS, FAULTS = "longer", "variants", "faults"
PAIRS_AFTER = 2
"""how many runs of the first pass begin before the first pairs, if the hunt has time to spare"""
ISOLATION_ONE_IN = 3
"""while other workloads await their first load run, one load run in this many still tests isolation"""


def due_runs(recipes: Sequence[Recipe], draft: Draft) -> Iterator[Generated]:
    """Yield a run of each recipe that applies and is due. The scheduler takes the first that can begin."""
    spent_s = draft.hunt.spent_s
    for position, recipe in enumerate(recipes):
        if not recipe.is_possible(draft):
            continue
        share_ppm = recipe.share_in(draft)
        shared_s = sum(spent_s[other.name] for other in recipes[position:])
        is_due = share_ppm is None or (share_ppm > 0 and spent_s[recipe.name] <= shared_s * share_ppm / 1e6)
        if is_due and (spec := recipe.build(draft, recipe.draws(draft))):
            yield Generated(recipe.name, spec)


def after_first_pass(draft: Draft) -> bool:
    """Return whether every run of the first pass has begun."""
    return not draft.hunt.waiting


def _may_load(draft: Draft) -> bool:
    space, hunt = draft.space, draft.hunt
    has_room = not hunt.is_saturated and hunt.runs[load.LOAD] < hunt.load_runs_max
    return has_room and load.is_possible(space) and not space.nemesis


def _unloaded(draft: Draft) -> list[str]:
    """Return the workloads that have had no load run, the most telling first."""
    names = draft.space.workloads
    ordered = dict.fromkeys((*isolating(names), *telling(names), *names))
    return [name for name in ordered if name not in draft.hunt.workloads[load.LOAD]]


def _load_share_ppm(draft: Draft) -> int:
    if isolating(draft.space.workloads):
        return 400_000
    return 300_000 if _unloaded(draft) else 100_000


def _load(draft: Draft, _: Stream) -> RunSpec:
    """Return a brief load run of each workload, and longer ones of those that test isolation, or else tell most."""
    space, seed, number = draft.space, draft.streams.seed, draft.hunt.runs[load.LOAD]
    transactional, unloaded = isolating(space.workloads), _unloaded(draft)
    if unloaded and (number % ISOLATION_ONE_IN or not transactional):
        return load.load_run(space, seed, unloaded[0], load.FIRST_S)
    rotation = [*transactional[:1], *transactional[:1], *transactional] or telling(space.workloads)
    earlier = draft.hunt.workloads[load.LOAD]
    workload = min(rotation, key=lambda name: earlier.count(name) / rotation.count(name))
    return load.load_run(space, seed, workload, load.LATER_S)


def _first_pass(draft: Draft, _: Stream) -> RunSpec:
    return first_pass.spec_of(draft.space, draft.hunt.waiting[0], draft.streams.seed)


def _longer(draft: Draft, _: Stream) -> RunSpec:
    """Return a run of a workload whose last run was too short. The scheduler gives it the time that it needs."""
    return drawn(replace(draft.space, workloads=draft.hunt.too_short[:1]), draft.streams.seed)


def _may_sweep(draft: Draft, variant: str = sweeps.KILLS) -> bool:
    return after_first_pass(draft) and draft.space.has(variant) and not draft.space.nemesis


def _sweep(draft: Draft, _: Stream) -> RunSpec:
    """Return a sweep over crash points. It is shortened to end in time."""
    hunt = draft.hunt
    power = "power-loss" not in hunt.barred | hunt.unproven
    spec = sweeps.sweep_run(draft.space, draft.streams.seed, hunt.runs[sweeps.SWEEP], power=power)
    fitting_s = spec.time_limit + min(0.0, hunt.spare_s(spec) - 1)
    return draft.space.unless_stated(spec, time_limit=max(sweeps.LAST_S, round(fitting_s)))


def _may_hold(draft: Draft) -> bool:
    return (
        _may_sweep(draft, sweeps.HOLDS)
        and not draft.hunt.is_saturated
        and draft.space.base.traits.can_bear_load
    )


def _holds(draft: Draft, _: Stream) -> RunSpec:
    return sweeps.holds_run(draft.space, draft.streams.seed, draft.hunt.runs[sweeps.HOLD_SWEEP])


def _may_expire(draft: Draft) -> bool:
    return after_first_pass(draft) and bool(expiry_runs.waiting_workloads(draft))


def _may_hand_over(draft: Draft) -> bool:
    return after_first_pass(draft) and bare_quorums.is_possible(draft.space)


def _may_grow(draft: Draft) -> bool:
    return after_first_pass(draft) and draft.space.stores_large_values


def _may_wait_long(draft: Draft) -> bool:
    return after_first_pass(draft) and bool(guest_runs.outages(draft.space))


def _may_pair(draft: Draft) -> bool:
    hunt = draft.hunt
    return after_first_pass(draft) or (hunt.has_spare_time and hunt.runs[first_pass.RECIPE] >= PAIRS_AFTER)


def _may_vary(draft: Draft) -> bool:
    return after_first_pass(draft) and not draft.space.nemesis


def _variants(draft: Draft, draws: Stream) -> RunSpec | None:
    has_tried_all = draft.hunt.variants.issuperset(first_pass.sharing_variants(draft.space))
    if has_tried_all and (long := first_pass.long_run(draft.space, draft.hunt.variants)):
        return first_pass.spec_of(draft.space, long, draft.streams.seed)
    run = first_pass.untried_run(draft.space, draft.hunt.variants, draws)
    if run is None:
        return None
    return first_pass.paced(draft.space, first_pass.spec_of(draft.space, run, draft.streams.seed), draws)


def _faults(draft: Draft, _: Stream) -> RunSpec:
    is_heavy = load.is_possible(draft.space) and draft.hunt.runs[FAULTS] % load.HEAVY_ONE_IN == 0
    return load.heavy(draft.space, draft.usual) if is_heavy else draft.usual


_FIRST = (
    Recipe(load.LOAD, _load, _load_share_ppm, _may_load),
    Recipe(pairs.RECIPE, pairs.paired_run, 300_000, _may_pair, pairs.SETS),
    Recipe(first_pass.RECIPE, _first_pass, applies=lambda draft: not after_first_pass(draft)),
)
_LATER = (
    Recipe(expiry_runs.RECIPE, expiry_runs.expiry_run, expiry_runs.share_ppm, _may_expire, expiry_runs.SETS),
    Recipe(LONGER, _longer, applies=lambda draft: bool(draft.hunt.too_short)),
    Recipe(guest_runs.RECIPE, guest_runs.long_outage_run, 200_000, _may_wait_long, guest_runs.SETS),
    Recipe(bare_quorums.RECIPE, bare_quorums.handover_run, 500_000, _may_hand_over),
    Recipe(sweeps.SWEEP, _sweep, 400_000, _may_sweep),
    Recipe(sweeps.HOLD_SWEEP, _holds, 330_000, _may_hold),
    Recipe(growth.RECIPE, growth.growth_run, 250_000, _may_grow, growth.SETS),
    Recipe(FAULTS, _faults),
)
RECIPES = (*_FIRST, *_LATER)
OF_A_GATE = (*_FIRST, Recipe(VARIANTS, _variants, 400_000, _may_vary), *_LATER)
"""A change may break the handling of any fault, and random runs reach few variants within a gate's budget."""
