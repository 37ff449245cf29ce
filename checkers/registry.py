"""All checkers by name: the built-in ones, and those of other packages.

Another package adds a checker through the entry-point group ``splitbrain.checkers``. The entry point has the
checker's name, and refers to a factory without arguments that returns a ``Checker`` (checkers/record.py).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from difflib import get_close_matches
from functools import cache
from importlib import import_module
from typing import Any
lazy from importlib.metadata import EntryPoint

from checkers.declarations import Description, Severity, description, final_violations, guarantee_in_force
from checkers.record import Checker
from checkers.result import Result
lazy from checkers.online import Online
lazy from checkers.periodic import Periodic
lazy from checkers.user_file import checker
lazy from splitbrain_loader import plugins

GROUP = "splitbrain.checkers"

BUILT_IN: dict[str, str] = {
    "accountability": "checkers.byzantine.accountability:Accountability",
    "adya-g2": "checkers.consistency.adya_g2:AdyaG2",
    "agreement": "checkers.replicas.agreement:Agreement",
    "assertions": "checkers.runs.assertions:Assertions",
    "availability": "checkers.liveness.availability:Availability",
    "bank": "checkers.consistency.bank:Bank",
    "bft-agreement": "checkers.byzantine.agreement:BftAgreement",
    "bft-progress": "checkers.byzantine.rounds:BftProgress",
    "catch-up": "checkers.replicas.catch_up:CatchUp",
    "causal": "checkers.consistency.causal:Causal",
    "causal-register": "checkers.consistency.causal_register:CausalRegister",
    "causal-reverse": "checkers.consistency.causal_reverse:CausalReverse",
    "compatibility": "checkers.replicas.compatibility:Compatibility",
    "convergence": "checkers.replicas.convergence:Convergence",
    "counter": "checkers.collections.counters:Counter",
    "crdt": "checkers.replicas.crdt:Crdt",
    "echo": "checkers.collections.echo:Echo",
    "elections": "checkers.liveness.elections:Elections",
    "fault-effect": "checkers.runs.fault_effect:FaultEffect",
    "health": "checkers.liveness.health:ServiceHealth",
    "invariants": "checkers.replicas.invariants:Invariants",
    "leadership": "checkers.replicas.leadership:Leadership",
    "leases": "checkers.coordination.leases:Leases",
    "kafka": "checkers.collections.kafka:Kafka",
    "linearizability": "checkers.linearizability.checker:Linearizability",
    "list-append": "checkers.txn.list_append:ListAppend",
    "lock": "checkers.coordination.locks:Lock",
    "long-fork": "checkers.consistency.long_fork:LongFork",
    "membership": "checkers.replicas.membership:Membership",
    "monotonic": "checkers.consistency.monotonic:Monotonic",
    "pn-counter": "checkers.collections.counters:PnCounter",
    "progress": "checkers.liveness.progress:Progress",
    "queue": "checkers.collections.queues:Queue",
    "rest": "checkers.liveness.rest:Rest",
    "growth": "checkers.replicas.growth:Growth",
    "rw-register": "checkers.txn.rw_register:RwRegister",
    "raft-invariants": "checkers.replicas.raft_invariants:RaftInvariants",
    "sessions": "checkers.consistency.sessions:Sessions",
    "set": "checkers.collections.set_final:FinalSet",
    "set-full": "checkers.collections.sets:SetFull",
    "spreading": "checkers.replicas.spreading:Spreading",
    "startup": "checkers.liveness.startup:Startup",
    "state-divergence": "checkers.replicas.state_divergence:StateDivergence",
    "stats": "checkers.runs.stats:Stats",
    "hang": "checkers.liveness.hang:Hang",
    "storm": "checkers.liveness.storm:Storm",
    "takeover": "checkers.liveness.takeover:Takeover",
    "tasks": "checkers.coordination.tasks:Tasks",
    "tombstones": "checkers.replicas.tombstones:Tombstones",
    "total-queue": "checkers.collections.queues:TotalQueue",
    "unique-ids": "checkers.collections.echo:UniqueIds",
    "voter-replacement": "checkers.replicas.voter_replacement:VoterReplacement",
    "watch": "checkers.coordination.watch:Watch",
    "well-formed": "checkers.runs.well_formed:WellFormed",
}
"""name -> ``module:factory``, imported on first use"""

RELEASED_NAMES = {"bite": "fault-effect"}
"""released name -> current name. Both select the checker, and its results keep the released one."""


class UnknownCheckerError(LookupError):
    """No checker has the requested name. The message suggests the closest name, or lists all names."""


def entry_points(*, group: str) -> Iterable[EntryPoint]:
    """Return the entry points that installed packages register under ``group``."""
    return plugins.entry_points(group=group)


def names() -> list[str]:
    """Return the sorted names of all built-in and third-party checkers."""
    return sorted(BUILT_IN.keys() | {e.name for e in entry_points(group=GROUP)})


def is_built_in(name: str) -> bool:
    return name in BUILT_IN or name in RELEASED_NAMES


def create(name: str) -> Checker:
    """Create a checker. Raises UnknownCheckerError, and whatever importing another package's module raises."""
    factory = _factory(name)
    if factory is not None:
        checker: Checker = factory()
        return checker
    near = get_close_matches(name, names(), 1, 0.4)
    hint = f"did you mean {near[0]}?" if near else f"available checkers: {', '.join(names())}"
    raise UnknownCheckerError(f"unknown checker {name!r}; {hint}")


def describe(name: str) -> Description:
    """Return what the checker of this name declares, importing no other checker. Raises what ``create`` raises."""
    if is_built_in(name):
        return _describe_built_in(RELEASED_NAMES.get(name, name))
    return description(create(name))


@cache
def _describe_built_in(name: str) -> Description:
    return description(_factory(name))._replace(name=name)


def with_declarations(result: Result, checker: object, options: Mapping[str, Any] | None = None) -> Result:
    """Add to a result the guarantee in force under ``options``, and a third-party checker's declarations."""
    in_force = guarantee_in_force(checker, options or {})
    if f"{type(checker).__module__}:{type(checker).__name__}" in BUILT_IN.values():
        result.guarantee = result.guarantee or in_force  # the history itself may have limited it
    else:
        result.guarantee = in_force or result.guarantee  # the result may be that of a checker that it wraps
        declared, found = description(checker), {anomaly.type for anomaly in result.anomalies}
        result.anomaly_types = [
            t for t in declared.anomalies if t.name in found and (t.meaning or t.severity != Severity.SAFETY)
        ]
        result.topic = declared.topic
        result.explains_omissions = declared.explains_omissions
    return result


def checker_of(result: Result) -> Description:
    """Describe a result's checker. A third-party one is not loaded, so it has no name and only what was recorded."""
    name = result.checker.partition(" ")[0]  # a file name may follow
    if is_built_in(name):
        return describe(name)
    return description(None)._replace(topic=result.topic, explains_omissions=result.explains_omissions)


def is_online(name: str) -> bool:
    """Return whether the checker can check a run that is still in progress."""
    factory = _factory(name)
    return _observes(factory) or bool(final_violations(factory))


def online(name: str, options: Mapping[str, Any], clock: Callable[[], float] | None = None) -> Online | None:
    """Create an online checker, or return None if the named checker can only check finished runs.

    A class with an ``observe`` method is instantiated directly. A batch checker that declares ``final_violations``
    is wrapped in ``Periodic``. ``clock`` returns the time in seconds and is passed for real-time runs. Raises
    ValueError for invalid options.
    """
    factory = _factory(name)
    if _observes(factory):
        judge: Online = factory(options)
        return judge
    if not final_violations(factory):
        return None
    return Periodic(factory(), options, clock)


def _observes(factory: Any) -> bool:
    return isinstance(factory, type) and hasattr(factory, "observe")


def _factory(name: str) -> Any:
    """Return the class or function that creates the checker of this name; None if there is none."""
    if name.endswith(".py"):
        return checker(name)
    target = BUILT_IN.get(RELEASED_NAMES.get(name, name))
    if target is None:
        others = (entry for entry in entry_points(group=GROUP) if entry.name == name)
        target = min((f"{entry.module}:{entry.attr}" for entry in others), default=None)
    if target is None:
        return None
    module, _, attribute = target.partition(":")
    return getattr(import_module(module), attribute)
