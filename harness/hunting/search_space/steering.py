"""Steers a hunt around a failure that keeps recurring, because a run that has it shows little else.

The *ingredients* of a run are its fault types and variants, maintenance operations, workload and settings. The
*triggers* of a failure are the few ingredients that best tell its recent runs from the others. Most runs then take a
*detour*, which leaves them out. The others are the hunt's usual runs, so nothing is dropped.

Triggers are chosen anew from the latest runs. A wrong guess thus ends when the failure recurs without it. A rare
failure has none: it hides little, and a detour would slow the search for other bugs under the same faults.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

import msgspec
from msgspec.structs import replace

from harness.diagnosis.fault_types import OF_STEPS, setting_in_words, type_of
from harness.diagnosis.identity import Identity
from harness.errors import UsageError
from harness.failures.record import INCLUDE_A_KILL, implied_by
from harness.failures.varied_schedules import with_schedule
from harness.hunting.search_space.space import SearchSpace
from harness.planning.maintenance import is_maintenance
from harness.planning.rounds import is_rounds
from harness.planning.spec import RunSpec
from harness.planning.upgrades import is_upgrade
from nemeses import registry as nemeses
from nemeses.fault import Fault
from splitbrain_io.english import listing

USUAL_ONE_IN = 4
"""One in this many runs takes no detour."""
RECENT_RUNS = 400
"""Triggers are chosen from this many runs."""
RECURRENCES = 3
"""A trigger has preceded its failure in this many of them, or in one if the failure is accepted."""
RECENT_SHARE = 0.025
"""A failure has triggers only if it was in this share of them, as something always fits a few runs by chance."""
FAILING_SHARE = 1 / 3
"""The failure was in at least this share of the runs with the trigger."""
FAULTS_MAX = 4
"""A failure has at most this many faults as triggers. With more, hardly any run would be without one."""
WORKLOAD, SETTING, OPERATION = "the workload ", "the setting ", "the maintenance operation "
"""An ingredient is its name in the summary. Those that are no faults begin like this."""


class _Observed(NamedTuple):
    ingredients: frozenset[str]
    suspects: Mapping[str, frozenset[str]]
    """the key of each of its failures -> the ingredients that may have caused it"""


class Detour(msgspec.Struct, frozen=True):
    """What a run leaves out. ``triggers`` has the ingredients for the key of each failure."""

    triggers: Mapping[str, Sequence[str]] = {}
    operations: Sequence[str] = ()
    """all maintenance operations that the hunt has seen"""

    @property
    def left_out(self) -> frozenset[str]:
        return frozenset(trigger for triggers in self.triggers.values() for trigger in triggers)

    @property
    def reasons(self) -> list[tuple[str, str]]:
        """Each failure's key with each of its triggers."""
        return [(key, trigger) for key, triggers in self.triggers.items() for trigger in triggers]

    def of_settings(self) -> Detour:
        """Return the part of the detour that leaves a run its workload and its faults."""
        settings = {key: [t for t in found if t.startswith(SETTING)] for key, found in self.triggers.items()}
        return Detour({key: triggers for key, triggers in settings.items() if triggers})

    def allows_setting(self, setting: str) -> bool:
        return SETTING + setting not in self.left_out

    def narrowed(self, space: SearchSpace) -> SearchSpace:
        """Return the search space without the workloads and faults that the detour leaves out."""
        left_out = self.left_out
        if not left_out:
            return space
        faults = {
            family: [variant for variant in variants if left_out.isdisjoint(_of_name(variant))]
            for family, variants in space.faults.items()
        }
        return replace(
            space,
            workloads=[name for name in space.workloads if WORKLOAD + name not in left_out],
            faults={family: variants for family, variants in faults.items() if variants},
            nemesis=[name for name in space.nemesis if faults.get(name.partition(":")[0])],
            stores_large_values=space.stores_large_values and f"{WORKLOAD}register" not in left_out,
        )

    def applied(self, space: SearchSpace, spec: RunSpec) -> RunSpec | None:
        """Return a run without the triggers; None if it has to have one, or would have no fault left."""
        left_out = self.left_out
        if not left_out:
            return spec
        if not left_out.isdisjoint(_of_setup(space, spec)):
            return None
        scheduled = _scheduled(spec)
        faults = [kept for fault in scheduled.faults if (kept := self._fault(fault, left_out))]
        if faults == scheduled.faults:
            return spec
        return replace(scheduled, faults=faults) if any(f.family != "request" for f in faults) else None

    def _fault(self, fault: Fault, left_out: frozenset[str]) -> Fault | None:
        """Return what remains of a fault. Rounds lose some steps, and maintenance is limited to one operation."""
        if is_rounds(fault):
            steps = [step for step, name in OF_STEPS.items() if not left_out.isdisjoint(_of_type(name))]
            return _with_parameter(fault, "without", " ".join(steps)) if steps else fault
        if not left_out.isdisjoint(_of_fault(fault)):
            return None
        allowed = [name for name in self.operations if OPERATION + name not in left_out]
        if not is_maintenance(fault.family) or len(allowed) == len(self.operations):
            return fault
        return (
            _with_parameter(fault, "operation", allowed[fault.start_ms % len(allowed)]) if allowed else None
        )


NO_DETOUR = Detour()


class Steering:
    """The latest runs of a hunt, or of one series of short runs.

    ``accepted`` has the key of each accepted failure, with the types of faults that it needs if they are known.
    """

    def __init__(
        self, accepted: Mapping[str, Collection[str] | None] = {}, usual_one_in: int = USUAL_ONE_IN
    ) -> None:
        self._accepted = dict(accepted)
        self._usual_one_in = usual_one_in
        self._runs: deque[_Observed] = deque(maxlen=RECENT_RUNS)
        self._operations: set[str] = set()

    def is_usual(self, number: int) -> bool:
        """Return whether the run with this number takes no detour."""
        return number % self._usual_one_in == 0

    def observe(
        self,
        space: SearchSpace,
        spec: RunSpec,
        failures: Iterable[Identity],
        operations: Collection[str] = (),
    ) -> None:
        """Note a run that has ended, and the maintenance ``operations`` that it ran."""
        self._operations.update(operations)
        setup = _of_setup(space, spec)
        by_type: dict[str, set[str]] = {"": setup, "maintenance": {OPERATION + name for name in operations}}
        by_type |= {name.removeprefix(SETTING): {name} for name in setup if name.startswith(SETTING)}
        for fault in _scheduled(spec).faults:
            if is_rounds(fault):
                without = str(fault.parameters.get("without", "")).split()
                for name in {name for step, name in OF_STEPS.items() if step not in without}:
                    by_type.setdefault(name, set()).update(_of_type(name))
            else:
                name = type_of(fault.family, fault.shape, fault.parameters)
                by_type.setdefault(name, set()).update(_of_fault(fault))
        suspects = {failure.key: self._suspects(failure, by_type) for failure in failures}
        self._runs.append(_Observed(frozenset().union(*by_type.values()), suspects))

    def observe_named(self, ingredients: Iterable[str], failures: Iterable[Identity]) -> None:
        """Note a run whose ingredients the caller has named."""
        named = frozenset(ingredients)
        self._runs.append(_Observed(named, {failure.key: named for failure in failures}))

    def _suspects(self, failure: Identity, by_type: Mapping[str, set[str]]) -> frozenset[str]:
        """Return the ingredients that preceded a failure, or only those that it is known to need."""
        types = ["", *failure.faults]
        if needed := self._accepted.get(failure.key):
            types = [name for name in types if implied_by([name]).intersection(needed)] or types
        return frozenset().union(*(by_type.get(name, ()) for name in types))

    def detour(self, space: SearchSpace) -> Detour:
        """Return the detour around all frequent failures. The most frequent one comes first."""
        triggers: dict[str, list[str]] = {}
        for key, runs in Counter(key for run in self._runs for key in run.suspects).most_common():
            is_frequent = runs >= RECENT_SHARE * len(self._runs)
            if is_frequent and (found := self._triggers(key, space, Detour(triggers).left_out)):
                triggers[key] = found
        return Detour(triggers, sorted(self._operations))

    def _triggers(self, key: str, space: SearchSpace, left_out: frozenset[str]) -> list[str]:
        """Choose ingredients of one kind, each for the failed runs that the earlier ones leave unexplained.

        They count only if they preceded most failed runs, and the other runs failed less than half as often.
        """
        recurrences = 1 if key in self._accepted else RECURRENCES
        triggers: list[str] = []
        others = list(self._runs)
        while len(triggers) < FAULTS_MAX or _kind(triggers[0]):
            ranked = _ranked(key, others, recurrences)
            alike = (name for name in ranked if not triggers or _kind(name) == _kind(triggers[0]))
            best = next(
                (name for name in alike if self._can_leave_out(space, {*left_out, *triggers, name})), ""
            )
            if not best:
                break
            triggers.append(best)
            others = [run for run in others if best not in run.suspects.get(key, run.ingredients)]
        if not triggers:
            return []
        unexplained = sum(key in run.suspects for run in others)
        explained = sum(key in run.suspects for run in self._runs) - unexplained
        rate = explained / (len(self._runs) - len(others))
        return triggers if explained > unexplained and unexplained / (len(others) + 1) < rate / 2 else []

    def _can_leave_out(self, space: SearchSpace, ingredients: Collection[str]) -> bool:
        """Return whether a workload and a lasting fault remain, and some run has done without this setup."""
        setup = [name for name in ingredients if name.startswith((WORKLOAD, SETTING))]
        remaining = Detour({"": list(ingredients)}).narrowed(space)
        has_fault = any(
            name not in nemeses.SIMULATED and not is_maintenance(name) and not is_upgrade(name)
            for name in remaining.faults
        )
        is_possible = any(run.ingredients.isdisjoint(setup) for run in self._runs)
        return is_possible and bool(remaining.workloads) and (has_fault or remaining.faults == space.faults)


def in_words(ingredients: Sequence[str]) -> str:
    """List ingredients, as in ``kill and the workloads bank and queue``."""
    names = [name for name in ingredients if not name.startswith(WORKLOAD)]
    if workloads := [name.removeprefix(WORKLOAD) for name in ingredients if name.startswith(WORKLOAD)]:
        names.append(
            ("the workloads " if len(workloads) > 1 else WORKLOAD) + listing(workloads, len(workloads))
        )
    return listing(names, len(names))


def _ranked(key: str, runs: Sequence[_Observed], recurrences: int) -> list[str]:
    """Return a failure's possible triggers by Ochiai's coefficient, as in spectrum-based fault localization.

    Of two that fit equally well, the one that leaves out less comes first.
    """
    failed = Counter(name for run in runs for name in run.suspects.get(key, ()))
    had = Counter(name for run in runs for name in run.ingredients)
    frequent = [name for name in failed if failed[name] >= max(recurrences, FAILING_SHARE * had[name])]
    return sorted(frequent, key=lambda name: (-(failed[name] ** 2) / had[name], _breadth(name), name))


def _kind(ingredient: str) -> str:
    """Return what the workloads have in common, or the values of one setting; "" for a fault or an operation."""
    if ingredient.startswith(SETTING):
        return ingredient.partition("=")[0]
    return WORKLOAD if ingredient.startswith(WORKLOAD) else ""


def _breadth(ingredient: str) -> int:
    if ingredient.startswith(OPERATION):
        return 0
    if ingredient.startswith((SETTING, WORKLOAD)):
        return 3
    return 1 if ":" in ingredient else 2


def _scheduled(spec: RunSpec) -> RunSpec:
    with suppress(UsageError):  # The run itself reports that.
        return with_schedule(spec)
    return spec


def _of_setup(space: SearchSpace, spec: RunSpec) -> set[str]:
    """Return a run's workload and settings. A protocol's numbers have too many values to be ingredients."""
    listed = space.system.setting_values
    config = space.system.with_first_values(spec.options.get("config", {}))
    settings = (item for item in config.items() if item[0] in listed or isinstance(item[1], bool | str))
    return {WORKLOAD + spec.workload, *(SETTING + setting_in_words(*item) for item in settings)}


def _of_fault(fault: Fault) -> set[str]:
    return _of_name(f"{fault.family}:{fault.shape}", fault.parameters)


def _of_name(variant: str, parameters: Mapping[str, Any] = {}) -> set[str]:
    """Return a variant, its type, and the types that it includes. A hunt of an upgrade keeps its upgrades."""
    family, _, shape = variant.partition(":")
    if is_upgrade(family):
        return set()
    return {variant, family, *_of_type(type_of(family, shape, parameters))} - {"", *nemeses.SIMULATED}


def _of_type(name: str) -> set[str]:
    return {name, "kill"} if name in INCLUDE_A_KILL else {name}


def _with_parameter(fault: Fault, name: str, value: str) -> Fault:
    return replace(fault, parameters={**fault.parameters, name: value})
