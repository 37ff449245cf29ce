"""Removes meaningless zero timestamps from the results for histories that have no timing information."""

from __future__ import annotations

import re
from typing import Any

from msgspec.structs import replace

from checkers.columns import History
from checkers.result import Anomaly, Result


def is_timed(history: History) -> bool:
    return len(history) > 0 and int(history.time.min()) < int(history.time.max())


def told(result: Result) -> Result:
    """Return ``result`` with timestamps removed from its anomalies, which then refer to operations by index only."""
    return replace(result, anomalies=[_untimed(anomaly) for anomaly in result.anomalies])


_SPAN = re.compile(
    r"\b0\.000000 s(?: to 0\.000000 s)?(, outcome unknown|, failed)?(?: at 0\.000000 s)? \((ops [^)]*)\)"
)
"""how explanations name a transaction: ``0.000000 s to 0.000000 s (ops 6, 7)``"""
_MOMENT = re.compile(r" (?:at 0\.000000 s\b|\((?:by )?0\.000000 s\))")


def _strip_times(text: str) -> str:
    """Remove zero timestamps from ``text``, keeping operation indexes such as ``ops 6, 7``."""
    return _MOMENT.sub("", _SPAN.sub(r"\2\1", text))


def _untimed(anomaly: Anomaly) -> Anomaly:
    """Remove times from an anomaly's explanation and from its cycle."""
    data, cycle = anomaly.data, anomaly.data.get("cycle")
    if isinstance(cycle, list):
        data = data | {"cycle": [part | {"when": _strip_times(_with_indexes(part))} for part in cycle]}
    return replace(anomaly, explanation=_strip_times(anomaly.explanation), data=data)


def _with_indexes(part: dict[str, Any]) -> str:
    return f"{part['when']} (ops {', '.join(str(index) for index in part['ops'])})"
