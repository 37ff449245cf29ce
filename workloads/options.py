"""Options of workloads, each declared with its default and bounds."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from difflib import get_close_matches
from typing import Any

import msgspec


class OptionError(ValueError):
    """An unknown option, or a value out of bounds. The message is one line: workload, option, what was expected."""


class Option(msgspec.Struct, frozen=True):
    """An integer option of a workload, from ``low`` to ``high``."""

    name: str
    default: int
    low: int
    high: int
    doc: str
    recoveries: int = 0
    """For a duration in ms: raise the default to at least this multiple of the system's failover time, if known."""

    @property
    def described_default(self) -> str:
        return f"{self.default}" + (
            f"; at least {self.recoveries} times recovery_s" if self.recoveries else ""
        )


def outlasting(options: Sequence[Option], recovery_s: float) -> dict[str, int]:
    """Return new defaults (option name -> ms) for durations too short to outlast a failover of ``recovery_s``."""
    found = {o.name: (o, int(1000 * o.recoveries * recovery_s)) for o in options}
    return {name: min(o.high, ms) for name, (o, ms) in found.items() if ms > o.default}


def resolve(workload: str, options: Sequence[Option], given: Mapping[str, Any]) -> dict[str, int]:
    """Return every option's value: the given one, else the default. Raises OptionError."""
    names = [o.name for o in options]
    for name in given:
        if name not in names:
            near = get_close_matches(str(name), names, n=1, cutoff=0.5)
            hint = f"did you mean {near[0]!r}? " if near else ""
            raise OptionError(
                f"workload {workload!r} has no option {name!r}; {hint}available options: {', '.join(names) or 'none'}"
            )
    return {o.name: _value(workload, o, given.get(o.name, o.default)) for o in options}


def _value(workload: str, option: Option, value: object) -> int:
    if type(value) is not int or not option.low <= value <= option.high:
        raise OptionError(
            f"workload {workload!r}: {option.name} is {value!r}, "
            f"expected an integer from {option.low} to {option.high}"
        )
    return value
