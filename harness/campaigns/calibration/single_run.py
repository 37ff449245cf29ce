"""Plans a run that is not part of a campaign, as a campaign would."""

from __future__ import annotations

from harness.campaigns.calibration.recovery_time import Recoveries
from harness.planning.options import check_read
from harness.planning.plan import Plan, make_plan
from harness.planning.spec import RunSpec


def plan_of(spec: RunSpec) -> Plan:
    """Plan a single run, with faults that are scaled to the system's recovery time. Raises UsageError.

    It starts no real cluster only to measure that time.
    """
    planned = make_plan(spec)  # first, because a recovery time needs valid settings
    is_known = spec.simulated or "recovery_s" in planned.sut.stated
    if is_known and (timed := Recoveries().with_recovery_time(spec)) != spec:
        planned = make_plan(timed)
    check_read([planned])
    return planned
