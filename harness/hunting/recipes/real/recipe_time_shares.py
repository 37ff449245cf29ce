"""The recipes of a hunt on real clusters.

Such runs are too few to leave to chance, and differ much in length. A recipe's share is therefore a share of time:
the recipe is due while it has had no more than that share of the time spent on it and the recipes below it.
The tables are at the end of this file.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from harness.hunting.recipes.long_runs import drawn
from harness.hunting.recipes.real import (
    bare_quorums,
    expiry_runs,
    fault_pairs,
    first_pass,
    growth,
    guest_runs,
    sweeps,
)
from harness.hunting.recipes.recipe import Draft, Generated, Recipe
from harness.hunting.search_space import load
from harness.hunting.search_space.workload_ranking import favored, isolating, telling
from harness.planning.random_streams import Stream
from harness.planning.spec import RunSpec

LONGER = "longer"
"""This recipe repeats a workload whose last run ended before its locks or leases could expire."""
VARIANTS = "variants"
"""This recipe tries the fault variants that no run has had yet."""
FAULTS = "faults"
"""This recipe gives random runs, and takes the time that the others leave."""
PAIRS_AFTER = 2
"""If the hunt has time to spare, pairs of faults begin after this many runs of the first pass."""
ISOLATION_ONE_IN = 3
"""While other workloads await their first load run, one load run in this many still tests isolation."""


def due_runs(recipes: Sequence[Recipe], draft: Draft) -> Iterator[Generated]:
    """Yield a run of each recipe that applies and is due. The scheduler takes the first that can begin."""
    for position, recipe in enumerate(recipes):
        recipes_below = recipes[position + 1 :]
        if not recipe.is_possible(draft) or not _is_due(recipe, recipes_below, draft):
            continue
        spec = recipe.build(draft, recipe.draws(draft))
        if spec is not None:
            yield Generated(recipe.name, spec)


def _is_due(recipe: Recipe, recipes_below: Sequence[Recipe], draft: Draft) -> bool:
    """Return whether a recipe has had no more than its share of the time. One without a share is always due."""
    share_ppm = recipe.share_in(draft)
    if share_ppm is None:
        return True
    spent_s = draft.hunt.spent_s
    total_s = sum(spent_s[sharing.name] for sharing in (recipe, *recipes_below))
    allowed_s = total_s * share_ppm / 1e6
    return share_ppm > 0 and spent_s[recipe.name] <= allowed_s


def after_first_pass(draft: Draft) -> bool:
    """Return whether every run of the first pass has begun."""
    return not draft.hunt.waiting


def _may_load(draft: Draft) -> bool:
    hunt = draft.hunt
    has_room = not hunt.is_saturated and hunt.runs[load.LOAD] < hunt.load_runs_max
    return has_room and load.is_possible(draft.space) and not draft.space.nemesis


def _workloads_without_load_run(draft: Draft) -> list[str]:
    """Return the workloads that have had no load run. Those that test isolation come first, then the most telling."""
    names = draft.space.workloads
    ordered = dict.fromkeys((*isolating(names), *telling(names), *names))
    return [name for name in ordered if name not in draft.hunt.workloads[load.LOAD]]


def _load_share_ppm(draft: Draft) -> int:
    return 250_000 if isolating(draft.space.workloads) or _workloads_without_load_run(draft) else 100_000


def _load_run(draft: Draft, _: Stream) -> RunSpec:
    """Return the next load run. The first may take the whole machine, because it opens the hunt.

    A later one could do so only by starving the other clusters, or by waiting until they have all ended.
    """
    spec = load.load_run(draft.space, draft.streams.seed, *_next_load(draft))
    has_machine = draft.hunt.has_one_cluster or not draft.hunt.runs[load.LOAD]
    return spec if has_machine else load.sized_to_machine(draft.space, spec)


def _next_load(draft: Draft) -> tuple[str, float]:
    """Return a workload and its seconds of load. Each gets a brief run, and the best ones also get longer runs."""
    space = draft.space
    transactional = isolating(space.workloads)
    awaiting_first_run = _workloads_without_load_run(draft)
    is_turn_of_isolation = bool(transactional) and draft.hunt.runs[load.LOAD] % ISOLATION_ONE_IN == 0
    if awaiting_first_run and not is_turn_of_isolation:
        return awaiting_first_run[0], load.FIRST_S

    if transactional:
        weights = Counter(transactional)
        weights[transactional[0]] += 2  # The best one gets three times as many runs as each other one.
    else:
        weights = Counter(favored(space))
    earlier_workloads = draft.hunt.workloads[load.LOAD]
    furthest_behind = min(weights, key=lambda name: earlier_workloads.count(name) / weights[name])
    return furthest_behind, load.LATER_S


def _first_pass_is_waiting(draft: Draft) -> bool:
    return not after_first_pass(draft)


def _first_pass_run(draft: Draft, _: Stream) -> RunSpec:
    return first_pass.spec_of(draft.space, draft.hunt.waiting[0], draft.streams.seed)


def _had_too_short_run(draft: Draft) -> bool:
    return bool(draft.hunt.too_short)


def _longer_run(draft: Draft, _: Stream) -> RunSpec:
    """Return a run of a workload whose last run was too short. The scheduler gives it the time that it needs."""
    space_of_workload = replace(draft.space, workloads=draft.hunt.too_short[:1])
    return drawn(space_of_workload, draft.streams.seed)


def _may_sweep(draft: Draft, variant: str = sweeps.KILLS) -> bool:
    return after_first_pass(draft) and draft.space.has(variant) and not draft.space.nemesis


def _sweep_run(draft: Draft, _: Stream) -> RunSpec:
    """Return a sweep over crash points. It is shortened to end at least a second before the hunt does."""
    hunt = draft.hunt
    may_cut_power = "power-loss" not in hunt.barred and "power-loss" not in hunt.unproven
    spec = sweeps.sweep_run(draft.space, draft.streams.seed, hunt.turn(sweeps.SWEEP), power=may_cut_power)
    excess_s = max(0.0, 1 - hunt.spare_s(spec))
    fitting_s = round(spec.time_limit - excess_s)
    return draft.space.unless_stated(spec, time_limit=max(sweeps.LAST_S, fitting_s))


def _may_hold(draft: Draft) -> bool:
    may_add_load = not draft.hunt.is_saturated and draft.space.base.traits.can_bear_load
    return _may_sweep(draft, sweeps.HOLDS) and may_add_load


def _holds_run(draft: Draft, _: Stream) -> RunSpec:
    return sweeps.holds_run(draft.space, draft.streams.seed, draft.hunt.turn(sweeps.HOLD_SWEEP))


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
    fits_beside_first_pass = hunt.has_spare_time and hunt.runs[first_pass.RECIPE] >= PAIRS_AFTER
    return after_first_pass(draft) or fits_beside_first_pass


def _may_vary(draft: Draft) -> bool:
    return after_first_pass(draft) and not draft.space.nemesis


def _may_go_on_varying(draft: Draft) -> bool:
    """A hunt that continues has a short first pass, and spends the time that it saves on other variants."""
    return bool(draft.hunt.earlier) and _may_vary(draft)


def _variants_run(draft: Draft, draws: Stream) -> RunSpec | None:
    """Return a run of untried fault variants, if any are left.

    Once all variants that can share a run have been tried, types that have had only brief faults get long ones.
    """
    space = draft.space
    seed = draft.streams.seed
    tried_variants = draft.hunt.variants
    if tried_variants.issuperset(first_pass.sharing_variants(space)):
        long_run = first_pass.long_run(space, tried_variants)
        if long_run is not None:
            return first_pass.spec_of(space, long_run, seed)
    untried_run = first_pass.untried_run(space, tried_variants, draws, draft.hunt.earlier)
    if untried_run is None:
        return None
    spec = first_pass.spec_of(space, untried_run, seed)
    return first_pass.paced(space, spec, draws)


def _random_run(draft: Draft, _: Stream) -> RunSpec:
    """Return the seed's random run. Some of these runs get a heavy load."""
    is_heavy = load.is_possible(draft.space) and draft.hunt.runs[FAULTS] % load.HEAVY_ONE_IN == 0
    return load.heavy(draft.space, draft.usual) if is_heavy else draft.usual


# The columns are: name, builder of a run, share of the time in ppm, condition, and the fields that it must set.
_FIRST = (
    Recipe(load.LOAD, _load_run, _load_share_ppm, _may_load),
    Recipe(fault_pairs.RECIPE, fault_pairs.paired_run, 300_000, _may_pair, fault_pairs.SETS),
    Recipe(first_pass.RECIPE, _first_pass_run, applies=_first_pass_is_waiting),
)
_LATER = (
    Recipe(expiry_runs.RECIPE, expiry_runs.expiry_run, expiry_runs.share_ppm, _may_expire, expiry_runs.SETS),
    Recipe(LONGER, _longer_run, applies=_had_too_short_run),
    Recipe(guest_runs.RECIPE, guest_runs.long_outage_run, 200_000, _may_wait_long, guest_runs.SETS),
    Recipe(bare_quorums.RECIPE, bare_quorums.handover_run, 500_000, _may_hand_over),
    Recipe(sweeps.SWEEP, _sweep_run, 400_000, _may_sweep),
    Recipe(sweeps.HOLD_SWEEP, _holds_run, 330_000, _may_hold),
    Recipe(growth.RECIPE, growth.growth_run, 250_000, _may_grow, growth.SETS),
    Recipe(FAULTS, _random_run),
)
RECIPES = (*_FIRST, Recipe(VARIANTS, _variants_run, 200_000, _may_go_on_varying), *_LATER)
"""A hunt outside a gate has these recipes."""
OF_A_GATE = (*_FIRST, Recipe(VARIANTS, _variants_run, 400_000, _may_vary), *_LATER)
"""A gate's hunt always tries each fault variant, and has more time for that.

A change may break the handling of any fault, and random runs reach few variants within a gate's budget.
"""
