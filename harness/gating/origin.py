"""Decides whether a failure is new, or whether the base has it too.

A change of timing gives every seed another run, so the base may pass the failing run and still have the defect. It
therefore also runs the same schedule with other seeds.
"""

from __future__ import annotations

import time
from contextlib import suppress
from math import comb

import msgspec
from msgspec.structs import replace

from harness.campaigns.limits import SpentError, within
from harness.diagnosis.severity import signs
from harness.errors import UsageError
from harness.hunting.execute_short_runs import LIMITS
from harness.hunting.focus import Watch
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.planning.system_registry import described
from harness.planning.upgrades import old_settings
from harness.running.run import Recording

SEEDS, SEEDS_S = 40, 4.0
"""how many other seeds the base gets, and for how long at most"""
SIGNIFICANCE = 0.01


class Origins:
    """The verdicts on the failures of one hunt.

    Without ``base_is_complete``, the change edits code that the base's runs would use too, so they show nothing.
    """

    def __init__(self, base: str, *, base_is_complete: bool) -> None:
        self.base_is_complete = base_is_complete
        self._base = base
        self._verdicts: dict[bytes, bool] = {}
        self._old: set[str] = set()
        """the kinds of failure that the base has shown"""

    @property
    def has_new(self) -> bool:
        return any(self._verdicts.values())

    def is_new(self, spec: RunSpec, sign: str) -> bool:
        """Return whether the run ``spec``, which fails with ``sign``, counts against the change."""
        key = msgspec.msgpack.encode(spec)
        if key not in self._verdicts:
            self._verdicts[key] = not (self.base_is_complete and self._is_old(spec, sign))
            self._old |= set() if self._verdicts[key] else {sign}
        return self._verdicts[key]

    def fails_on_base(self, spec: RunSpec) -> bool:
        return bool(_signs(self._on_base(spec)))

    def _is_old(self, spec: RunSpec, sign: str) -> bool:
        old = self._on_base(spec)
        if sign in _signs(old):
            return True
        if sign in self._old and not self._acts_differently(spec):
            return True
        until = time.monotonic() + SEEDS_S
        seeds = (seed for seed in range(spec.seed + 1, spec.seed + 1 + SEEDS) if time.monotonic() < until)
        before = {seed: sign in _signs(replace(old, seed=seed)) for seed in seeds}
        if not any(before.values()):
            return False
        after = [sign in _signs(replace(spec, seed=seed)) for seed in before]
        return not is_more_frequent(sum(after), sum(before.values()), len(before))

    def _on_base(self, spec: RunSpec) -> RunSpec:
        old = replace(spec, version=self._base)
        system = described(old)
        assert system is not None
        with suppress(UsageError):  # the base then cannot execute the run, and so does not fail it
            old.options = {**old.options, "config": old_settings(old, system)[1]}
        return old

    def _acts_differently(self, spec: RunSpec) -> bool:
        planned, watch = make_plan(spec), Watch(spec, self._base)
        planned.on_step = watch.step
        Recording(planned, None).make(None)
        return watch.differs


def is_more_frequent(after: int, before: int, runs: int) -> bool:
    """Return whether ``after`` failures are significantly more than ``before``, in ``runs`` each (Fisher's test)."""
    total = after + before
    extreme = sum(comb(runs, k) * comb(runs, total - k) for k in range(after, total + 1))
    return extreme / comb(2 * runs, total) < SIGNIFICANCE


def _signs(spec: RunSpec) -> list[str]:
    """Execute a run and return its anomalies. A run that the version cannot execute has none."""
    with suppress(Exception, SpentError), within(LIMITS):
        recording = Recording(make_plan(spec), None)
        recording.make(None)
        return list(signs(recording.results()))
    return []
