"""Tells which of a protocol's settings a run varies, and chooses among the values that a client file lists."""

from __future__ import annotations

from collections import Counter
from functools import cache
from typing import Any

import msgspec
from msgspec.structs import replace

from harness.diagnosis.fault_types import setting_in_words
from harness.failures.systems import config_of
from harness.hunting.search_space.space import SearchSpace
from harness.hunting.search_space.steering import Detour
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from nodes.description import System


class ListedValues:
    """Gives each run the least tried values, and pairs of values, of the settings that the user has not fixed."""

    def __init__(self, space: SearchSpace) -> None:
        fixed = space.base.options.get("config", {})
        self._listed = {
            name: values for name, values in space.system.setting_values.items() if name not in fixed
        }
        self._runs: Counter[tuple[str, str]] = Counter()
        """This counts the runs with each pair of values. A value is also paired with itself."""
        self._checked: set[str] = set()

    def added_to(self, spec: RunSpec, detour: Detour) -> RunSpec:
        """Count a new run, and return it with its values. It states only those that are not the first."""
        draws, config = Streams(spec.seed).stream("listed values"), dict(config_of(spec))
        chosen: list[str] = []
        for name, values in self._listed.items():
            by_words = {setting_in_words(name, value): value for value in values}
            allowed = draws.shuffle(list(filter(detour.allows_setting, by_words)) or list(by_words))
            least_tried = min(allowed, key=lambda new: sum(self._runs[new, old] for old in (new, *chosen)))
            chosen.append(least_tried)
            self._runs.update((least_tried, other) for other in chosen)
            if least_tried != next(iter(by_words)):
                config[name] = by_words[least_tried]
        return replace(spec, options=spec.options | {"config": config}) if config else spec

    def note_checked(self, config: dict[str, Any]) -> None:
        """Note all the settings of a run that has a verdict."""
        self._checked.update(setting_in_words(name, value) for name, value in config.items())

    def untried(self) -> list[str]:
        listed = (setting_in_words(name, value) for name, values in self._listed.items() for value in values)
        return [setting for setting in listed if setting not in self._checked]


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
