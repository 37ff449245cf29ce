"""The format of ``shrunk.json``, which summarizes the minimization of a failing run."""

from __future__ import annotations

from pathlib import Path

import msgspec

from harness.storage.json_file import read_json

FOLDER = "shrunk"
"""the folder of the smallest run, inside that of the original run"""
SHRUNK_FILE = "shrunk.json"
OTHER = "other"
"""with a number, the directory of a run in which shrinking met another failure"""


class OtherFailure(msgspec.Struct, frozen=True):
    """Another failure that shrinking met, and the directory of its run within that of the original run."""

    description: str
    directory: str


class Shrunk(msgspec.Struct, kw_only=True):
    """The outcome of shrinking a run.

    ``sign`` is the anomaly that was preserved, as ``checker:type``. ``tried`` is the number of candidates executed.
    ``complete`` is False if the search ran out of time or tries, so the result may not be minimal.
    """

    format: int = 1
    sign: str
    tried: int
    repeats: int = 1
    """how many runs it may take to see the anomaly: more than one on real clusters"""
    reruns: int = 0
    recurred: int = 0
    """on a real cluster, how often the result was repeated, and how many of these runs showed the anomaly"""
    starved: bool = False
    """whether clusters that ran side by side overloaded the machine, which can cause an anomaly of this kind"""
    complete: bool = True
    run_s: float = 0.0
    """on a real cluster, how long one run of the result takes"""
    without: list[str] = []
    """for each fault that is left, the verdict of the run without it; empty if these runs were not made"""
    others: list[OtherFailure] = []


def directory_name(position: int) -> str:
    """Return where a run keeps the smallest form of its failure at this position. The worst is at 0."""
    return f"{FOLDER}-{position + 1}" if position else FOLDER


def read_shrunk(folder: Path) -> Shrunk | None:
    """Read ``shrunk.json`` from ``folder``. Return None if the folder does not hold a minimized run."""
    return read_json(folder / SHRUNK_FILE, Shrunk)
