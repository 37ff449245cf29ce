"""Generates the random specification of one run of ``splitbrain hunt`` from a seed."""

from __future__ import annotations

from functools import partial

from msgspec.structs import replace

from harness.hunting.recipes.recipe import Draft, Generated, Recipe, generate
from harness.hunting.search_space.space import SearchSpace, runnable
from harness.hunting.search_space.workload_ranking import choices
from harness.planning.maintenance import without_maintenance
from harness.planning.random_settings import RECOVERIES, varied
from harness.planning.random_streams import Stream, Streams
from harness.planning.spec import RunSpec
from nemeses import registry as nemeses
from nemeses.draws import weighted
from nemeses.family import EXECUTION, LIFE, MESSAGES
from nodes.description import minority
from workloads import queue

FAMILIES = ((1, 3), (2, 5), (3, 2), (9, 1))
"""pairs: the most families of faults that one run may mix, and the weight with which this number is drawn"""
UNHEALED_PPM = 200_000
"""the share of the runs in which only a quorum is healed"""
STRETCHED_S_MAX = 10_000.0
"""keeps a stretched run within the longest time limit"""
DEQUEUES_ONE_IN = 4
"""on real clusters, one in this many runs of a queue also dequeues during the faults"""
ROUNDS = 3
"""If timeouts grow, clients wait this many recovery times, as a request may need several rounds that time out."""
OPERATOR = ("request:hand-over", "step:shutdown")
"""the operator's requests, besides those that change the members"""
ABSENCE = frozenset({LIFE, EXECUTION, MESSAGES})
"""the fault effects that make a node unavailable: crash, pause and partition"""
PACE = ("rate", "time_limit", "concurrency")


def long_run(space: SearchSpace, seed: int, number: int = 0) -> Generated:
    """Generate a run by one of ``RECIPES``. ``number`` is the run's index, from 0."""
    return generate(RECIPES, Draft(space, Streams(seed), partial(_usual_run, number=number)))


def drawn(space: SearchSpace, seed: int, number: int = 0) -> RunSpec:
    return long_run(space, seed, number).spec


def _usual_run(space: SearchSpace, streams: Streams, number: int) -> RunSpec:
    """Generate a run with a random workload, faults and settings."""
    draws, system = streams.stream("hunt"), space.system
    # Of the faults that only the simulator has, long runs get just the operator's requests.
    # Maintenance is added later, beside the others (maintenance.py).
    lasting = {
        name: space.faults[name]
        for name in without_maintenance(list(space.faults))
        if name not in nemeses.SIMULATED
    }
    asked = [name for name in OPERATOR if space.has(name)]
    spec = replace(
        space.base,
        seed=streams.seed,
        workload=draws.choice(choices(space)),
        nemesis=space.nemesis or _nemesis(draws, lasting),
    )
    if space.nemesis:
        spec.nemesis = draws.shuffle(space.nemesis)[: weighted(draws, FAMILIES)]
    elif asked and not draws.below(4):
        spec.nemesis = [*spec.nemesis, draws.choice(asked)]
    spec = varied(_with_disk_variants(space, spec), space.system, space.stated)
    if not spec.simulated and number % DEQUEUES_ONE_IN != DEQUEUES_ONE_IN - 1:
        spec = enqueuing(spec)
    if _is_timed(spec) and system.timeouts_grow and "op_timeout" not in space.stated:
        spec.op_timeout = max(min(600.0, spec.op_timeout), client_timeout_s(spec.recovery_s or 0.0))
    return spec


def _is_timed(spec: RunSpec) -> bool:
    return spec.simulated and spec.recovery_s is not None


def _with_faults(draft: Draft, draws: Stream) -> RunSpec:
    may_stretch = _is_timed(draft.usual) and draft.space.stated.isdisjoint(PACE)
    return _perhaps_unhealed(draft.space, _stretched(draft.usual) if may_stretch else draft.usual, draws)


def _perhaps_unhealed(space: SearchSpace, spec: RunSpec, draws: Stream) -> RunSpec:
    if space.nemesis or (space.may_lose is not None and space.may_lose < minority(spec.nodes)):
        return spec
    if not space.starts_tolerant(spec.nodes, spec.options.get("config", {})):
        return spec
    unhealed = replace(spec, heal="quorum")
    return unhealed if draws.chance(UNHEALED_PPM) and runnable(unhealed) else spec


def _with_disk_variants(space: SearchSpace, spec: RunSpec) -> RunSpec:
    """Name a third-party system's disk faults by variant, as ``disk`` includes some that it need not tolerate."""
    if "disk" not in spec.nemesis or space.nemesis or not space.system.has_own_files:
        return spec
    return replace(spec, nemesis=[*(name for name in spec.nemesis if name != "disk"), *space.faults["disk"]])


def enqueuing(spec: RunSpec) -> RunSpec:
    """Return the run without dequeues before the final drain, if it tests a queue and the user has set no share.

    A fault leaves dequeues indeterminate, and each of them could account for a lost message.
    """
    if spec.workload != queue.WORKLOAD.name:
        return spec
    options = {queue.DEQUEUE_PERCENT: 0, **spec.options.get("workload", {})}
    return replace(spec, options={**spec.options, "workload": options})


def _stretched(spec: RunSpec) -> RunSpec:
    """Return the run with the usual number of recovery times, if its network is too slow for them to fit.

    Its faults would otherwise have no time to take effect, and virtual time costs nothing.
    """
    assert spec.recovery_s is not None
    time_limit = round(min(STRETCHED_S_MAX, RECOVERIES * spec.recovery_s), 3)
    if time_limit <= spec.time_limit:
        return spec
    return replace(spec, time_limit=time_limit, rate=round(spec.rate * spec.time_limit / time_limit, 3))


def client_timeout_s(recovery_s: float, slower: int = 1) -> float:
    """Return how long a client must wait for a protocol whose timeouts grow, on a network that is ``slower``.

    It grows with the square of ``slower``: a decision takes more rounds, and each round takes longer. Clients that
    give up sooner fill the queue with requests for which nobody waits.
    """
    return min(600.0, ROUNDS * recovery_s * slower * max(1, slower / 2))


def _nemesis(draws: Stream, faults: dict[str, list[str]]) -> list[str]:
    """Pick random fault families for a run.

    Each family has a 50 % chance of being restricted to one variant, so that rare variants get tested. Faults that
    make nodes unavailable are paired with other kinds, because clock or disk faults often cause harm only during a
    failover. Byzantine faults are included in most runs if the system claims to tolerate them.
    """
    count = weighted(draws, FAMILIES)
    first, *others = draws.shuffle(list(faults))
    others.sort(key=lambda family: _removes(family) == _removes(first))
    chosen = [first, *others][:count]
    chosen += [name for name in others[count - 1 :] if nemeses.get(name).liars and draws.below(2)]
    return [family if draws.below(2) else _shape(draws, faults[family]) for family in chosen]


def _shape(draws: Stream, names: list[str]) -> str:
    """Pick a random fault variant from ``names``, favouring opt-in variants, which default schedules omit."""
    shapes = [(name, nemeses.parse(name)[1]) for name in names]
    return weighted(draws, [(name, s.weight if s is not None and s.by_name else 1) for name, s in shapes])


def _removes(family: str) -> bool:
    return not ABSENCE.isdisjoint(nemeses.get(family).takes)


RECIPES = (Recipe("faults", _with_faults, stream="hunt"),)
