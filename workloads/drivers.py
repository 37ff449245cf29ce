"""Calls of a user's own functions (docs/drivers.md). An operation's ``f`` names a driver, and its value is ``n``.

Planning gives the generator the names of the drivers. harness/running/drivers/user_functions.py is the client.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NoReturn

from workloads.generators import NOTHING, Gen, count
from workloads.options import resolve
from workloads.port import Workload

NAME = "drivers"


def generator(options: dict[str, Any], names: Sequence[str] = ()) -> Gen:
    """Return the generator of the main phase: calls of random drivers, numbered from 0."""
    resolve(NAME, (), options)
    return count(lambda ctx, n: (ctx.stream.choice(names), None, n)) if names else NOTHING


def _no_client() -> NoReturn:
    raise NotImplementedError("only a run has the functions to call")


WORKLOAD = Workload(
    name=NAME,
    client=_no_client,
    generator=generator,
    final=None,
    reads=frozenset(),
    checkers=("stats", "availability", "progress"),
    requests=(),
)
