"""Validates the arguments of a check, and makes it."""

from __future__ import annotations

import os
from pathlib import Path

from checkers.formats._plain import check_lines
from checkers.history import MalformedHistoryError
from harness.checking.aliases import checker_of_model, named
from harness.checking.histories import FORMATS
from harness.checking.request import Found, Request
from harness.errors import UsageError, as_usage_error, nearest, refused_file
from splitbrain_io.errors import check_output
lazy from harness.checking.checker_choice import judge


def checked(request: Request) -> Found:
    """Validate the arguments, and check the history. Raises UsageError."""
    form, model, workload = request.form, request.model, request.workload
    if form not in FORMATS:
        raise UsageError(f"check: --format: unknown format {form!r}{nearest(form, FORMATS)}")
    if model is not None and workload is not None:
        raise UsageError("check: --model and --workload are mutually exclusive")
    for flag, value in (("--budget-s", request.budget_s), ("--budget-mb", request.budget_mb)):
        if value is not None and not value > 0:
            raise UsageError(f"check: {flag}: expected a number greater than 0, got {value:g}")
    model, workload = named(model, workload)
    if model is not None:
        checker_of_model(model, "")
    if request.trace is not None:
        _check_trace(request.trace)
    if request.report is not None:
        check_report_path(request.report)
    return judge(request._replace(model=model, workload=workload))


def _check_trace(path: Path) -> None:
    expected = "a trace in JSON Lines format"
    if not os.path.isfile(path):  # noqa: PTH113 (it never raises)
        raise UsageError(f"check: --trace: {path}: no such file; expected {expected}")
    try:
        with as_usage_error(MalformedHistoryError, "check: --trace: "):
            check_lines(path, may_be_list=False)
    except OSError as e:
        raise refused_file(path, e, expected) from e


def check_report_path(path: Path) -> None:
    """Raise UsageError if the HTML report cannot be written to ``path``."""
    check_output(path, "check: --report")
