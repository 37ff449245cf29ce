"""The recipe for workloads that wait for locks or leases to expire.

With the usual few keys, the waiting holders block them all, and a run sees only a few expiries. These runs have
many keys and clients, and no faults.
"""

from __future__ import annotations

from msgspec.structs import replace

from harness.hunting.recipes.recipe import Draft
from harness.hunting.search_space import load
from harness.hunting.search_space.run_length_for_leases import TTL, Expiry, needed_s
from harness.planning.random_streams import Stream
from harness.planning.spec import RunSpec
from workloads import registry as workloads

RECIPE = "expiry"
SETS = ("time_limit", "rate", "concurrency")
KEYS, CLIENTS, RATE = 60, 100, 300.0
WIDE = {
    "lease": {"keys": KEYS},
    "lock": {"keys": KEYS},
    "tasks": {"backlog": 2 * CLIENTS},
    "election": {"keys": KEYS},
}
"""workload -> its options in these runs"""
SHORTEST_S = 15.0


def waiting_workloads(draft: Draft) -> list[str]:
    """Return the hunt's workloads that wait for expiry, the one with the fewest of these runs first."""
    space = draft.space
    if space.nemesis or space.system.clients_start_servers:
        return []
    return sorted(filter(space.workloads.__contains__, WIDE), key=draft.hunt.workloads[RECIPE].count)


def share_ppm(draft: Draft) -> int:
    """Return the recipe's share of the time, which is larger until each workload has had a run."""
    return 100_000 if set(waiting_workloads(draft)) <= set(draft.hunt.workloads[RECIPE]) else 400_000


def expiry_run(draft: Draft, _: Stream) -> RunSpec:
    """Return a run that lasts several of the durations that the system grants. Holders pause by those too."""
    space = draft.space
    name = waiting_workloads(draft)[0]
    expiry = draft.hunt.expiries.get(name, Expiry())
    # A duration is stated even if it is the default, which the run's generous recovery time would otherwise raise.
    durations = {
        option.name: min(option.high, max(option.default, expiry.ttl_ms if option.name == TTL else 0))
        for option in workloads.get(name).options
        if option.recoveries
    }
    spec = load.load_run(space, draft.streams.seed, name, SHORTEST_S)
    options = {**spec.options, "workload": WIDE[name] | durations | space.base.options.get("workload", {})}
    spec = replace(spec, rate=RATE, concurrency=CLIENTS, options=options)
    return replace(spec, time_limit=max(SHORTEST_S, needed_s(spec, expiry)))
