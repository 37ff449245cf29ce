"""Selects and configures the checkers for a run, runs them, and converts their errors into results."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any

from checkers import check
from checkers import options as of_checkers
from checkers import registry as checkers
from checkers.history import Op
from checkers.honest_trace import ByzantineFilter
from checkers.liveness.elections import SETTLE_S
from checkers.record import Checker, Record, TraceEvent
from checkers.requests import resolved
from checkers.result import UNREADABLE, Result
from checkers.stepwise import Stepwise
from harness.errors import HarnessError, one_line
from harness.planning.plan import Plan
from harness.planning.spec import RunSpec
from harness.planning.subject import role_options
from harness.running.phases import PATIENCE, allowance_s, settle_s
from harness.running.self_checks.audit import vacuous
from harness.systems.port import HISTORIES
from nodes.systems import System

SILENT_S = 1e6
"""An effectively infinite ``startup`` deadline for third-party systems, which write no trace of their startup.
The ``progress`` checker covers them instead.
"""
FAILOVER_S = 90.0
"""A third-party system's failover is taken for normal up to this length, unless its recovery time is known."""
SUPERVISED = 1_000_000
CATCH_UP_S = 10.0
"""Seconds that a node of a third-party system may make no progress before it is reported as lagging."""
OWN_CATCH_UP_S = 2.0
"""The same for the project's own nodes in real time, however short the quiet period is."""


def options_of(planned: Plan) -> dict[str, Any]:
    """Build the options of this run's checkers."""
    return {
        **derived_options(planned),
        **planned.workload.checker_options,
        **planned.spec.options.get("checker", {}),
    }


def derived_options(planned: Plan) -> dict[str, Any]:
    """Return the checker options that follow from the system and the run's settings."""
    spec, system = planned.spec, planned.system
    patience_s = PATIENCE * (spec.recovery_s or 0.0)
    allowance = allowance_s(planned)
    return {
        "nodes": spec.member_names(),
        "nemesis": planned.nemesis,
        "concurrency": spec.clients(),
        "workload": spec.workload,
        "settle_s": settle_s(planned) or max(min(SETTLE_S, spec.quiet), patience_s),
        "patience_s": patience_s,
        "standstill_s": _standstill_s(planned),
        # Without a full mesh, a refutation travels through other nodes and may lose the race with a suspicion.
        "relays": () if system is None or system.full_mesh(planned.config) else spec.node_names(),
        "one_clock": planned.environment.one_clock(spec),
        **role_options(planned.roles),
        "asks_all": system is not None and system.answers(spec.nodes) > 1,
        "answers": system is None or not system.sessions,
        "retries": spec.options.get("retries", True),
        "catch_up_s": CATCH_UP_S if system is None else allowance if spec.simulated else OWN_CATCH_UP_S,
        "allowance_s": allowance,
        "simulated": spec.simulated,
        "read_operations": sorted(planned.workload.reads),
        **_quorum_options(planned),
        **({"startup_s": SILENT_S} if system is None else {}),
        **({"exceptions_only": True} if system is not None and "startup" not in system.monitors else {}),
        # Allow any number of panics if a supervisor restarts crashed nodes. A node that is still down at the end of
        # the run is reported regardless.
        **({"panics_max": SUPERVISED} if planned.adapter and planned.adapter.restart_s is not None else {}),
        **({"lease_s": system.lease_s(planned.config)} if system is not None and system.lease_s else {}),
        **({"snapshot_entries": due(planned.config)} if system and (due := system.snapshot_entries) else {}),
        **({"cache_bytes": system.cache_bytes(spec.nodes)} if system and system.cache_bytes else {}),
        **({"monotonic_replicas": True} if system is not None and system.monotonic_replicas else {}),
        **(system.judging(len(spec.node_names()), planned.config) if system is not None else {}),
        # The user's own limit applies at every cluster size.
        **({"standstill_nodes": 0} if "standstill_s" in spec.options.get("checker", {}) else {}),
        **_rounds_option(planned),
        **_failover_option(planned),
    }


def _failover_option(planned: Plan) -> dict[str, Any]:
    """Say how long a third-party system's failover may take if the run states no recovery time."""
    if planned.adapter is None:
        return {}
    return {"failover_s": allowance_s(planned) if planned.adapter.recovery_s else FAILOVER_S}


def _rounds_option(planned: Plan) -> dict[str, Any]:
    """Allow more rounds if a simulated run states that it is slower than the timeouts assume: they must grow
    first.
    """
    spec, system = planned.spec, planned.system
    if system is None or not (spec.simulated and system.timeouts_grow and system.recovery_s):
        return {}
    slower = int((spec.recovery_s or 0.0) / system.recovery_s(planned.config))
    return {"rounds_max": 2 * spec.nodes * slower} if slower > 1 else {}


def _quorum_options(planned: Plan) -> dict[str, Any]:
    """Return the options that say which faults a quorum must survive, and which writes may stay away with a node.

    A third-party system that does not state ``may_fail`` has to serve only while all its nodes are healthy, unless
    the run has permanent faults.
    """
    spec, system, adapter = planned.spec, planned.system, planned.adapter
    described = system is not None or (adapter is not None and adapter.may_fail is not None)
    tolerant = described or any(fault.permanent for fault in planned.schedule.faults)
    sizes = range(1, len(spec.node_names()) + 1)
    weak = "linearizability" in system.unpromised if system is not None else not described
    return {
        "may_fail": [0, *(planned.may_fail(n) for n in sizes)] if tolerant else 0,
        "may_lie": system.may_lie(spec.nodes) if system is not None else 0,
        "half_connected": planned.half_connected,
        "eventual": weak and "convergence" in planned.checkers,
    }


def _standstill_s(planned: Plan) -> float:
    """Return how many seconds a node can be paused without falsely declaring its peers dead when it resumes.

    The result is 0 if the system gives no such guarantee.
    """
    promised = planned.system.standstill_s if planned.system is not None else None
    return promised(planned.spec.nodes, planned.config) if promised is not None else 0.0


def watchers(system: System | None) -> tuple[str, ...]:
    """Return the names of a system's trace checkers.

    Every protocol is watched for exceptions by ``startup``, and leader-based ones also by ``takeover``. Liveness is
    checked by ``catch-up`` and ``progress``, whatever the description and the workload list.
    """
    if system is None:
        return ("startup", "takeover", "catch-up", "progress")
    always = ("startup",) if system.roles.leader is None else ("startup", "takeover")
    live = (name for name in ("catch-up", "progress") if name not in system.unpromised)
    return tuple(dict.fromkeys((*system.monitors, *always, *live)))


class Monitors:
    """Checkers that read the trace once, in order, and keep only what they need of it."""

    def __init__(self, planned: Plan, options: dict[str, Any]) -> None:
        found = [checkers.online(name, options) for name in watchers(planned.system)]
        self.all = [monitor for monitor in found if isinstance(monitor, Stepwise)]
        self._reading = [monitor for monitor in self.all if monitor.is_traced()]
        self._filter = ByzantineFilter()

    def read(self, events: Sequence[TraceEvent]) -> None:
        """Pass the next trace events to all monitors, except those from nodes that were made Byzantine.

        One monitor reads them all before the next begins, which is much faster than taking turns at each event.
        """
        accepted = self._filter.accepted(events)
        try:
            for monitor in self._reading:
                observe = monitor.observe_trace
                for event in accepted:
                    observe(event)
        except Exception as e:
            what = f"checker {monitor.name}: cannot read the {event.kind!r} event of {event.node}"
            raise HarnessError(f"{what}: {type(e).__name__}: {one_line(str(e))}") from e

    def counted(self) -> dict[str, Sequence[str]]:
        """Map each monitor's name to the event kinds that it counts, for verifying that it missed no trace event."""
        return {monitor.name: monitor.counted for monitor in self.all}


def judge(names: Sequence[str], record: Record, monitors: Sequence[Stepwise]) -> list[Result]:
    """Run the named checkers on ``record``, and append the results of ``monitors``, which have already consumed
    the trace.
    """
    watching = {monitor.name for monitor in monitors}
    found: list[Checker] = [checkers.create(name) for name in dict.fromkeys(names) if name not in watching]
    results = [judged(checker.name, partial(checker.check, record)) for checker in found]
    return results + [
        judged(monitor.name, partial(_concluded, monitor, record.history)) for monitor in monitors
    ]


def _concluded(monitor: Stepwise, history: Sequence[Op]) -> Result:
    """Feed the history to a trace monitor and return its final result."""
    monitor.observe_all(history)
    return resolved(monitor.result(), history)


def own_histories(spec: RunSpec, folder: Path) -> list[Result]:
    """Check the extra history files written by client code, each with the checker given in ``spec.histories``."""
    given = spec.options.get("checker", {})
    found = []
    for name, judge in spec.histories.items():
        path = folder / HISTORIES / name
        label = f"{Path(judge).stem} of {name}"
        if not path.is_file():
            found.append(Result("unknown", label, why=f"no client wrote {HISTORIES}/{name}"))
            continue
        known = (*of_checkers.READ.get(judge, ()), *of_checkers.BUDGETS)
        options = {
            key: value for key, value in given.items() if judge not in checkers.BUILT_IN or key in known
        }
        result = judged(label, partial(check, path, judge, **options))
        result.checker = label
        # ``op_indexes`` must refer to the run's main history. These refer to a separate file, so move them to
        # ``data``.
        for anomaly in result.anomalies:
            anomaly.data = {**anomaly.data, "ops": anomaly.op_indexes}
            anomaly.op_indexes = []
        found.append(result)
    return found


def judged(name: str, check: Callable[[], Result]) -> Result:
    """Call ``check`` and return its result. ValueError gives an ``unknown`` verdict; other exceptions are checker
    bugs.
    """
    try:
        return vacuous(check())
    except ValueError as e:
        return Result(
            "unknown", name, why=f"could not check this history: {one_line(str(e))}", reason=UNREADABLE
        )
    except Exception as e:
        raise HarnessError(f"checker {name}: {type(e).__name__}: {one_line(str(e))}") from e
