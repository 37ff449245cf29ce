"""Sizes of random samples: small by default, large with ``SPLITBRAIN_LARGE_SAMPLES=1`` as in ``make nightly``."""

from __future__ import annotations

import os


def sized[T](small: T, large: T) -> T:
    return large if os.environ.get("SPLITBRAIN_LARGE_SAMPLES") == "1" else small


def seeds(count: int, first: int = 0) -> list[int]:
    """Return the seeds for a search: first one that has succeeded before, then the others in case it fails now."""
    return [first, *(seed for seed in range(count) if seed != first)]
