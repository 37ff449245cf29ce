"""Is there one order of all operations that respects real time and the model? ("linearizability")

After Herlihy and Wing, 1990. Linearizability is local, so each key is checked alone. The model's checking algorithms
(engines.py) are tried in turn until one can handle the key. A violation is reported with a minimal counterexample.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from difflib import get_close_matches
from time import perf_counter
from typing import Any

from checkers import options as shared
from checkers import undurable_reads
from checkers.declarations import (
    BOOLEAN,
    TEXT,
    Anomalies,
    AnomalyType,
    Detects,
    Evidence,
    Option,
    OptionType,
    Requires,
    option_value,
)
from checkers.history import Op
from checkers.linearizability.absent_keys import with_absent_keys
from checkers.linearizability.budget import Budget, effort
from checkers.linearizability.engine_choice import NAME, WRONGLY_REJECTED, judge
from checkers.linearizability.engines import engine_named
from checkers.memory import peak_mb
from checkers.models import CAS_REGISTER, MODELS, Model, ModelError, beginning, user_file
from checkers.models.model import with_strict_cas
from checkers.models.prefilled import prefilled
from checkers.models.returning import MEANINGS, returning
from checkers.record import Record
from checkers.result import Cost, Result
from checkers.txn.isolation import ANOMALIES

NO_ORDER = "the results do not match any order of operations that respects real time"
KINDS = {
    "no possible order": NO_ORDER,
    "stale read": "a read returned an older value than an earlier response had confirmed",
    "incomplete read": "a read lacked data that the other results require it to show",
    "lost write": "an acknowledged write was missing from a read that began after it",
    "failed write took effect": "a read returned a value whose write had failed (dirty read)",
    "value never written": "a read returned a value that was never written",
    "value read before it was written": "a read returned a value before its write was invoked",
    "two compare-and-sets of one value": "two compare-and-sets succeeded on what the results imply is one version",
    "compare-and-set that cannot have succeeded": "a compare-and-set succeeded although the other operations "
    "rule out its expected value",
    WRONGLY_REJECTED: "a compare-and-set was told that the key had another value, although it had the expected one",
    "resurrected value (a write took effect twice)": "a value reappeared after a newer one, as if its write "
    "took effect twice or the newer write was undone",
    "resurrected initial value": "the initial value reappeared after a newer one, as if a write was undone",
    **{declared.name: declared.meaning for declared in ANOMALIES.types},  # of append-only lists
}
TITLES = {
    "stale read": "stale read",
    WRONGLY_REJECTED: WRONGLY_REJECTED,
    "lost write": "stale read",  # that nobody read a write does not show that the nodes lack it
    "failed write took effect": "dirty read",
    **{declared.name: declared.title for declared in ANOMALIES.types},
}
RETURNS = OptionType(
    f"a map from function names to one of {', '.join(MEANINGS)}",
    lambda value: isinstance(value, Mapping) and all(meaning in MEANINGS for meaning in value.values()),
)


def model_named(name: str) -> Model:
    """Return a built-in model, or load ``mymodel.py:MODEL``. Raises ModelError if there is no such model."""
    if user_file.is_in_file(name):
        return user_file.from_file(name)
    found = MODELS.get(name)
    if found is None:
        near = get_close_matches(name, sorted(MODELS), 1)
        hint = f"; did you mean {near[0]!r}?" if near else ""
        raise ModelError(f"unknown model {name!r} (available: {', '.join(sorted(MODELS))}){hint}")
    return found


def model_of(options: Mapping[str, Any], given: Model | None = None) -> Model:
    """Return the model ``given``, or else the one in ``options["model"]``. If ``options["initial"]`` is set, it
    becomes the model's initial value. ``options["returns"]`` says what its updates return, and
    ``options["prefilled"]`` that its initial value is unknown.
    """
    model = given or options.get("model", CAS_REGISTER)
    if not isinstance(model, Model):
        model = model_named(str(model))
    if options.get("prefilled") and "initial" in options:
        raise ModelError("the options `initial` and `prefilled` are mutually exclusive; set only one of them")
    start = model.initial
    model = beginning(model, options["initial"]) if options.get("initial", start) != start else model
    model = with_strict_cas(model) if options.get("strict_cas") else model
    model = returning(model, options.get("returns", {}))
    return prefilled(model) if options.get("prefilled") else model


class Linearizability:
    """The linearizability checker. Arguments left as None fall back to the record's options, then to defaults.

    ``model`` is a model or its name. ``budget_s`` (wall-clock time) and ``budget_mb`` (estimated memory) limit the
    search over all keys; if they run out, the verdict is unknown. ``engine`` forces one checking algorithm.
    """

    name = NAME
    requires = Requires("linearizable")
    detects = Detects(stale_reads=1, conflicts=4)
    summary = "Is there one order of all operations that respects real time and the model?"
    guarantee = (
        "Linearizability: every operation appears to take effect atomically between "
        "its invocation and its response."
    )
    explains_omissions = True
    accepts = (
        shared.MODEL.using(
            "the sequential specification: a built-in model, or `FILE.py:NAME`", CAS_REGISTER.name
        ),
        shared.INITIAL,
        Option(
            "prefilled",
            BOOLEAN,
            "whether registers start with unknown values; this excludes `initial`, `returns`, and the "
            "operations `append` and `contains`",
            False,
        ),
        shared.STRICT_CAS,
        Option("returns", RETURNS, 'what each update returns, as in `{"put": "previous"}`'),
        Option("engine", TEXT, "the checking algorithm; by default, the first that can handle the key"),
        undurable_reads.OPTION,
        *shared.SEARCH_LIMITS,
    )
    anomalies = Anomalies(
        AnomalyType(
            "nonlinearizable",
            NO_ORDER,
            kinds=KINDS,
            title="linearizability violation",
            kind_titles=TITLES,
            evidence=Evidence.NO_ORDER,
        )
    )
    final_violations = True

    def __init__(
        self,
        model: str | Model | None = None,
        *,
        budget_s: float | None = None,
        budget_mb: float | None = None,
        engine: str | None = None,
    ) -> None:
        """Raises ModelError for an unknown model or engine."""
        self.model = model_named(model) if isinstance(model, str) else model
        self.budget_s = budget_s
        self.budget_mb = budget_mb
        self.engine = engine
        if engine is not None:
            engine_named(engine)

    def check(self, record: Record) -> Result:
        """Raises MalformedHistoryError for unpaired ops, ModelError for an unknown model, engine or operation."""
        started = perf_counter()
        is_strict = option_value(self, record.options, "unacknowledged_converge")
        result = undurable_reads.check_durable(record, self._check, is_strict=is_strict)
        result.cost = Cost(elapsed_s=round(perf_counter() - started, 6), peak_mb=peak_mb())
        return result

    def _check(self, record: Record) -> Result:
        options = record.options
        model = model_of(options, self.model)
        megabytes = _first(self.budget_mb, options.get("budget_mb"), shared.BUDGET_MB.default)
        counted = options.get("effort")
        if counted is None:
            budget = Budget(
                _first(self.budget_s, options.get("budget_s"), shared.BUDGET_S.default), megabytes
            )
        else:
            budget = effort(counted, megabytes)
        forced = self.engine or options.get("engine")
        engines = (str(forced),) if forced is not None else model.engines
        if model.name == "kv" and model.roles is not None and model.initial is None:
            return with_absent_keys(record.history, lambda history: judge(history, model, engines, budget))
        return judge(record.history, model, engines, budget)


def _first(*values: float | None) -> float:
    return next(value for value in values if value is not None)


def check(history: Sequence[Op], model: str | Model = CAS_REGISTER, **options: Any) -> Result:
    """Check a sequence of ops for linearizability, as in ``check(ops, "register", budget_s=10)``."""
    return Linearizability(model, **options).check(Record(history))
