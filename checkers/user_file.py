"""User-defined checkers, loaded from a Python file such as ``./seats.py``.

The file defines either a function ``check(operations)`` that yields (anomaly name, operations involved, explanation)
for each violation, or ``CHECKER``, a class or factory that creates a ``Checker`` (checkers/record.py). Beside a
function, the declarations of a class go into ``__splitbrain__``, and declared options become keyword arguments.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from pathlib import Path
from typing import Any

from checkers.declarations import (
    TEXT,
    Anomalies,
    Detects,
    Option,
    OptionType,
    Requires,
    Severity,
    Topic,
    are_options,
)
from checkers.operations import operations
from checkers.record import Checker, Record
from checkers.result import Anomaly, Result
from checkers.running import KEPT_MAX
from splitbrain_io import assertions
from splitbrain_loader import UserFileError, failure, load, with_modules_beside

DECLARATIONS = {
    "summary": TEXT._replace(what="a string"),
    "guarantee": TEXT._replace(what="a string"),
    "severity": OptionType("a Severity", lambda value: isinstance(value, Severity)),
    "topic": OptionType("a Topic", lambda value: isinstance(value, Topic)),
    "accepts": OptionType("a list of Option objects", are_options),
    "anomalies": OptionType("Anomalies(AnomalyType(...), ...)", lambda value: isinstance(value, Anomalies)),
    "requires": OptionType("Requires(...)", lambda value: isinstance(value, Requires)),
    "detects": OptionType("Detects(...)", lambda value: isinstance(value, Detects)),
}


class FunctionChecker:
    """A checker that wraps a user-defined function ``check(operations)``."""

    anomalies: tuple[str, ...] = ()
    accepts: Sequence[Option] | None = None

    def __init__(self, path: str, function: Callable[..., Iterable[Any] | None], **declarations: Any) -> None:
        self.name = Path(path).stem
        self.summary = load(path).module.__doc__ or ""
        self._path = path
        self._function = function
        vars(self).update(declarations)

    def check(self, record: Record) -> Result:
        paired = operations(record.history)
        done = sum(operation.type == "ok" for operation in paired)
        coverage = {"operations": done}
        options = {option.name: option.value_in(record.options) for option in self.accepts or ()}
        try:
            found = [self._anomaly(finding) for finding in self._function(paired, **options) or ()]
        except UserFileError:
            raise
        except Exception as e:
            raise UserFileError(f"{self._path}: {failure(self._path, e)}") from e
        if found:
            kinds = Counter(anomaly.type for anomaly in found)
            why = "found " + ", ".join(f"{count} {kind}" for kind, count in kinds.items())
            return Result("invalid", self.name, found[:KEPT_MAX], why, {**coverage, "anomalies": len(found)})
        return Result(
            "valid" if done else "unknown",
            self.name,
            why="" if done else "no operation succeeded",
            coverage=coverage,
        )

    def _anomaly(self, finding: Any) -> Anomaly:
        try:
            kind, shown, text = finding
            return Anomaly(
                str(kind), sorted({i for one in shown for i in one.indexes()}), explanation=str(text)
            )
        except (TypeError, ValueError, AttributeError) as e:
            raise UserFileError(
                f"{self._path}: check yielded {finding!r}; expected an anomaly name, a list of operations and "
                "an explanation"
            ) from e


def checker(name: str) -> Callable[[], Checker]:
    """Load the Python file ``name`` and return a factory for its checker. Raises UserFileError if it has none."""
    namespace = load(name).settings
    assertions.require_in(with_modules_beside(name))
    if "CHECKER" in namespace:
        made: Callable[[], Checker] = namespace["CHECKER"]
        return made
    if not callable(namespace.get("check")):
        raise UserFileError(f"{name}: expected the file to define `check(operations)` or `CHECKER`")
    declarations = {key: namespace[key] for key in DECLARATIONS if key in namespace}
    for key, value in declarations.items():
        if not DECLARATIONS[key].fits(value):
            raise UserFileError(f"{name}: {key}: expected {DECLARATIONS[key].what}, got {value!r:.60}")
    return partial(FunctionChecker, name, namespace["check"], **declarations)
