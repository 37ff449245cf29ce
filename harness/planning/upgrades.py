"""Plans the runs in which nodes change between two versions of a system (``upgrade_from``)."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any

from msgspec.structs import replace

from harness.errors import UsageError
from harness.planning import compose_upgrades
from harness.planning.node_settings import config_of
from harness.planning.random_streams import Streams
from harness.planning.spec import INTERVAL_S, RunSpec
from harness.planning.system_under_test import SystemUnderTest
from harness.planning.versions import is_stack, is_third_party, label
from nemeses import registry as nemeses
from nemeses.aiming import Aim
from nemeses.fault import Fault
from nemeses.types import upgrade
from nodes.description import System


def is_upgrade(name: str) -> bool:
    """Return whether a fault's name means the built-in type ``upgrade``, and not a plug-in of that name."""
    return name.partition(":")[0] == upgrade.NAME and nemeses.built_in(upgrade.NAME)


def with_upgrade(spec: RunSpec) -> RunSpec:
    """Return a user's run with the fault that ``upgrade_from`` implies. A list of faults stays as it was written."""
    if spec.upgrade_from is None or spec.faults or any(map(is_upgrade, spec.nemesis)):
        return spec
    return replace(spec, nemesis=[*spec.nemesis, upgrade.NAME])


def rolls_back(sut: SystemUnderTest) -> bool:
    """Return whether rollbacks are planned without being named. Few third-party systems read a later one's data."""
    return sut.adapter is None or f"{upgrade.NAME}:{upgrade.ROLLBACK}" in sut.tolerates


def upgrade_faults(
    spec: RunSpec, aims: Sequence[Aim], limit_ms: int, streams: Streams, *, rolls_back: bool = True
) -> list[Fault]:
    """Plan the ``upgrade`` faults of a run by one of ``aims``. They move no other fault."""
    draws = streams.stream(upgrade.NAME)
    one = draws.choice(aims)
    alike = [other.shape for other in aims if other.nodes == one.nodes]
    recovery_ms = int(1000 * (spec.recovery_s or INTERVAL_S))
    if is_stack(spec):  # only a rolling deployment is sure to make the two versions work together
        variant = draws.choice([shape.name if shape else upgrade.ROLLING for shape in alike])
        steps = compose_upgrades.steps(spec, variant, one.nodes, draws)
        return upgrade.spread(steps, limit_ms, recovery_ms, draws)
    nodes = one.nodes or spec.member_names()
    fitting = [shape for shape in upgrade.FAMILY.shapes if shape.nodes_min <= len(nodes)]
    usual = [shape for shape in fitting if None in alike and (rolls_back or shape.name != upgrade.ROLLBACK)]
    shapes = [shape.name for shape in fitting if shape in usual or shape in alike] or [upgrade.ROLLING]
    spares = () if one.nodes else spec.node_names()[spec.nodes :]
    return upgrade.rollout(shapes, nodes, limit_ms, recovery_ms, draws, spares=spares)


def version_names(spec: RunSpec) -> dict[str, str]:
    """Return the names of the old and the new version, for reports."""
    new = "the version under test" if spec.bin or is_third_party(spec) else label(spec.version)
    return {upgrade.OLD: label(spec.upgrade_from), upgrade.NEW: new}


def old_settings(spec: RunSpec, old: System, node: str = "") -> tuple[str | None, dict[str, Any]]:
    """Return the run's bug and config for the old version, without those that it rejects. Raises UsageError.

    A change may add a setting, which a hunt then sets. The old version runs with its own default for such a one.
    With ``node``, the config includes that node's own settings.
    """
    bug = spec.bug if spec.bug in old.bugs else None
    config = config_of(spec, node)
    while True:
        try:
            old.check(bug, config, spec.member_names(), spec.node_names()[spec.nodes :])
        except ValueError as e:
            named = next((word for word in re.findall(r"[\w-]+", str(e)) if word in config), None)
            if named is None:
                raise UsageError(f"upgrade_from: {label(spec.upgrade_from)} rejects this run: {e}") from e
            del config[named]
        else:
            return bug, config
