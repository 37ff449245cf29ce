"""Chooses the faults, workloads and settings with which backlogs and leaks are looked for."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import cycle, islice
from typing import NamedTuple

from msgspec.structs import replace

from harness.gating.simulated.costs.long_scenarios import BOUNDED, GROWING, LITTLE_DATA, SYNC_MS, TRIP_MS
from harness.gating.simulated.costs.stress_escalation import REQUESTS
from harness.gating.simulated.inquiry import Inquiry
from harness.gating.simulated.measuring.setups import CostSetup, served, with_workload
from harness.gating.simulated.measuring.stress_faults import (
    BACKLOGS,
    CALM,
    CRASHES,
    LOSSY,
    MISSED,
    MUTED,
    REPEATED,
    STRESS_FAULTS,
    Need,
)
from harness.planning.other_version import in_version
from harness.planning.random_streams import Stream, Streams
from harness.planning.run_options import CONFIG
from harness.planning.system_under_test import SystemUnderTest
from workloads import registry as workloads

VALUE_BYTES = 70_000
VARIED = 24
"""the number of setups with random settings"""


class StressSetups(NamedTuple):
    usual: list[CostSetup]
    further: list[CostSetup]
    """those that matter only if they execute a changed statement that no other setup has executed"""


def stress_setups(inquiry: Inquiry, long: Sequence[CostSetup]) -> StressSetups:
    """Return the scenarios with faults, on the clusters of the ``long`` scenarios."""
    if not long:
        return StressSetups([], [])
    (old, new), specs = inquiry.systems, dict(long)
    plain, bounded = specs[GROWING], specs[BOUNDED]
    limited = replace(bounded, options={**bounded.options, "workload": plain.options["workload"]})
    usual = [*(CostSetup(name, bounded) for name in REPEATED), *(CostSetup(name, plain) for name in BACKLOGS)]
    if bounded.options["config"] != plain.options.get("config", {}):
        usual += [CostSetup(MISSED, limited), CostSetup(MUTED, limited)]
    further: list[CostSetup] = []
    sent = set(workloads.get(plain.workload).requests)
    fresh = replace(plain, options={**plain.options, "workload": inquiry.spec.options.get("workload", {})})
    writing = (
        one.name for one in map(workloads.get, workloads.names()) if not one.reads.issuperset(one.requests)
    )
    for spec in served(fresh, writing, inquiry.base, new):
        requests = workloads.get(spec.workload).requests
        little = with_workload(bounded, spec.workload, **LITTLE_DATA)
        (further if sent.issuperset(requests) else usual).extend(
            [CostSetup(MISSED, spec), CostSetup(CALM, little)]
        )
        sent.update(requests)
    if old.large_values:
        large = replace(plain, options={**plain.options, "value_bytes": VALUE_BYTES})
        further += [CostSetup(LOSSY, large), CostSetup(CRASHES, large)]
    usual, draws = list(_fitted(usual, old)), Streams(inquiry.seed).stream("stress")
    varied = [_varied(one, inquiry, draws) for one in islice(cycle(draws.shuffle(usual)), VARIED)]
    return StressSetups(usual, [*_fitted(further, old), *varied])


def _fitted(setups: Sequence[CostSetup], system: SystemUnderTest) -> Iterator[CostSetup]:
    """Yield the setups whose faults the system tolerates. Their rate keeps a backlog from counting as a storm."""
    for scenario, spec in setups:
        may_fail, has_spares = system.may_fail(spec.nodes), system.membership and not spec.groups
        has: dict[Need, object] = {
            "": True,
            "failure": may_fail,
            "leader": may_fail and system.has_leader,
            "liar": system.may_lie(spec.nodes),
            "spare": has_spares,
            "spares": has_spares,
            "hand-over": system.hand_over,
            "lost disk": "disk:lost" in system.tolerates,
            "no quorum": may_fail == spec.nodes - 1 and not (system.has_leader or spec.groups),
        }
        if has[needs := STRESS_FAULTS[scenario].needs]:
            yield CostSetup(
                scenario, replace(spec, rate=REQUESTS[-1], spares=1 if needs == "spare" else None)
            )


def _varied(setup: CostSetup, inquiry: Inquiry, draws: Stream) -> CostSetup:
    """Return a setup with random settings, and perhaps more nodes. A search for leaks keeps its small limits."""
    old, spec = inquiry.systems[0], setup.spec
    stated = CONFIG.of(in_version(inquiry.spec, inquiry.base))
    config = old.tuned(draws, TRIP_MS, SYNC_MS) | stated
    config |= old.small(draws, config) | stated
    if setup.scenario in REPEATED:
        limits = CONFIG.of(in_version(spec, inquiry.base))
        config |= {name: value for name, value in limits.items() if type(value) is int}
    varied = replace(
        spec,
        nodes=spec.nodes + (0 if spec.groups else draws.choice((0, 2))),
        recovery_s=old.recovery_s(config) if old.recovery_s else spec.recovery_s,
        options={**spec.options, "config": config | CONFIG.of(inquiry.spec)},
    )
    return CostSetup(setup.scenario, varied)
