"""Removes the environment variables that Dask gives its workers, so that nodes run as they do without it."""

from __future__ import annotations

import os
from collections.abc import Mapping

PREFIX = "DASK_"
NANNY_DEFAULTS = {
    "PYTHONHASHSEED": "6640",
    "MALLOC_TRIM_THRESHOLD_": "65536",
    "OMP_NUM_THREADS": "1",
    "MKL_NUM_THREADS": "1",
    "OPENBLAS_NUM_THREADS": "1",
}
"""What Dask's nanny sets, unless the user has chosen another value."""


def are_from_dask(variables: Mapping[str, str]) -> list[str]:
    """Return the names of those that Dask has set, or that configure it."""
    return [
        name
        for name, value in variables.items()
        if name.startswith(PREFIX) or NANNY_DEFAULTS.get(name) == value
    ]


def remove() -> None:
    """Call this in a subprocess of a worker, before it executes a run."""
    for name in are_from_dask(os.environ):
        del os.environ[name]
