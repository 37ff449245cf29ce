"""Generates a run of the search by steps (harness/sim/rounds/) from a seed.

One fault, ``step:rounds``, spans the main phase and sends its requests. Ordinary faults beside it make nodes
Byzantine and skew their clocks. Others wait for the search's cue, and then damage a disk or change the members. At
the end, any set of nodes whose loss the system tolerates may stop for good. The others then run normally, and must
serve.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from harness.hunting.recipes.recipe import Draft
from harness.hunting.recipes.simulated.dense_runs import conflicting_options, sensitive_workload
from harness.hunting.recipes.simulated.short_runs import (
    CHANGING_PPM,
    LEAVE,
    LOST_DISK,
    NODES_MIN,
    SNAPSHOT_ENTRIES_MAX,
    SPARES,
    cluster_size,
    keeps_sessions,
    short_settings,
)
from harness.hunting.search_space.space import SearchSpace
from harness.planning.random_streams import Stream
from harness.planning.rounds import ending_at, rounds_of, with_rounds
from harness.planning.spec import MS, RunSpec
from harness.planning.subject import MEMBERSHIP
from harness.planning.system_under_test import SystemUnderTest
from nemeses import registry as nemeses
from nemeses.aiming import without_leader
from nemeses.draws import weighted
from nemeses.family import Slot
from nemeses.fault import Fault, Trigger
from nemeses.steps import CUE, ROUNDS, Branch
from nemeses.types.clock import within_drift
from nemeses.types.disk import LOST_SNAPSHOTS

LENGTHS = (5, 7, 9, 11)
"""lengths of the main phase, in recovery times"""
LENGTHS_WITH_INVARIANTS = (2, 3, 5, 7)
"""the same if a faulty step shows before it harms a client. Shorter runs try more settings"""
BRANCH_LENGTHS = (1, 2, 4)
"""the same for what follows a branch"""
BRANCH_FAULT_PPM, AIMED_PPM, SUDDEN_END_PPM = 750_000, 800_000, 300_000
BATCH_US = 70
"""Messages arrive one tick apart, so a batch of this length has up to four."""
BYZANTINE_PPM, CLOCK_PPM, HAND_OVER_PPM, RETRY_PPM = 600_000, 250_000, 250_000, 500_000
DEPARTURES, DEPARTURE_PPM = (LOST_DISK, LOST_DISK, LEAVE, LEAVE, "partition:expelled"), 550_000
DAMAGES, DAMAGE_PPM = ("disk:bit-flip", "disk:truncated"), 150_000
EXITS, EXIT_PPM = ("step:shutdown", "step:shutdown", "disk:full", "disk:failed-sync"), 100_000
OUTAGES, OUTAGE_PPM = (3, 3, 5, 8, 16), 100_000
"""the lengths of one long fault in recovery times, by which its run is longer, and the share of such runs"""
LARGER_PPM = 100_000
"""the share of the clusters of three nodes that get two more"""
PERMANENT_PPM = 700_000


def may_be_stepped(draft: Draft) -> bool:
    """Return whether the hunt may inject all that rounds do. Upgrades need nodes that run by themselves."""
    space = draft.space
    is_limited = space.nemesis or space.system.exemptions
    return not is_limited and space.base.upgrade_from is None and not space.base.drivers


def stepped_ppm(draft: Draft) -> int:
    """Return the share of these runs. Beside invariants, the other recipes make cheaper runs."""
    return 650_000 if _has_invariants(draft.space.system) else 800_000


def _has_invariants(system: SystemUnderTest) -> bool:
    return system.has_custom_invariants


def stepped_run(draft: Draft, draws: Stream) -> RunSpec:
    """Generate a run. The user's options keep their values."""
    space = draft.space
    base = space.base
    system = space.system
    changing = MEMBERSHIP in space.faults and draws.chance(CHANGING_PPM)
    nodes = cluster_size(draws, space, changing=changing)
    is_free = not (changing or base.groups or "nodes" in space.stated)
    if is_free and nodes == NODES_MIN and draws.chance(LARGER_PPM):
        nodes += 2
    spec = replace(base, seed=draft.streams.seed, nodes=nodes, workload=sensitive_workload(draws, space))
    options, recovery_s, answer_s = short_settings(draws, spec, system, retries=not draws.below(3))
    if "batch_us" in options:
        options["batch_us"] = base.options.get("batch_us", BATCH_US)
    options["burst"] = base.options.get("burst", 1)
    conflicting = conflicting_options(draws, spec.workload, system.requests)
    options["workload"] = conflicting | base.options.get("workload", {})
    recovery_ms = max(1, round(recovery_s * 1000))
    limit_ms = recovery_ms * draws.choice(LENGTHS_WITH_INVARIANTS if _has_invariants(system) else LENGTHS)
    outage = draws.choice(OUTAGES) if draws.chance(OUTAGE_PPM) else 0
    limit_ms += recovery_ms * outage
    spec = replace(
        spec,
        spares=draws.between(1, SPARES) if changing else None,
        recovery_s=recovery_ms / 1000,
        time_limit=limit_ms / 1000,
        quiet=0.0,
        rate=1000 / limit_ms,  # the steps send the requests
        concurrency="8n",
        op_timeout=round(max(answer_s, draws.choice((1, 2)) * recovery_s), 3),
        options=options,
    )
    spec.faults = list(_Faults(space, spec, draws).drawn())
    spec = _with_permanent_failures(spec, space, draws)
    parameters = {"outage": outage} if outage else {}
    if (last := spec.faults[-1]).permanent:
        parameters["dispensable"] = spec.node_names().index(last.target[0])
    return with_rounds(spec, parameters=parameters)


def branched_run(space: SearchSpace, parent: RunSpec, at_us: int, draws: Stream, node: str = "") -> RunSpec:
    """Return a run that repeats ``parent`` up to a moment of its rounds, and goes on in another way for a short time.

    Most begin with a fault, mostly at ``node``. Some of those end within a millisecond, so that nodes fail for good
    before the others can repair the state. The parent may be a branch too.
    """
    rounds = rounds_of(parent)
    assert rounds is not None
    at_us = min(at_us, (rounds.stop_ms - 1) * 1_000)
    if not draws.chance(BRANCH_FAULT_PPM):
        node = ""
    elif not (node and draws.chance(AIMED_PPM)):
        node = draws.choice(parent.member_names())
    length = 0 if node and draws.chance(SUDDEN_END_PPM) else draws.choice(BRANCH_LENGTHS)
    end_ms = at_us // 1_000 + 2 + parent.short_ns // MS * length
    earlier = (branch for branch in rounds.branches if branch.at_us < at_us)
    spec = with_rounds(parent, stop_ms=end_ms, branches=(*earlier, Branch(at_us, draws.below(1 << 32), node)))
    spec.faults = [replace(fault, stop_ms=end_ms) if fault.cue else fault for fault in spec.faults]
    spec.time_limit = end_ms / 1000
    return _with_permanent_failures(ending_at(spec, end_ms), space, draws)


class _Faults:
    """Draws the faults of one run."""

    def __init__(self, space: SearchSpace, spec: RunSpec, draws: Stream) -> None:
        self._space = space
        self._system = space.system
        self._spec = spec
        self._draws = draws
        self._config = spec.options["config"]
        self._members = spec.member_names()
        self._recovery_ms = spec.short_ns // MS
        self._limit_ms = round(spec.time_limit * 1000)

    def drawn(self) -> Iterator[Fault]:
        draws = self._draws
        yield Fault(start_ms=0, stop_ms=self._limit_ms, family="step", shape=ROUNDS, target="all")
        count = self._system.may_lie(len(self._members)) if draws.chance(BYZANTINE_PPM) else 0
        byzantine = tuple(sorted(draws.shuffle(self._members)[:count]))
        if byzantine:
            yield from self._in_turn("byzantine", draws.between(1, 3), byzantine)
        if draws.chance(CLOCK_PPM):
            yield from self._clocks()
        if self._spec.spares:
            yield from self._changes()
        elif len(self._members) >= NODES_MIN:
            yield from self._on_cue(self._losses())
        if draws.chance(HAND_OVER_PPM):
            yield from self._on_cue(self._in_turn("request:hand-over", draws.between(2, 6), self._members))
        if draws.chance(RETRY_PPM) and keeps_sessions(self._system, self._config):
            yield from self._in_turn("request:retry", 1, self._members)

    def _in_turn(self, name: str, count: int, nodes: tuple[str, ...]) -> Iterator[Fault]:
        """Yield ``count`` faults of a type or variant, one after the other, if the system tolerates them."""
        family = name.partition(":")[0]
        variants = [one for one in self._space.faults.get(family, ()) if name in (family, one)]
        shapes = [
            (shape, shape.likelihood(len(self._members)))
            for _, shape in map(nemeses.parse, variants)
            if shape is not None and shape.nodes_min <= len(self._members)
        ]
        turn_ms = self._limit_ms // count
        for turn in range(count if shapes else 0):
            shape = weighted(self._draws, shapes)
            delay_ms = self._draws.below(turn_ms // 4 + 1)
            length_ms = (turn_ms - delay_ms) // (3 if family == MEMBERSHIP else 1)
            slot = Slot(
                turn * turn_ms + delay_ms, max(1, length_ms - 1), nodes, self._draws, self._recovery_ms
            )
            yield from shape.series(family, shape, slot)

    def _on_cue(self, faults: Iterable[Fault]) -> Iterator[Fault]:
        """Let the search choose when these faults begin. They keep their lengths."""
        counts: Counter[str] = Counter()
        for fault in faults:
            # A fault that takes its turn listens only once the one before it has healed.
            in_turn = nemeses.get(fault.family).in_turn
            name = fault.family if in_turn else f"{fault.family}:{fault.shape}"
            counts[name] += 1
            nth = 1 if in_turn else counts[name]
            trigger = Trigger(CUE, {"name": name}, nth, hold_ms=fault.stop_ms - fault.start_ms)
            yield replace(fault, start_ms=0, stop_ms=self._limit_ms, trigger=trigger)

    def _changes(self) -> Iterator[Fault]:
        """Change the members on cue, or else by the clock, which fits more changes into a run."""
        if self._draws.below(2):
            return self._on_cue(self._in_turn(MEMBERSHIP, 4, self._members))
        return self._in_turn(MEMBERSHIP, self._draws.between(1, 4), self._members)

    def _losses(self) -> Iterator[Fault]:
        """Yield faults by each of which one node leaves, exits or loses data."""
        draws = self._draws
        for name in self._loss_names():
            family, shape = nemeses.parse(name)
            assert shape is not None
            length_ms = 1 + draws.below(self._recovery_ms) // draws.choice((1, 8))
            yield Slot(0, length_ms, self._members, draws).fault(family.name, shape, "one")

    def _loss_names(self) -> list[str]:
        """Choose among the variants that the system tolerates. Only one node's data is ever corrupted."""
        draws = self._draws
        departures, damages, exits = (
            list(filter(self._space.has, names)) for names in (DEPARTURES, DAMAGES, EXITS)
        )
        if departures and draws.chance(DEPARTURE_PPM):
            count = min(draws.choice((1, 1, 2, 3)), self._departures_max())
            return [draws.choice(departures) for _ in range(count)]
        if damages and draws.chance(DAMAGE_PPM):
            entries = self._system.snapshot_entries
            lost = f"disk:{LOST_SNAPSHOTS}"
            if lost in self._system.tolerates and entries and entries(self._config) <= SNAPSHOT_ENTRIES_MAX:
                damages += [lost] * 4
            return [draws.choice(damages)]
        return [draws.choice(exits)] if exits and draws.chance(EXIT_PPM) else []

    def _departures_max(self) -> int:
        """Return how many nodes may leave or lose their disks, although none may recover before the next goes.

        That is a minority, unless each node serves alone. Such a system makes no promise that a write has copies.
        """
        nodes = len(self._members)
        may_fail = self._system.may_fail(nodes)
        if may_fail >= nodes - 1 and not self._system.has_leader:
            return nodes
        return 1 if self._system.groups else max(1, min(may_fail, (nodes - 1) // 2))

    def _clocks(self) -> list[Fault]:
        faults = list(self._in_turn("clock", self._draws.between(1, 2), self._members))
        if not self._system.has_leader:
            faults = [without_leader(nemeses.get("clock"), fault, len(self._members)) for fault in faults]
        if self._system.drift_ppm is None:
            return faults
        return within_drift(faults, self._system.drift_ppm(self._config))


def _with_permanent_failures(spec: RunSpec, space: SearchSpace, draws: Stream) -> RunSpec:
    """In a share of the runs, stop some nodes for good as the rounds end."""
    faults = sorted((fault for fault in spec.faults if not fault.permanent), key=lambda fault: fault.start_ms)
    is_wanted = draws.chance(PERMANENT_PPM) and space.starts_tolerant(spec.nodes, spec.options["config"])
    if is_wanted and (stopped := _tolerable_set(spec, space.system, draws)):
        end_ms = round(spec.time_limit * 1000)
        kill = Fault(start_ms=end_ms - 1, stop_ms=end_ms, family="kill", shape="explicit", target=stopped)
        faults.append(replace(kill, permanent=True))
    return replace(spec, faults=faults)


def _needs_every_copy(spec: RunSpec) -> bool:
    """Return whether faults may leave only one node from which the others can recover."""
    cues = [fault.cue for fault in spec.faults]
    is_damaged = any(cue in (*DAMAGES, f"disk:{LOST_SNAPSHOTS}") for cue in cues)
    return is_damaged or sum(cue in DEPARTURES for cue in cues) > 1


def _tolerable_set(spec: RunSpec, system: SystemUnderTest, draws: Stream) -> tuple[str, ...]:
    """Choose nodes that may fail for good. Byzantine nodes count as failed, and two nodes always remain."""
    most = min(system.may_fail(spec.nodes), spec.nodes - 2)
    if most < 1 or _needs_every_copy(spec) or not system.full_mesh(spec.options["config"]):
        return ()
    byzantine = {node for fault in spec.faults if fault.family == "byzantine" for node in fault.target}
    candidates = sorted(byzantine or spec.member_names())
    if system.groups and not byzantine:
        candidates = [
            node for group in system.groups for node in draws.shuffle(group.nodes)[: group.may_fail]
        ]
    return tuple(sorted(draws.shuffle(candidates)[: draws.between(1, most)]))
