"""Points a misplaced key of a campaign file, or another tool's word for it, to the right key."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from harness.errors import UsageError

OTHER_NAMES = {
    "time_limit": ("duration", "duration_s", "time", "length", "seconds", "runtime"),
    "nemesis": ("fault", "nemeses", "failures", "chaos"),
    "nodes": ("node_count", "replicas", "cluster_size", "size", "servers"),
    "concurrency": ("clients", "threads", "workers"),
    "op_timeout": ("timeout", "client_timeout"),
    "system": ("protocol", "protocols", "systems", "db"),
    "workload": ("workloads",),
    "env": ("environment",),
    "interval": ("nemesis_interval", "fault_interval"),
    "liars": ("byzantine", "byzantine_nodes"),
    "seeds": ("seed", "repeat", "repeats", "iterations", "test_count"),
    "criteria": ("pass_criteria", "thresholds"),
    "signs": ("anomalies",),
}
_MEANT = {other: key for key, others in OTHER_NAMES.items() for other in others}


def check_keys(
    given: Mapping[Any, Any], allowed: Collection[str], places: Mapping[str, Collection[str]], at: str
) -> None:
    """Raise UsageError for a wrong key whose meaning is clear. ``places`` has the keys of each part of the file."""
    for key, value in given.items():
        if key == "faults" and _are_names(value):
            meant, problem = "nemesis", "`faults` takes a schedule, not the names of faults"
        elif key in allowed:
            continue
        else:
            spelled = str(key).replace("-", "_")
            meant, problem = _MEANT.get(spelled, spelled), f"unknown key {key!r}"
        if meant in allowed:
            raise UsageError(f"{at}: {problem}; did you mean {meant!r}?")
        for place, keys in places.items():
            if meant in keys:
                raise UsageError(f"{at}: {problem}; put `{meant}` {place}")


def _are_names(value: Any) -> bool:
    return any(isinstance(item, str) for item in (value if isinstance(value, list) else [value]))
