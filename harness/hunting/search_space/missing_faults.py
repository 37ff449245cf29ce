"""The one rule for faults that apply to a system, but that a hunt cannot inject: it cannot pass without them.

A fault is *missing* if root, a package or a declaration would enable it. One that the user has left out, that cannot
apply to the system, or that this environment can never inject is not.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

import msgspec

from harness.limitations import Kind, Limitation
from harness.planning.plan import can_schedule, looked_up
from harness.planning.skipped_faults import skipped_faults
from harness.planning.spec import RunSpec
from nemeses import registry as nemeses
from splitbrain_io.english import listing
from splitbrain_io.platforms import is_linux


class FaultObstacle(msgspec.Struct, frozen=True):
    """Why a fault is missing, and the steps that would enable it."""

    why: str
    remedies: tuple[str, ...]


def obstacles(run: RunSpec, variants: Iterable[str]) -> dict[str, FaultObstacle]:
    """Return those of the fault variants that are missing from runs like this one."""
    if run.simulated or not is_linux():
        return {}
    planned = looked_up(run)
    support = planned.environment.support(planned)
    found = {}
    for variant in variants:
        family, shape = nemeses.parse(variant)
        assert shape is not None
        remedies = support.remedies(planned, family, shape)
        if remedies and can_schedule(planned, variant):
            found[variant] = FaultObstacle(support.obstacle(planned, family, shape), tuple(remedies))
    return found


def limitation(
    missing: Mapping[str, FaultObstacle], skipped: Sequence[str], *, are_named: bool = False
) -> Limitation:
    """Name the missing fault types and variants in one line.

    ``skipped`` is the system's ``skip_faults``. The flag in the remedy replaces that list, so it repeats it. That
    promise has no effect if the faults ``are_named`` by ``--nemesis``.
    """
    implied = {name for one in missing for name in skipped_faults([one]) if name != one}
    names = [name for name in missing if name not in implied]
    steps = list(dict.fromkeys(step for obstacle in missing.values() for step in obstacle.remedies))
    flag = f"--promise skip_faults={','.join(dict.fromkeys([*skipped, *names]))}"
    them = "them" if names[1:] else "it"
    way_out = f"remove {them} from --nemesis" if are_named else f"leave {them} out with {flag}"
    by_reason: dict[str, list[str]] = {}
    for name, obstacle in missing.items():
        by_reason.setdefault(obstacle.why, []).append(name)
    return Limitation(
        Kind.FAULTS_MISSING,
        f"could not inject {listing(names, len(names))}",
        f"{listing(steps, len(steps))}, or {way_out}",
        names=tuple(names),
        details=tuple(f"{', '.join(faults)}: {why}" for why, faults in by_reason.items()),
    )
