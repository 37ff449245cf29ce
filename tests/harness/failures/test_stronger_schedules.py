"""The schedules under which a failure may be more frequent."""

import pytest
from msgspec.structs import replace

from benchmarks.detection.attribution import FAULTS, SPEC
from harness.failures.stronger_schedules import stronger_schedules
from nemeses.crash_points import CRASH_AT, KILL, RECOVERY, SERVICE
from nemeses.fault import Fault, Trigger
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


PAIR = [
    Fault(start_ms=20_000, stop_ms=23_000, family="kill", shape="one", target="one"),
    Fault(
        start_ms=23_000,
        stop_ms=26_000,
        family="power-loss",
        shape="one",
        target="one",
        trigger=Trigger("role", delay_ms=30, hold_ms=300),
    ),
]


@pytest.mark.parametrize("suspect", range(len(FAULTS) + len(PAIR)))
def test_stronger_schedules_are_valid_and_keep_a_trigger_with_its_cause(suspect):
    spec = replace(SPEC, faults=[*FAULTS, *PAIR], time_limit=28)
    for candidate in stronger_schedules(spec, [suspect]):
        faults = candidate.faults
        check_faults(faults)
        assert faults == sorted(faults, key=lambda fault: fault.start_ms)
        assert max(fault.end_ms for fault in faults) < 1000 * candidate.time_limit
        for number, fault in enumerate(faults):
            if fault.trigger:
                assert (faults[number - 1].stop_ms, fault.trigger.delay_ms) == (fault.start_ms, 30)


def test_a_run_without_faults_can_only_go_on_for_longer():
    spec = replace(SPEC, faults=[], time_limit=5)
    longer, same = stronger_schedules(spec, [])
    assert (longer.faults, same) == ([], spec)
    assert longer.time_limit > spec.time_limit


def test_the_steps_of_an_upgrade_stay_together():
    step = Fault(start_ms=500, stop_ms=600, family="upgrade", shape="canary", target=("n1",))
    spec = replace(SPEC, faults=[step, *FAULTS])
    families = [fault.family for fault in spec.faults]
    for candidate in stronger_schedules(spec, [2]):
        assert [fault.family for fault in candidate.faults] == families
