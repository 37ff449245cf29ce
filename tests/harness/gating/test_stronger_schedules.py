"""The stronger schedules of a sweep over crash points."""

from msgspec.structs import replace

from benchmarks.detection.attribution import SPEC
from harness.gating.real.failures.stronger_schedules import stronger_schedules
from nemeses.crash_points import CRASH_AT, KILL, RECOVERY, SERVICE
from nemeses.fault import Fault
from nemeses.schedule import check_faults


def crash(start_ms, stop_ms, during):
    parameters = {"point": "sync wal", "during": during, "nth": 1, "hold_ms": 0, "how": KILL, "down_ms": 0}
    return Fault(
        start_ms=start_ms, stop_ms=stop_ms, family="step", shape=CRASH_AT, target="all", parameters=parameters
    )


def test_a_crash_during_a_recovery_keeps_the_crash_that_causes_it():
    faults = [crash(500, 3_000, SERVICE), crash(6_000, 8_500, SERVICE), crash(6_000, 9_000, RECOVERY)]
    for candidate in stronger_schedules(replace(SPEC, faults=faults), [2]):
        check_faults(candidate.faults)
        starts = {
            during: {fault.start_ms for fault in candidate.faults if fault.parameters["during"] == during}
            for during in (SERVICE, RECOVERY)
        }
        assert starts[RECOVERY]
        assert starts[RECOVERY] <= starts[SERVICE]
