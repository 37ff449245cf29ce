"""Tells which of a protocol's settings a run varies."""

from __future__ import annotations

from functools import cache
from typing import Any

import msgspec

from harness.hunting.search_space.space import SearchSpace
from harness.planning.spec import RunSpec
from nodes.description import System


def default_settings(system: System) -> dict[str, Any]:
    """Return the default of each setting, as JSON has it. They are known only if ``builder`` has made ``build``."""
    return _defaults(getattr(system.build, "config_type", None))


@cache
def _defaults(config_type: Any) -> dict[str, Any]:
    fields = getattr(msgspec.inspect.type_info(config_type), "fields", ())
    return {
        field.encode_name: _plain(
            field.default_factory() if callable(field.default_factory) else field.default
        )
        for field in fields
    }


def _plain(value: Any) -> Any:
    return msgspec.json.decode(msgspec.json.encode(value, enc_hook=repr))


def open_settings(space: SearchSpace) -> dict[str, Any]:
    """Return the defaults of the settings that the user has not fixed."""
    fixed = space.base.options.get("config", {})
    return {
        name: value for name, value in default_settings(space.system.as_protocol).items() if name not in fixed
    }


def varied_settings(space: SearchSpace, spec: RunSpec) -> dict[str, int]:
    """Return 1 for each of the ``open_settings`` that differs from its default in this run, and 0 for the others."""
    system, config = space.system, spec.options.get("config", {})
    if spec.spares and system.membership is not None and system.membership.joins:
        config = config | system.membership.settings(spec.member_names())
    return {
        name: int(name in config and _plain(config[name]) != default)
        for name, default in open_settings(space).items()
    }
