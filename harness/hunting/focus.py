"""Directs a hunt's short runs at a change to the protocol.

A run can only show the harm of a change after the changed code has acted differently from the base version. So the
hunt watches its usual runs for *leads*: steps at which the base would have acted differently, and steps that execute
changed statements. The rarer a lead, the more runs follow it. These runs give no leads of their own, because the hunt
would soon consist of the descendants of one run.
"""

from __future__ import annotations

from collections.abc import Container, Sequence
from typing import Any

import msgspec
from msgspec.structs import replace

from harness.hunting.frontier import Frontier, Lead, Start
from harness.hunting.generate_dense_run import DENSE_STREAM, dense_ppm, dense_run
from harness.hunting.generate_short_run import short_run
from harness.hunting.generate_stepped_run import branched_run
from harness.hunting.mutate_run import derived_run
from harness.hunting.recipe import Draft, Recipe, generate
from harness.hunting.settings import varied_settings
from harness.hunting.situations import Moment
from harness.planning.random_streams import Stream, Streams
from harness.planning.rounds import rounds_of
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.sim import probes
from harness.sim.shadow import Shadow
from harness.sim.step_faults import tag_of
from nemeses.draws import weighted
from nodes.kernel import Send

DIFFERENCE_RUNS, STATEMENT_RUNS = 24, 6
"""the most runs that follow one lead"""
LEADS_MAX = 40
"""how many leads wait at most; the least promising are dropped"""
COMMON, SAMPLE_PPM = 8, 250_000
"""If more than one in ``COMMON`` runs differs from the base, only this share of them is watched."""
SETTINGS = ("config", "latency", "disk")
"""the options that a run with new faults takes over from the run of its lead"""
SEEDS_MAX = 40
"""how many runs are generated in search of one that varies a setting"""


def is_watched(frontier: Frontier, draws: Stream) -> bool:
    """Return whether to watch the next usual run. Watching slows it down, which pays only if differences are rare."""
    return frontier.differing * COMMON <= frontier.watched or draws.chance(SAMPLE_PPM)


class Watch:
    """Collects the leads of one run. Pass ``step`` as the plan's ``on_step``."""

    def __init__(self, spec: RunSpec, base: str) -> None:
        other = under_test(replace(spec, version=base, invariants=[]))
        self._spec = spec
        self._shadow = Shadow(spec, other)
        self._differences: dict[object, list[Moment]] = {}
        self._statements: dict[object, list[Moment]] = {}
        probes.recent.clear()

    @property
    def differs(self) -> bool:
        """Whether the base version would have acted differently at some step."""
        return bool(self._shadow.differences)

    def step(self, time_ns: int, node: str, core: Any, event: Any, effects: Any, now: Any) -> None:
        if probes.recent:
            moment = _moment(time_ns, node, effects)
            for statement in sorted(probes.recent):
                self._statements.setdefault(statement, []).append(moment)
        known = len(self._shadow.differences)
        self._shadow.step(time_ns, node, core, event, effects, now)
        for found in self._shadow.differences[known:]:
            kind = found.event, found.only_own, found.only_other
            self._differences.setdefault(kind, []).append(_moment(time_ns, node, effects, found.only_own))
        probes.recent.clear()

    def add_to(self, frontier: Frontier, origin_ns: int, draws: Stream) -> None:
        """Add the run's rarest lead. Its main phase began at ``origin_ns``."""
        frontier.watched += 1
        frontier.differing += self.differs
        frontier.led.update([*self._differences, *self._statements])
        found = self._differences or self._statements
        if not found:
            return
        rarest = min(found, key=frontier.led.__getitem__)
        rarity = frontier.watched // frontier.led[rarest]
        runs = min(rarity, DIFFERENCE_RUNS) if self.differs else min(rarity - 1, STATEMENT_RUNS)
        if runs:
            at = draws.choice(found[rarest])
            us = max(0, (at.time_ns - origin_ns) // 1_000)
            start = Start(msgspec.msgpack.encode(self._spec), 0, us // 1_000, at.node, at.message, ())
            leads = [Lead(start, runs, self.differs, us), *frontier.leads]
            frontier.leads = sorted(leads, key=lambda lead: -_promise(lead))[:LEADS_MAX]


def _moment(time_ns: int, node: str, effects: Any, differing: Container[str] = ()) -> Moment:
    """Return the moment of a step, with one of its messages: if possible one that the base would not have sent."""
    sent = [tag_of(type(effect.message)) for effect in effects or () if type(effect) is Send]
    tags = [tag for tag in sent if f"send {tag}" in differing] or sent
    return Moment(time_ns, node, tags[0] if tags else "", ())


def _promise(lead: Lead) -> int:
    return lead.runs * (DIFFERENCE_RUNS // STATEMENT_RUNS if lead.differs else 1)


def run_with_setting(recipes: Sequence[Recipe], draft: Draft, draws: Stream) -> RunSpec | None:
    """Return a run of ``recipes`` that varies one of the settings that the change reads; None if none is found.

    The protocol itself chooses the value, because only it knows which values suit the network and the other settings.
    """
    name = draws.choice(draft.space.focused_settings)
    for _ in range(SEEDS_MAX):
        other = Draft(draft.space, Streams(draws.below(1 << 31)), draft.make_usual, draft.frontier)
        spec = generate(recipes, other).spec
        if varied_settings(draft.space, spec).get(name):
            draft.new_ms = other.new_ms
            return spec
    return None


def focused_ppm(draft: Draft) -> int:
    """Return the share of the runs that follow leads, which is greater if one of them is a difference."""
    return max((600_000 if lead.differs else 250_000 for lead in draft.frontier.leads), default=0)


def focused_run(draft: Draft, draws: Stream) -> RunSpec | None:
    """Return a run that follows a lead; None if no fault fits there.

    The run adds faults at the moment of the lead, repeats the lead's schedule with another seed, or keeps only its
    workload and settings. It is dense only if the hunt would otherwise have made a dense run. A run in rounds
    branches at the very step.
    """
    space, frontier, seed = draft.space, draft.frontier, draft.streams.seed
    dense = Streams(seed).stream(DENSE_STREAM).chance(dense_ppm(draft))
    lead = weighted(draws, [(lead, _promise(lead)) for lead in frontier.leads])
    lead.runs -= 1
    frontier.leads = [one for one in frontier.leads if one.runs]
    start, parent = lead.start, lead.start.spec()
    if rounds_of(parent) is not None:
        return branched_run(space, parent, lead.us + 1, draws)
    if not dense and draws.below(4):
        derived = derived_run(space, start, draws)
        draft.new_ms = start.ms if derived else None
        return derived
    if draws.below(2):
        kept = {name: parent.options[name] for name in SETTINGS if name in parent.options}
        base = replace(space.base, options={**space.base.options, **kept})
        alike = replace(space, base=base, workloads=[parent.workload])
        rates = frontier.rates
        if start.message in rates and draws.below(2):
            rates = {start.message: rates[start.message]}
        spec = dense_run(alike, seed, rates) if dense else short_run(alike, seed)
        if spec.recovery_s == parent.recovery_s:  # otherwise its times were chosen for another network
            draft.new_ms = None if dense else 0
            return replace(spec, op_timeout=max(spec.op_timeout, parent.op_timeout))
    return replace(parent, seed=seed)
