"""Describes a run that is yet to be executed: its place in a plan, what is expected of it, and its limits."""

from __future__ import annotations

from typing import Annotated, Literal

import msgspec

from harness.planning.spec import RunSpec

Expect = Literal["valid", "invalid"]
Keep = Literal["failing", "all"]
Positive = Annotated[int, msgspec.Meta(gt=0)]

CLUSTERS_MAX = 64
"""At most this many real clusters run at once."""


class Limits(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Resource limits for one simulated run: wall-clock seconds, and growth of the process's memory in MB."""

    real_s: Positive = 1800
    memory_mb: Positive = 4096


class Planned(msgspec.Struct, frozen=True):
    """One run of a campaign's plan."""

    number: int
    """This is the run's index in the plan. Baselines and reruns of known failures have negative numbers."""
    cell: int
    """Runs of the same combination of matrix values have the same cell."""
    group: str
    expect: Expect
    spec: RunSpec
    signs: list[str] = []
    """An expected failure counts as caught only if the cell's runs show these signatures (``checker:anomaly``)."""
    setting: str = ""
    """The run's cell differs from the other cells of the matrix in these settings."""
    rows: dict[str, str] = {}
    """The run belongs to these rows of the campaign's ``table``. Each row's label maps to its fault."""
    recipe: str = ""
    """If a hunt generated the run, this names the kind of run."""


def has_faults(spec: RunSpec) -> bool:
    return bool(spec.disturbances() or spec.upgrade_from)


def without_faults(spec: RunSpec) -> RunSpec:
    return msgspec.structs.replace(spec, nemesis=[], faults=[], heal="all", upgrade_from=None)
