"""Plans a run that is not part of a campaign, as a campaign would."""

from __future__ import annotations

from harness.campaigns.calibration.recovery_time import Recoveries
from harness.planning.options import check_read
from harness.planning.plan import Plan, make_plan
from harness.planning.spec import RunSpec


def plan_of(spec: RunSpec) -> Plan:
    """Plan a single run. In simulation its faults are scaled to the system's recovery time. Raises UsageError."""
    planned = make_plan(spec)  # first, because a recovery time needs valid settings
    if spec.simulated and (timed := Recoveries().with_recovery_time(spec)) != spec:
        planned = make_plan(timed)
    check_read([planned])
    return planned
