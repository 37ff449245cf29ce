"""The driver of the linearizability check: it splits a history by key and tries the model's algorithms in turn."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from importlib import import_module
from typing import Any, NamedTuple

import numpy as np

from checkers.columns import Int8, Int64, columnar
from checkers.history import Op
from checkers.linearizability.budget import Budget
from checkers.linearizability.engines import DECLINED, INVALID, UNKNOWN, Engine, engine_named
from checkers.linearizability.objects import CRASHED, Objects, grouped
from checkers.models import Model, Role
from checkers.operations import pair
from checkers.result import Result

NAME = "linearizability"
WRONGLY_REJECTED = "wrongly rejected compare-and-set"
EXPLAINED_KEYS_MAX = 20
"""how many invalid keys get an explanation; the others are only named"""


class Decided(NamedTuple):
    """Each key's verdict, merged from several engines: ``Decisions``, and ``engines[by[k]]``, which decided key k."""

    status: Int8
    position: Int64
    why: dict[int, str]
    by: Int8
    engines: list[Engine]

    def counts(self) -> dict[str, int]:
        """Return how many keys each checking algorithm found valid or invalid, by algorithm name."""
        done = self.by[self.status < UNKNOWN]
        sizes = np.bincount(done, minlength=len(self.engines)).tolist()
        return {engine.name: size for engine, size in zip(self.engines, sizes, strict=True) if size}


def judge(history: Sequence[Op], model: Model, engines: Iterable[str], budget: Budget) -> Result:
    """Check a history for linearizability, trying the algorithms named in ``engines`` in order.

    Raises MalformedHistoryError if ops do not pair up, and ModelError for an operation that the model does not
    support.
    """
    ops = columnar(history)
    pairs = pair(ops)
    objects, tally = grouped(ops, model, pairs)
    coverage: dict[str, Any] = {
        "model": model.name,
        "keys": tally.keys,
        "operations": tally.ok,
        "crashed": tally.crashed,
        "failed": tally.failed,
    }
    if not tally.ok:
        total = len(pairs.begin)
        # A history in which every operation failed is trivially linearizable, as in Knossos. Such a test run still
        # does not pass, because the "stats" checker reports it as unknown.
        if total and tally.failed == total:
            why = "trivially linearizable: every operation failed"
            return Result("valid", NAME, why=why, coverage=coverage)
        why = "no operation succeeded" if total else "the history has no operations"
        return Result("unknown", NAME, why=f"nothing was checked: {why}", coverage=coverage)
    algorithms = list(map(engine_named, engines))
    rejecting = objects.with_role(Role.MISMATCH)
    accepted = grouped(ops, replace(model, refusals=None), pairs)[0] if rejecting else objects
    result = _result(accepted, model, decide(accepted, model, algorithms, budget), coverage, budget)
    if rejecting and result.verdict == "valid":
        # Rejected compare-and-sets come last, because another violation would often make them wrong too.
        earlier, general = coverage["engines"], engine_named("table")
        fast = (
            [] if algorithms == [general] else [import_module("checkers.linearizability.rejections").ENGINE]
        )
        keys = objects.some(np.array(rejecting))
        result = _result(keys, model, decide(keys, model, [*fast, general], budget), coverage, budget)
        coverage["engines"] = earlier | coverage["engines"]
    if result.verdict == "valid" and not shows_anything(objects, model):
        result.verdict = "unknown"
        result.why = (
            "nothing was checked: no read succeeded. The operations that did succeed cannot reveal a "
            "violation on their own"
        )
    return result


def decide(objects: Objects, model: Model, engines: Iterable[Engine], budget: Budget) -> Decided:
    """Run the checking algorithms in order, passing each one the keys that the earlier ones could not handle."""
    left = iter(engines)
    first = next(left)
    decided = Decided(*first.decide(objects, model, budget), np.zeros(objects.keys, np.uint8), [first])
    while len(keys := np.flatnonzero(decided.status == DECLINED)) and (engine := next(left, None)):
        found = engine.decide(objects.some(keys), model, budget)
        decided.status[keys] = found.status
        decided.position[keys] = found.position
        decided.by[keys] = len(decided.engines)
        decided.why.update({int(keys[key]): reason for key, reason in found.why.items()})
        decided.engines.append(engine)
    for number in range(len(decided.engines)):
        _retry_late_keys(objects, model, decided, number, budget)
    return decided


def _retry_late_keys(objects: Objects, model: Model, decided: Decided, engine: int, budget: Budget) -> None:
    """Give the time that other keys did not need to those for which this engine ran out of its share.

    Among thousands of keys, a share is shorter than a pause of the process. After a violation, the time is left for
    explaining it.
    """
    tried = objects.keys
    while decided.why and INVALID not in decided.status:
        unknown = np.flatnonzero((decided.status == UNKNOWN) & (decided.by == engine))
        keys = unknown[[decided.why.get(key) == budget.out_of_time for key in unknown.tolist()]]
        if not 0 < len(keys) <= tried // 2:
            return
        tried = len(keys)
        found = decided.engines[engine].decide(objects.some(keys), model, budget)
        furthest = np.maximum(found.position, decided.position[keys])
        decided.position[keys] = np.where(found.status == UNKNOWN, furthest, found.position)
        decided.status[keys] = found.status
        decided.why.update({int(keys[key]): reason for key, reason in found.why.items()})


def shows_anything(objects: Objects, model: Model) -> bool:
    """Return whether any operation observed the state. Blind writes alone are trivially linearizable."""
    only_put = np.array([name in model.puts for name in objects.fs])
    answered = objects.end != CRASHED
    if not only_put[objects.f[answered]].all():
        return True
    if model.roles is not None:
        return False
    # A write's result can also reveal state, for example whether an added element was new.
    invoked, completed = objects.arguments.invoked[answered], objects.arguments.completed[answered]
    return any(
        objects.arguments.value(code) is not None
        for code in np.unique(completed[completed != invoked]).tolist()
    )


def _result(
    objects: Objects, model: Model, decided: Decided, coverage: dict[str, Any], budget: Budget
) -> Result:
    status = decided.status
    statuses = np.bincount(status, minlength=DECLINED + 1).tolist()
    open_keys = statuses[UNKNOWN] + statuses[DECLINED]
    coverage["keys_decided"] = coverage["keys"] - open_keys
    coverage["engines"] = decided.counts()
    if statuses[INVALID]:
        explaining = import_module("checkers.linearizability.explain")  # only violations need it
        anomalies = []
        invalid = np.flatnonzero(status == INVALID)
        first = invalid[np.argsort(decided.position[invalid], kind="stable")].tolist()
        for count, key in enumerate(first):
            position, engine = int(decided.position[key]), decided.engines[decided.by[key]]
            if count < EXPLAINED_KEYS_MAX:
                only = objects.only(key)
                anomaly = engine.tell and engine.tell(only, model)
                anomalies.append(anomaly or explaining.explain(only, model, engine, position, budget))
            else:
                anomalies.append(explaining.unexplained(objects.only(key), model, position))
        anomalies.sort(key=lambda anomaly: anomaly.op_indexes[-1])
        return Result("invalid", NAME, anomalies, coverage=coverage)
    if open_keys:
        value = import_module("checkers.linearizability.descriptions").value
        unknown = np.flatnonzero((status == UNKNOWN) | (status == DECLINED))
        key = int(unknown[np.argmin(decided.position[unknown])])
        more = f" (and {open_keys - 1} more)" if open_keys > 1 else ""
        why = decided.why.get(key, "no engine could reach a verdict")
        if status[key] == DECLINED:
            why = f"engine {decided.engines[decided.by[key]].name} does not apply: {why}"
        return Result(
            "unknown",
            NAME,
            why=f"key {value(objects.key(key))}{more}: {why}",
            coverage=coverage,
            proved_prefix=max(int(decided.position[key]), 0),
        )
    return Result("valid", NAME, coverage=coverage)
