"""The arguments and the result of a check, as values."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from checkers.formats import AUTO
from checkers.result import Result

if TYPE_CHECKING:
    from checkers.columns import History


class Request(NamedTuple):
    """The arguments of ``splitbrain check``."""

    history: Path
    model: str | None = None
    workload: str | None = None
    form: str = AUTO
    trace: Path | None = None
    engine: str | None = None
    budget_s: float | None = None
    budget_mb: float | None = None
    option: list[str] | None = None
    report: Path | None = None
    json: bool = False
    verbose: bool = False
    assumptions: bool = False
    store: Path | None = None
    """where ``latest`` is looked up"""


class Found(NamedTuple):
    """A check's result, with the file checked (``path``) and the number of client ``operations`` invoked."""

    path: Path
    checkers: tuple[str, ...]
    results: list[Result]
    operations: int
    load_s: float
    check_s: float
    notes: tuple[str, ...] = ()
    """what was assumed or left out when the file was read"""
    history: History | None = None
    trace: Path | None = None
