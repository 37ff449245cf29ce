"""Settings that differ between the nodes of a simulated run: the option ``node_config`` and ``System.per_node``."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Any

from harness.errors import UsageError, as_usage_error
from harness.planning.run_options import CONFIG, NODE_CONFIG
from harness.planning.spec import RunSpec
from nodes.description import System


def config_of(spec: RunSpec, node: str) -> dict[str, Any]:
    """Return the run's ``config`` with the node's own settings."""
    return CONFIG.of(spec) | NODE_CONFIG.of(spec).get(node, {})


def check_node_settings(spec: RunSpec, system: System) -> None:
    """Raise UsageError if ``node_config`` names an unknown node, or settings that the protocol rejects."""
    names = spec.node_names()
    for node in NODE_CONFIG.of(spec):
        if node not in names:
            raise UsageError(
                f"options.node_config: unknown node {node!r}; expected one of {', '.join(names)}"
            )
        with as_usage_error(ValueError, f"options.node_config.{node}: "):
            system.check(spec.bug, config_of(spec, node), spec.member_names(), names[spec.nodes :])


def random_node_settings(
    spec: RunSpec, system: System, shared: dict[str, Any], choose: Callable[[], dict[str, Any]]
) -> dict[str, dict[str, Any]]:
    """Return a ``node_config`` with the ``per_node`` settings of one call of ``choose`` for each member.

    A member keeps the ``shared`` settings if the protocol rejects their mixture with its own.
    """
    found = {}
    for node in spec.member_names():
        own = {
            name: value
            for name, value in choose().items()
            if name in system.per_node and value != shared.get(name)
        }
        with suppress(ValueError):
            system.check(None, shared | own, spec.member_names())
            found[node] = own
    return found
