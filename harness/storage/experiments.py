"""The format of ``experiments.json``: replays of a failed simulated run with some types of faults left out."""

from __future__ import annotations

from pathlib import Path
from typing import Literal

import msgspec

from harness.storage.json_file import read_json
from harness.storage.store import write_atomic

EXPERIMENTS_FILE = "experiments.json"
Outcome = Literal["same failure", "other failure", "no failure"]


class Replay(msgspec.Struct, frozen=True):
    """One replay with this ``seed``, in which only the ``kept`` types of faults were injected."""

    kept: list[str]
    seed: int
    outcome: Outcome
    other: str = ""
    """the worst anomaly of an ``other failure``, as ``checker:type``; earlier releases did not record it"""


class Experiments(msgspec.Struct, kw_only=True):
    """The replays of a run that failed with ``sign`` (``checker:type``) under faults of these ``types``."""

    format: Literal[1] = 1
    sign: str
    types: list[str]
    replays: list[Replay] = []
    until_s: int | None = None
    """the simulated second at which each replay ended, if that was before the run's end"""

    @property
    def remaining(self) -> list[str]:
        """The fewest types with which the failure has occurred."""
        failing = [replay.kept for replay in self.replays if replay.outcome == "same failure"]
        return min([self.types, *failing], key=len)

    def without(self, fault_type: str) -> list[Replay]:
        """Return the replays that lacked a type of fault."""
        return [replay for replay in self.replays if fault_type not in replay.kept]


def read_experiments(directory: Path) -> Experiments | None:
    """Return the experiments of a run; None if there are none, or if the file is damaged or of a later format."""
    return read_json(directory / EXPERIMENTS_FILE, Experiments)


def write_experiments(directory: Path, experiments: Experiments) -> None:
    write_atomic(directory / EXPERIMENTS_FILE, msgspec.json.encode(experiments))
