"""Times as recorders write them: numbers in any unit, numbers in quotes, ISO 8601 dates, and durations."""

from __future__ import annotations

import math
import re
from collections.abc import Sequence
from datetime import datetime
from decimal import Decimal
from typing import Any, NamedTuple

from checkers.formats._vocabulary import UNITS

SECOND = UNITS["s"]
SPAN_MAX = 1 << 62
DAY_MS = 86_400_000
SERIAL_DAYS = range(35_000, 73_000)
"""the years 1995 to 2099 in a spreadsheet, which counts days since 1900"""
SHOWN_DECIMALS, STORED_DECIMALS = 5, 10
"""how many decimals of such a day a spreadsheet shows by default, and how many it keeps"""

_NUMBER = re.compile(r"(-?\d{1,25}(?:[.,]\d{1,25})?(?:[eE][+-]?\d{1,2})?) ?(ns|us|µs|ms|s)?")
_DATE = re.compile(
    r"(?:(\d{4})[-/](\d\d)[-/](\d\d)[T ])?(\d\d?):(\d\d):(\d\d)(?:[.,](\d{1,18}))? ?(Z|[+-]\d\d:?(?:\d\d)?)?"
    r"(?: [A-Z]{3,5})?(?: m=\S+)?"
)
_SEPARATED = re.compile(r"-?\d{1,3}(?:[,.'\u2019_\s]\d{3})+(?:[.,]\d+)?")


class Time(NamedTuple):
    """A number, and its unit in nanoseconds if that is known."""

    number: Decimal | int
    unit: int | None


def parsed(value: Any, unit: int | None = None) -> Time | None:
    """Parse a time. ``unit`` applies to a bare number. Return None if ``value`` is not a time."""
    if type(value) is int:
        return Time(value, unit)
    if type(value) is float:
        return Time(Decimal(repr(value)), unit) if math.isfinite(value) else None
    if not isinstance(value, str):
        return None
    if found := _NUMBER.fullmatch(value.strip()):
        return Time(Decimal(found[1].replace(",", ".")), UNITS.get(found[2], unit))
    if found := _DATE.fullmatch(value.strip()):
        year, month, day, hour, minute, second, fraction, zone = found.groups()
        text = f"{year or 1970}-{month or '01'}-{day or '01'}T{hour:0>2}:{minute}:{second}{zone or 'Z'}"
        try:
            return Time(int(datetime.fromisoformat(text).timestamp()) + Decimal(f"0.{fraction or 0}"), SECOND)
        except ValueError:
            return None
    return None


def unreadable(name: str, value: Any) -> str:
    """Say that the field ``name`` holds no time. With thousands separators, ``1,002`` would be ambiguous."""
    what = f"expected `{name}` to be a number or an ISO 8601 date, got {value!r:.40}"
    is_separated = isinstance(value, str) and _SEPARATED.fullmatch(value.strip())
    return f"{what}; export the times without thousands separators" if is_separated else what


def serial_decimals(times: Sequence[Time]) -> int:
    """If all times could be a spreadsheet's dates, return the most decimals that one has. Else return 0."""
    if not all(time.unit is None and int(time.number) in SERIAL_DAYS for time in times):
        return 0
    return max((-int(Decimal(time.number).normalize().as_tuple().exponent) for time in times), default=0)


def from_serials(times: Sequence[Time], decimals: int) -> list[Time] | None:
    """Read ``times`` as a spreadsheet's dates, or return None if they look more like the seconds of a clock."""
    millis = [Decimal(time.number) * DAY_MS for time in times]
    if decimals >= STORED_DECIMALS and all(abs(one - round(one)) < 0.01 for one in millis):
        return [Time(round(one), UNITS["ms"]) for one in millis]
    return (
        [Time(one, UNITS["ms"]) for one in millis] if decimals in (SHOWN_DECIMALS, STORED_DECIMALS) else None
    )


def nanoseconds(times: Sequence[Time]) -> list[int]:
    """Convert the times of one file to nanoseconds, counted from the earliest if they are far from 0.

    Bare numbers are seconds if some have a fraction, and otherwise nanoseconds. Only their order matters to most
    checkers. Raises ValueError if they are too far apart for 64 bits.
    """
    bare = [time.number for time in times if time.unit is None]
    unit = SECOND if any(number != int(number) for number in bare) else 1
    while unit > 1 and (max(bare) - min(bare)) * unit >= SPAN_MAX:
        unit //= 1000
    found = [int(time.number * (time.unit or unit)) for time in times]
    start = min(found, default=0)
    if max(found, default=0) - start >= SPAN_MAX:
        raise ValueError(
            "the times are too far apart to fit in 64 bits; all times must come from a single clock"
        )
    return found if 0 <= start < 10**15 else [time - start for time in found]
