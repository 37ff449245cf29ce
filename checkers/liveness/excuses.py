"""The reasons for which a failed request is no evidence of an outage. README.md has the limits of each.

tests/checkers/liveness/test_excuses.py has a history that needs each one, and a near one that it does not cover.
"""

from __future__ import annotations

from enum import Enum


class Excuse(Enum):
    """Each value is the reason that a result shows under ``coverage.excused``."""

    IMPATIENT = "their clients hardly waited"
    """a correct system may be slower than a short timeout (``Streaks._excuse``)"""
    UNCODED = "a definite failure without an error code may be a conflict"
    """many clients report a failed compare-and-set in this way (``Streaks._excuse``)"""
    SHED = "the system was shedding load"
    """a full queue rejects some requests while it serves others (``Streaks._is_shedding``)"""
    CONTENDED = "a lock may have been taken or have expired"
    """a working lock service must reject rivals and former holders (``Contention.explain``)"""
    SPORADIC = "other keys failed intermittently too"
    """frequent errors hit some key many times in a row (``Streaks.excuse_chance``)"""
    ELECTING = "elections kept failing"
    """votes can split several times (``Health.extended``)"""
    UNREADY = "a node that they needed was not ready"
    """a node may be starting, catching up, or waiting for the initial nodes' data (``Rule._ready``)"""
