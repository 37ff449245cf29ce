"""Sizes of random samples: small by default, large with ``SPLITBRAIN_LARGE_SAMPLES=1`` as in ``make nightly``."""

from __future__ import annotations

import os
from typing import TypeVar

T = TypeVar("T")


def sized(small: T, large: T) -> T:
    return large if os.environ.get("SPLITBRAIN_LARGE_SAMPLES") == "1" else small
