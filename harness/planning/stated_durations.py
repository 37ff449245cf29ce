"""Makes room in a run for listed faults, and for those whose name has a duration, such as ``kill:redis:30s``."""

from __future__ import annotations

import math
from collections.abc import Sequence

from msgspec.structs import replace

from harness.errors import UsageError
from harness.planning.maintenance import without_maintenance
from harness.planning.spec import INTERVAL_S, RunSpec
from harness.planning.system_under_test import SystemUnderTest
from nemeses import durations
from nemeses.aiming import aim
from nemeses.fault import Fault

FAULTY_PERCENT = 60
"""With ``heal: quorum``, the share of the main phase in which faults start and heal; the rest is calm."""
TIME_LIMIT_MAX_S = 86_400


def schedule_s(faults: Sequence[Fault]) -> float:
    """Return the time limit with which clients meet each of these faults for its whole length."""
    return min(TIME_LIMIT_MAX_S, max((fault.stop_ms for fault in faults), default=0) / 1000)


def with_room(spec: RunSpec, sut: SystemUnderTest) -> RunSpec:
    """Return ``spec`` with a time limit that holds each stated duration. Raises UsageError if none can."""
    if all(durations.split(name)[1] is None for name in spec.nemesis):
        return spec
    places = sut.places(spec.node_names())
    try:
        aims = [aim(name, places) for name in without_maintenance(spec.nemesis)]
    except ValueError:
        return spec  # the validation of the plan reports it
    lengths_ms = [one.length_ms for one in aims if one.length_ms]
    if not lengths_ms:
        return spec
    interval_ms = int((spec.interval or spec.recovery_s or INTERVAL_S) * 1000)
    needed_ms = durations.needed_ms(lengths_ms, len(aims) - len(lengths_ms), interval_ms)
    percent = FAULTY_PERCENT if spec.heal == "quorum" else 100
    needed_s = math.ceil(needed_ms / (10 * percent))
    if needed_s > TIME_LIMIT_MAX_S:
        raise UsageError(
            f"nemesis: these durations need a run of {needed_s:,} s; expected at most {TIME_LIMIT_MAX_S:,} s"
        )
    return replace(spec, time_limit=float(needed_s)) if needed_s > spec.time_limit else spec
