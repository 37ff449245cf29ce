"""Converts a run of a protocol for another version, which may lack some of its settings."""

from __future__ import annotations

from contextlib import suppress

from msgspec.structs import replace

from harness.errors import UsageError
from harness.planning.run_options import NODE_CONFIG
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.planning.upgrades import old_settings


def in_version(spec: RunSpec, version: str) -> RunSpec:
    """Return the same run for another version, without the settings that it does not know. Raises UsageError."""
    converted = replace(spec, version=version)
    system = under_test(converted).as_protocol
    # If the settings cannot be converted, that version cannot execute the run, and so does not fail it.
    with suppress(UsageError):
        _bug, settings = old_settings(converted, system)
        converted.options = {**converted.options, "config": settings}
        settings_by_node = {}
        for node in NODE_CONFIG.of(spec):
            _bug, node_settings = old_settings(spec, system, node)
            settings_by_node[node] = node_settings
        if settings_by_node:
            converted.options[NODE_CONFIG.name] = settings_by_node
    return converted
