"""Determines how long a system takes to recover from a fault, from its declared value or a calibration run.

Fault durations are scaled to this time (``recovery_s``). If failover takes three seconds, a one-second fault
would end too early to expose bugs in it.
"""

from __future__ import annotations

import math
import time
from io import BytesIO
from pathlib import Path

import msgspec

from checkers.result import Result, merge
from harness.campaigns.calibration import failover_trial
from harness.campaigns.calibration.failover_trial import FailoverTrial, Recovery, may_exit
from harness.campaigns.calibration.observed_failures import ObservedFailure, last_logs
from harness.diagnosis.run_summary import why
from harness.errors import HarnessError, UsageError, one_line
from harness.live.leftovers import run_scratch
from harness.planning.environment import Cluster, environment_of
from harness.planning.guest import natively
from harness.planning.plan import Plan, looked_up, make_plan
from harness.planning.spec import RunSpec
from harness.planning.subject import Subject
from harness.planning.system_under_test import SystemUnderTest
from harness.running.verdict.storm_results import has_hung
from nemeses.fault import Fault
lazy from harness.running import run as running

FAULT_MS = 8_000
"""in simulation, how long a leader stays killed or cut off, and how long all nodes may take to start again"""
NO_FAILOVER_S = 8.0
"""The recovery time of a system that reports a leader and was not seen to replace it, or that was not seen to
recover at all. With less, a system that has no failover by design would be reported for standing still."""
HURRIED_S_MAX = 30.0
"""If a hunt had no time to wait for a failover, it assumes as long as it has waited, up to this."""
RETRY_SHARE, RETRY_ALLOWANCE_S = 0.6, 15.0
"""A run that repeats an outage has this share of the calibration's wait as its allowance, and at least these seconds.
It watches the cluster for three allowances, so it sees a recovery that the calibration missed.
"""
REQUESTS = 4
"""The recovery time is at least that of so many requests, because the clients' timeouts follow from it."""
RATE = 30.0
"""requests a second while a real cluster is measured"""
CALM_MS = 3_000
MOMENT_MS = 200
LEAST_S = 0.5
"""The shortest recovery time to plan with. Real members need this long to start again, and a shorter fault would end
before they serve."""

Key = tuple[str, str | None, str, int, bytes]


class Recoveries:
    """A cache of the time that each system needs to recover from a fault, per environment and cluster size."""

    def __init__(self) -> None:
        self._known: dict[Key, float | None] = {}

    def with_recovery_time(self, spec: RunSpec) -> RunSpec:
        """Return ``spec`` with ``recovery_s`` set to the time that the system needs to recover from a fault.

        This time determines the default fault interval and lease duration. ``spec`` is returned unchanged if it
        already has a value, has no nemesis, or needs neither default. Measuring the time can take minutes, so
        the result is cached per system, environment, cluster size and configuration.
        """
        if not _needs_recovery_time(spec):
            return spec
        if _key(spec) not in self._known:
            self._known[_key(spec)] = recovery_s(looked_up(spec))
        return msgspec.structs.replace(spec, recovery_s=self._known[_key(spec)])

    def must_measure(self, spec: RunSpec) -> bool:
        """Return whether ``with_recovery_time`` may have to run a cluster for ``spec``."""
        return _needs_recovery_time(spec) and _key(spec) not in self._known


def _needs_recovery_time(spec: RunSpec) -> bool:
    return spec.recovery_s is None and bool(spec.nemesis) and (spec.interval is None or _leases(spec))


def _key(spec: RunSpec) -> Key:
    return spec.system, spec.bin, spec.env, spec.nodes, msgspec.json.encode(spec.options.get("config", {}))


def _leases(spec: RunSpec) -> bool:
    """Return whether the workload takes leases from a third-party system and ``spec`` sets no duration."""
    subject = looked_up(spec)
    given = spec.options.get("workload", {})
    return "settle_s" not in subject.sut.stated and any(
        o.recoveries and o.name not in given for o in subject.workload.options
    )


def recovery_s(subject: Subject) -> float | None:
    """Return the system's recovery time: declared or else measured. None if the measurement fails."""
    return subject.stated_recovery_s if "recovery_s" in subject.sut.stated else measured_s(subject)


def measured_s(subject: Subject) -> float | None:
    """Measure the recovery time in seconds. Return None on failure."""
    return simulated(subject)[0] if subject.spec.simulated else planned_s(measure(subject))


def trial_plan(subject: Subject) -> Plan:
    """Return the plan for a ``FailoverTrial`` of this system. Raises UsageError."""
    subject = msgspec.structs.replace(subject, spec=natively(subject.spec))
    spec = msgspec.structs.replace(
        subject.spec,
        nemesis=[],
        faults=failover_trial.faults(environment_of(subject).faults(subject)),
        operations=[],
        heal="all",
        rate=RATE,
        concurrency="3n",
    )
    return make_plan(spec)


def measure(subject: Subject, until: float = math.inf) -> Recovery:
    """Start a real cluster, and measure its failover and restart before the monotonic time ``until``."""
    trial = None
    try:
        planned = trial_plan(subject)
        trial = FailoverTrial(planned)

        async def main(cluster: Cluster) -> None:
            assert trial is not None
            await cluster.start_all()
            await trial.run(cluster, until - time.monotonic())

        if planned.spec.faults:
            with run_scratch() as scratch:
                try:
                    planned.environment.drive(planned, Path(scratch), BytesIO(), [], lambda *_: None, main)
                finally:
                    trial.found.logs = last_logs(Path(scratch))
    except UsageError, HarnessError:
        pass  # if the system does not even start, the campaign's own runs report that
    return Recovery() if trial is None else trial.found


def planned_s(found: Recovery) -> float | None:
    """Return the recovery time to plan with: the longest that was measured. None if nothing was.

    The wait for a cluster that never served again is no measurement, and if a node crashed, no sign of slowness.
    """
    seen = [seconds for seconds in (found.failover_s, found.restart_s) if seconds is not None]
    if found.stalled_s and not (found.crash and seen):
        seen.append(NO_FAILOVER_S)
    if found.led and found.waited_s:
        seen += [NO_FAILOVER_S, min(found.waited_s, HURRIED_S_MAX) if found.hurried else 0.0]
    return round(max(LEAST_S, REQUESTS * found.request_s, *seen), 3) if seen else None


def in_words(found: Recovery) -> list[str]:
    """Return lines that say what was measured, and what to do if no failover or recovery was seen."""
    times = (("failover", found.failover_s if found.led else None), ("restart", found.restart_s))
    seen = ", ".join(f"{name} {seconds:.1f} s" for name, seconds in times if seconds is not None)
    lines = [f"recovery time: {seen}"] if seen and not found.stalled_s else []
    if found.crash:  # It explains any wait, which a longer recovery time would not cure.
        return [*lines, one_line(f"during calibration, {found.crash}")]
    if found.failover_s is not None and not found.led and not found.stalled_s:
        lines.append(
            f"with one node cut off or killed, another acknowledged a write within {found.failover_s:.1f} s. "
            "No leader was reported, so that need not be a failover; if one takes longer, set --recovery-s"
        )
    if found.has_fixed_primary:
        lines.append(f"{found.writers[0]} is a fixed primary, so faults are planned by the restart time")
    if found.waited_s:
        hint = "" if found.led else ", or define `leads` in the client file"
        lines.append(
            f"no other node took over within {found.waited_s:.0f} s; if failover takes longer, set "
            f"--recovery-s{hint}. If the logs show that nodes were not yet voters, make `ready` wait for that. If "
            'none ever takes over, give the primary a group of its own, as in Group("primary")'
        )
    if found.stalled_s:
        lines.append(
            f"the recovery time is unknown, as no write was acknowledged after a fault; assuming "
            f"{planned_s(found):.1f} s (override with --recovery-s)"
        )
    return lines


def observed_failure(spec: RunSpec, found: Recovery, system: SystemUnderTest) -> ObservedFailure:
    """Return the outage or the crash in a calibration of ``spec``. Its run repeats the calibration's faults."""
    options, when = spec.options, "during calibration"
    if found.has_stayed_down:
        last = found.faults[-1]
        when = f"after {last.family}:{last.shape if isinstance(last.target, str) else last.target[0]} {when}"
        allowance_s = round(max(RETRY_ALLOWANCE_S, RETRY_SHARE * found.stalled_s))
        options = options | {"checker": {"allowance_s": allowance_s, **options.get("checker", {})}}
    seen = found.crash or found.error or f"the cluster acknowledged no write in {found.stalled_s:.0f} s"
    retry = msgspec.structs.replace(
        spec,
        nemesis=[],
        faults=found.faults,
        heal="all",
        rate=RATE,
        concurrency="3n",
        time_limit=max((fault.stop_ms for fault in found.faults), default=0) / 1000 + CALM_MS / 1000,
        recovery_s=planned_s(msgspec.structs.replace(found, stalled_s=0.0)) or LEAST_S,
        options=options,
    )
    return ObservedFailure(
        why=one_line(f"{when}, {seen}"),
        spec=retry,
        history=found.history,
        logs=found.logs,
        is_outage=found.has_stayed_down,
        is_proof=bool(found.crash) and not may_exit(system),
    )


def simulated(subject: Subject) -> tuple[float | None, ObservedFailure | None]:
    """Return the longest outage in a simulated run, in seconds, or None; and the failure if the run was invalid.

    The run kills the leader (or a random node), then isolates the leader, then restarts all nodes at once.
    """
    able = environment_of(subject).faults(subject)
    ways = [
        ("kill", "leader", "leader", FAULT_MS),
        ("partition", "isolated-leader", "leader", FAULT_MS),
        ("kill", "all", "all", MOMENT_MS),
    ]
    faults = [
        Fault(start_ms=start_ms, stop_ms=start_ms + lasts_ms, family=family, shape=shape, target=target)
        for number, (family, shape, target, lasts_ms) in enumerate(way for way in ways if way[0] in able)
        for start_ms in [CALM_MS + number * (FAULT_MS + CALM_MS)]
    ]
    if not faults:
        return None, None
    limit_s = (faults[-1].start_ms + FAULT_MS) / 1_000
    spec = msgspec.structs.replace(
        subject.spec, nemesis=[], faults=faults, heal="all", time_limit=limit_s, quiet=0.0
    )
    with run_scratch() as scratch:
        try:
            results = running.execute(spec, Path(scratch), report=False).results
        except UsageError, HarnessError:
            return None, None  # if the system does not even start, the campaign's own runs report that
    if merge(results) != "invalid":
        return _longest_gap_s(results), None
    retry = msgspec.structs.replace(spec, quiet=subject.spec.quiet)
    failure = ObservedFailure(
        why=one_line(f"during calibration, {why(results, 'invalid')}"),
        spec=retry,
        results=results,
        is_proof=has_hung(results),
    )
    return _longest_gap_s(results), failure


def _longest_gap_s(results: list[Result]) -> float | None:
    coverage = next((result.coverage for result in results if result.checker == "availability"), {})
    if not coverage.get("answered"):
        return None
    if any(row.get("first_ok_ms") is None for row in coverage["faults"]):
        return None  # the system never served again
    gap_ms: float = coverage["longest_gap_ms"]
    return round(max(LEAST_S, gap_ms / 1000), 3)
