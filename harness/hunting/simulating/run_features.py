"""Collects the features of one run for the corpus (rare_behaviours.py)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable
from typing import Any

import msgspec
from msgspec.structs import replace

from harness.hunting.recipes.rare_behaviours import Corpus, CorpusEntry, Kind, Origin
from harness.planning.random_streams import Stream
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.sim import value_profile
from harness.sim.shadow import Shadow, event_name
from nodes.kernel import Start

STATE_STEPS = 80
"""States are compared after this many steps, after a recovery, and after a new path through the change."""
STEP_TIMES_MAX = 12
"""how many steps with one feature are kept"""


class StepTime(msgspec.Struct, frozen=True, gc=False):
    """A time at which a node took a step."""

    time_ns: int
    node: str


class FeatureCollector:
    """Pass ``step`` as the plan's ``on_step``. With ``base``, the run is also compared with that version."""

    def __init__(self, spec: RunSpec, origin: Origin, base: str | None) -> None:
        self._origin = origin
        self._spec = spec
        self._shadow = None
        if base is not None:
            self._shadow = Shadow(spec, under_test(replace(spec, version=base, invariants=[])).as_protocol)
        self._steps = 0
        self._differences: dict[Hashable, list[StepTime]] = defaultdict(list)
        self._fields: dict[Hashable, list[StepTime]] = {}
        self._paths: dict[Hashable, list[StepTime]] = defaultdict(list)
        self._cases: dict[value_profile.Case, list[StepTime]] = defaultdict(list)
        value_profile.recent.clear()

    @property
    def differs(self) -> bool:
        """Whether the base version would have acted differently at some step."""
        return bool(self._differences)

    def step(self, time_ns: int, node: str, core: Any, event: Any, effects: Any, now: Any) -> None:
        self._steps += 1
        shadow = self._shadow
        if shadow is not None:
            known = len(shadow.differences)
            shadow.step(time_ns, node, core, event, effects, now)
            for found in shadow.differences[known:]:
                kind = found.event, found.only_own, found.only_other
                self._differences[kind].append(StepTime(time_ns, node))
        paths = len(self._paths)
        if value_profile.recent and core is not None:
            self._add_cases(StepTime(time_ns, node), event)
        is_due = self._steps % STATE_STEPS == 0 or (type(event) is Start and event.recovered)
        if shadow is not None and (is_due or len(self._paths) > paths):
            for field in shadow.differing_fields(node, core):
                self._fields.setdefault(field, [StepTime(time_ns, node)])
        value_profile.recent.clear()

    def _add_cases(self, step_time: StepTime, event: Any) -> None:
        found = [self._cases[case] for case in value_profile.recent]
        # With the sizes, nearly every path through a common statement would be new.
        if path := {(case.site, _sign(case.value)) for case in value_profile.recent if case.is_changed}:
            found.append(self._paths[event_name(event), frozenset(path)])
        for step_times in found:
            if len(step_times) < STEP_TIMES_MAX:
                step_times.append(step_time)

    def add_to(self, corpus: Corpus, origin_ns: int, draws: Stream) -> None:
        """Add the run, whose main phase began at ``origin_ns``."""
        corpus.runs += 1
        corpus.steps += self._steps
        corpus.reaching += bool(self._paths)
        corpus.compared += self._shadow is not None
        corpus.differing += self.differs
        run = msgspec.msgpack.encode(self._spec)
        end_ns = origin_ns + self._spec.time_limit * 1e9
        found = {Kind.DIFFERENCE: self._differences, Kind.STATE: self._fields, Kind.PATH: self._paths}
        for case, step_times in sorted(self._cases.items()):
            found.setdefault(Kind.VALUE if case.is_changed else Kind.NEARBY, {})[case] = step_times
        for kind, features in found.items():
            for key, step_times in features.items():
                at = draws.choice([step for step in step_times if step.time_ns < end_ns] or step_times)
                us = max(0, (at.time_ns - origin_ns) // 1_000)
                corpus.add(kind, key, CorpusEntry(run, self._origin, self._steps, us, at.node), draws)


def _sign(value: int) -> int:
    return (value > 0) - (value < 0)
