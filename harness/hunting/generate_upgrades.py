"""Adds ``upgrade`` faults to the generated runs of a hunt with ``upgrade_from``."""

from __future__ import annotations

from msgspec.structs import replace

from harness.hunting.space import SearchSpace
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.planning.upgrades import is_upgrade, upgrade_faults
from nemeses import upgrade
from nemeses.aiming import aim


def upgrading(space: SearchSpace, spec: RunSpec) -> RunSpec:
    """Return the run with an upgrade: among its types of faults, or in its list of faults if it has one."""
    if spec.upgrade_from is None or any(map(is_upgrade, spec.disturbances())):
        return spec
    names = [*filter(is_upgrade, space.nemesis)] or [upgrade.NAME]
    if not (spec.faults or spec.short_ns):
        return replace(spec, nemesis=[*spec.nemesis, *names])
    aims = [aim(name, space.places) for name in names]
    added = upgrade_faults(spec, aims, int(spec.time_limit * 1000), Streams(spec.seed))
    return replace(spec, faults=sorted([*spec.faults, *added], key=lambda fault: fault.start_ms))
