"""Checkers: a history in, a verdict out. Usable alone; nothing here imports the rest of the project.

from checkers import check
result = check("history.jsonl", checker="linearizability", model="cas-register")
result.verdict, result.anomalies, result.why
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import ExitStack
from functools import partial
from os import PathLike
from pathlib import Path
from typing import Any

from checkers import options as options_of_checkers
from checkers.formats import Meant, reader, translated
from checkers.formats import read_in_order as read_history
from checkers.history import MalformedHistoryError, Op
from checkers.models import Model
from checkers.rechecks import Checked, settle
from checkers.record import Checker, Record, TraceEvent
from checkers.registry import UnknownCheckerError, create, names, with_declarations
from checkers.result import Anomaly, Result, merge
from checkers.unused import Options
from splitbrain_loader import installations
lazy from checkers.attempts import attempt, remembering
lazy from checkers.columns import History, columnar

__path__ = installations.search_path(__name__, __path__)

__all__ = [
    "Anomaly",
    "Checker",
    "MalformedHistoryError",
    "Model",
    "Op",
    "Record",
    "Result",
    "TraceEvent",
    "UnknownCheckerError",
    "check",
    "create",
    "merge",
    "names",
    "read_history",
]


def check(
    history: str | PathLike[str] | Iterable[Op],
    checker: str | Checker = "linearizability",
    model: str | Model | None = None,
    **options: Any,
) -> Result:
    """Check a history, given as ops or as the path of a file in any format of ``checkers.formats``.

    ``model`` and ``options`` go to the checker as ``record.options``. The options ``names``, ``fields`` and ``keys``
    translate a history that names its functions or fields differently (``checkers.formats.Meant``). Raises
    MalformedHistoryError, UnknownCheckerError, OSError, and ValueError for a model, a function or an option that the
    checker does not know. What was assumed or not used is in ``coverage["notes"]``.
    """
    judge = create(checker) if isinstance(checker, str) else checker
    if isinstance(checker, str):
        own = {name: value for name, value in options.items() if name not in Meant._fields}
        options_of_checkers.check(own, (checker,))
        options_of_checkers.check_read([*own, *(["model"] if model is not None else [])], (checker,))
    if model is not None:
        options["model"] = model
    with ExitStack() as stack:
        if isinstance(history, str | PathLike):
            read = remembering(stack.enter_context(reader(Path(history))))
        else:
            read = remembering(partial(translated, columnar(list(history))))

        def run(ops: History, passed: dict[str, Any]) -> list[Result]:
            return [with_declarations(judge.check(Record(ops, options=passed)), judge, passed)]

        def once(given: Options) -> Checked:
            if given.get("model") != model and judge.name != "linearizability":
                raise ValueError(f"the checker {judge.name} does not support this model")
            return attempt(read(given), (judge,), given, run)

        found = settle(once, options)
    (result,) = found.results
    if notes := [*found.history.notes, *found.notes]:
        result.coverage = {**result.coverage, "notes": notes}
    return result
