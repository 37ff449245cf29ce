"""Derives all of a run's waits and deadlines from the system's recovery time (docs/liveness.md)."""

from __future__ import annotations

from checkers import registry as checkers
from checkers.liveness import quorums
from checkers.liveness.elections import SETTLE_S
from harness.planning import run_options
from harness.planning.spec import SECOND, RunSpec
from harness.planning.subject import Subject

PATIENCE = quorums.RECOVERIES
"""how many recovery times a system may take to serve again"""
AFTER_QUIET_S = 2.0
"""by how much the allowance exceeds the quiet period, in real time or if the recovery time is unknown"""
SETUP_TIMEOUT_S = 1.0
"""the shortest timeout of a setup request"""
SET_UP_S = 10.0
"""how long a node may take until it answers the first requests"""
INIT_TIMEOUT_S = run_options.INIT_TIMEOUT_S.default
"""how long a real node may take to start, unless the run states ``init_timeout_s``"""
START_S = 1.0
"""Time allowed for a node to start serving when healing the last fault restarts it. In simulation, one
recovery time if that is shorter.
"""
QUIET_S_MAX = 20.0
"""the longest quiet period that a third-party system gets by its recovery time; the final reads wait longer"""
TRIPS = 4
"""one-way message delays that a recovery adds to its timeouts: a pre-vote and a vote, or a request's commit"""
FINAL_S, FINAL_RECOVERIES = 10.0, PATIENCE + 2
"""Final reads end when none has succeeded for ``FINAL_S`` or, if that is longer, for ``FINAL_RECOVERIES``: those in
which the system may recover, and 2 in which it must then serve a read.
"""
AGREE_S = 10.0
FAILOVER_S = 90.0
"""A third-party system's failover is taken for normal up to this length, unless its recovery time is known."""
CATCH_UP_S, PROTOCOL_CATCH_UP_S = 10.0, 2.0
"""seconds that a node may make no progress in real time before it is reported as lagging"""
APPLICATION_S = 120.0
"""How long an application may show no progress, unless the user states ``eventually_s``. The defaults of job queues
and connection pools take up to about 90 s to notice a dead peer and to repeat its work.
"""


def checker_timeouts(subject: Subject) -> dict[str, float]:
    """Return the checker options that are time limits."""
    spec, sut, allowance = subject.spec, subject.sut, allowance_s(subject)
    patience_s = PATIENCE * (spec.recovery_s or 0.0)
    real_catch_up_s = PROTOCOL_CATCH_UP_S if "settle_s" in sut.stated else CATCH_UP_S
    return {
        "settle_s": settle_s(subject) or max(min(SETTLE_S, spec.quiet), patience_s),
        "patience_s": patience_s,
        "catch_up_s": allowance if spec.simulated else real_catch_up_s,
        "allowance_s": allowance,
        "replication_s": quiet_s(subject) + (0.0 if "settle_s" in sut.stated else agree_s(subject)),
        **({"failover_s": allowance if sut.recovery_s else FAILOVER_S} if sut.is_probed else {}),
    }


def allowance_s(subject: Subject) -> float:
    """Return the seconds for which a quorum may be healthy without serving requests or catching up.

    That is a few times the recovery time that the run or the system states, plus the delay of slow links. A long
    ``quiet`` period or a checker option can also say that the system is slow. An application's drivers get as long as
    its checks.

    On real clusters, or if the recovery time is unknown, it is at least 5 s, and ``AFTER_QUIET_S`` longer than the
    quiet period. Unless the user sets it, it is never shorter than ``max_recovery_s`` or ``patience_s``.
    """
    spec, sut = subject.spec, subject.sut
    recovery_s = spec.recovery_s or subject.stated_recovery_s
    delay_s: float = TRIPS * spec.options.get("latency", {}).get("mean_us", 0) / 1e6
    alone = sut.roles.leader is None and 0 < sut.may_fail(spec.nodes) == spec.nodes - 1
    usual_s = quorums.allowance_s(recovery_s, simulated=spec.simulated, alone=alone) + PATIENCE * delay_s
    quiet_s = 0.0 if spec.simulated and recovery_s else spec.quiet + AFTER_QUIET_S
    given = spec.options.get("checker", {})
    stated_s: float = max(given.get("max_recovery_s") or 0.0, given.get("patience_s", 0.0))
    if sut.is_application:
        usual_s = max(usual_s, run_options.EVENTUALLY_S.of(spec) or APPLICATION_S)
    return float(given.get("allowance_s", max(usual_s, quiet_s, stated_s, client_start_s(subject))))


def check_patience_s(spec: RunSpec) -> float:
    """Return how long an ``eventually`` check is watched while its failure does not change, beyond any deadline."""
    return min(APPLICATION_S, run_options.EVENTUALLY_S.of(spec) or APPLICATION_S)


def client_start_s(subject: Subject) -> float:
    """Return the seconds that a new client may need to start its own server; 0 if clients start none."""
    if not subject.sut.clients_start_servers:
        return 0.0
    return float(run_options.INIT_TIMEOUT_S.of(subject.spec))


def settle_s(subject: Subject) -> float:
    """Return the seconds that replicas may take to converge after the last heal.

    The system's default is scaled up if the run's configuration makes recovery slower. In simulation it is also
    scaled down, with a margin for delays that the settings do not shorten.
    """
    sut = subject.sut
    if not sut.settle_s or sut.recovery_s is None:
        return sut.settle_s
    scaled = sut.settle_s * sut.recovery_s(subject.config) / sut.recovery_s({})
    return max(scaled, min(sut.settle_s, 2 * scaled) if subject.spec.simulated else sut.settle_s)


def quiet_s(subject: Subject) -> float:
    """Return the seconds between the last heal and the final reads: ``spec.quiet``, or more for a slow system."""
    spec = subject.spec
    recovery_s = spec.recovery_s or 0.0
    if (
        "settle_s" not in subject.sut.stated
    ):  # it needs no margin, because its nodes are polled until they agree
        has_nothing_to_await = spec.nodes == 1 and not (spec.simulated or spec.disturbances())
        return spec.quiet if has_nothing_to_await else max(spec.quiet, min(recovery_s, QUIET_S_MAX))
    promised = max(settle_s(subject), PATIENCE * recovery_s)
    start_s = min(START_S, allowance_s(subject) / PATIENCE) if spec.simulated else START_S
    return max(spec.quiet, promised + start_s if promised else 0.0)


def agreement_waits(subject: Subject) -> list[float]:
    """Return the ``agree_s`` of each of the workload's checkers that expects replicas to agree in the final reads."""
    waits = (checkers.describe(name).requires.agree_s for name in subject.workload.checkers)
    return [wait for wait in waits if wait is not None]


def agree_s(subject: Subject) -> float:
    """Return the seconds that the replicas of a third-party system get to agree after the quiet period."""
    usual_s = max(agreement_waits(subject), default=AGREE_S)
    usual_s = max(usual_s, 2 * (subject.spec.recovery_s or 0.0))  # a deposed leader may have to be rebuilt
    stated_s = run_options.AGREE_S.of(subject.spec)
    return float(usual_s if stated_s is None else stated_s)


def set_up_s(subject: Subject) -> float:
    """Return for how many seconds a setup request is retried."""
    usual_s = max(SET_UP_S, quorums.CONTESTED * PATIENCE * (subject.spec.recovery_s or 0.0))
    return usual_s + client_start_s(subject)


def setup_timeout_s(subject: Subject) -> float:
    """Return the timeout of a setup request. A protocol's recovery time grows with the latency of its links."""
    spec = subject.spec
    return max(spec.op_timeout, SETUP_TIMEOUT_S, spec.recovery_s or 0.0 if subject.sut.can_simulate else 0.0)


def final_reads_ns(subject: Subject) -> int:
    """Return for how long final reads are tried without success. ``quiet_s`` may have covered the recovery."""
    spec = subject.spec
    recovery_s = 0.0 if "settle_s" in subject.sut.stated else spec.recovery_s or 0.0
    final_s = max(FINAL_S, FINAL_RECOVERIES * recovery_s) + client_start_s(subject)
    return FINAL_RECOVERIES * spec.short_ns or int(final_s * SECOND)
