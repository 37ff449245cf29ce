"""Decides whether a failure is new, or whether the base has it too.

A change of timing gives every seed another run, so the base may pass the failing run and still have the defect. It
therefore also runs the same schedule with other seeds.
"""

from __future__ import annotations

from collections import Counter
from contextlib import suppress

import msgspec
from msgspec.structs import replace

from harness.campaigns.limits import SpentError, within
from harness.comparing.significance import fisher
from harness.diagnosis.severity import signs
from harness.errors import UsageError
from harness.hunting.execute_short_runs import LIMITS
from harness.planning.plan import make_plan
from harness.planning.run_options import NODE_CONFIG
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.planning.upgrades import old_settings
from harness.running.run import Recording

SHORT_SEEDS, LONG_SEEDS = 40, 10
"""how many other seeds both versions get on the schedule of a short and of a long run"""
SIGNIFICANCE = 0.01


class Origins:
    """The verdicts on the failures of one hunt.

    Without ``base_is_complete``, the change edits code that the base's runs would use too, so they show nothing.
    """

    def __init__(self, base: str, *, base_is_complete: bool) -> None:
        self.base_is_complete = base_is_complete
        self._base = base
        self._verdicts: dict[bytes, bool] = {}
        self._runs: Counter[str] = Counter()
        self._before: Counter[str] = Counter()
        self._after: Counter[str] = Counter()
        """for each kind of failure: the runs with other seeds so far, and those in which each version had it"""

    @property
    def has_new(self) -> bool:
        return any(self._verdicts.values())

    def is_new(self, spec: RunSpec, sign: str) -> bool:
        """Return whether the run ``spec``, which fails with ``sign``, counts against the change."""
        key = msgspec.msgpack.encode(spec)
        if key not in self._verdicts:
            self._verdicts[key] = not (self.base_is_complete and self._is_old(spec, sign))
        return self._verdicts[key]

    def fails_on_base(self, spec: RunSpec) -> bool:
        return bool(signs_of(self._on_base(spec)))

    def _is_old(self, spec: RunSpec, sign: str) -> bool:
        old = self._on_base(spec)
        shown = signs_of(old)
        # An old anomaly must not hide a new one in the same run.
        others = [one for one in signs_of(spec) if one not in shown] if sign in shown else [sign]
        return not others or self._is_as_frequent(spec, old, others[0])

    def _is_as_frequent(self, spec: RunSpec, old: RunSpec, sign: str) -> bool:
        """Return whether the base has the failure with other seeds, and not significantly less often."""
        seeds = range(spec.seed + 1, spec.seed + 1 + (SHORT_SEEDS if spec.short_ns else LONG_SEEDS))
        before = sum(sign in signs_of(replace(old, seed=seed)) for seed in seeds)
        if not before:
            return False
        self._runs[sign] += len(seeds)
        self._before[sign] += before
        self._after[sign] += sum(sign in signs_of(replace(spec, seed=seed)) for seed in seeds)
        return not is_more_frequent(self._after[sign], self._before[sign], self._runs[sign])

    def _on_base(self, spec: RunSpec) -> RunSpec:
        return in_version(spec, self._base)


def in_version(spec: RunSpec, version: str) -> RunSpec:
    """Return a run for another version, without the settings that it does not know. Raises UsageError."""
    other = replace(spec, version=version)
    system = under_test(other)
    with suppress(UsageError):  # that version then cannot execute the run, and so does not fail it
        other.options = {**other.options, "config": old_settings(other, system)[1]}
        if nodes := NODE_CONFIG.of(spec):
            other.options[NODE_CONFIG.name] = {node: old_settings(spec, system, node)[1] for node in nodes}
    return other


def is_more_frequent(after: int, before: int, runs: int) -> bool:
    """Return whether ``after`` failures are significantly more than ``before``, in ``runs`` each (Fisher's test)."""
    return fisher(before, after, (runs, runs)) < SIGNIFICANCE


def signs_of(spec: RunSpec) -> list[str]:
    """Execute a run and return its anomalies. A run that the version cannot execute has none."""
    with suppress(Exception, SpentError), within(LIMITS):
        recording = Recording(make_plan(spec), None)
        recording.make(None)
        return list(signs(recording.results()))
    return []
