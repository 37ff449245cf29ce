"""Assembly of a transaction checker's result: example anomalies, their counts and the violated consistency models."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any, TypeVar

import numpy as np
import numpy.typing as npt

from checkers.result import Anomaly, Result, Tolerated, Verdict, partly_checked
from checkers.scope import tolerating
from checkers.txn.cycles import KEPT_MAX, Found
from checkers.txn.descriptions import AnomalyBuilder
from checkers.txn.graph import Graph
from checkers.txn.isolation import (
    ANOMALIES,
    APPROXIMATED,
    FORBIDDEN,
    IF_WEAKER,
    established,
    guarantee_of,
    ruled_out,
    weakest_forbidding,
)
from checkers.txn.micro import Micro

T = TypeVar("T")


class AnomalyCollector:
    """A collector of the anomalies that are not dependency cycles.

    ``counts`` and ``kept`` (the examples to report) cover only the ``forbidden`` anomaly types. ``present`` counts
    every type found, so that the result can also say which other consistency models the history violates.
    """

    def __init__(self, builder: AnomalyBuilder, forbidden: frozenset[str]) -> None:
        self.builder = builder
        self.forbidden = forbidden
        self.kept: list[Anomaly] = []
        self.counts: Counter[str] = Counter()
        self.present: Counter[str] = Counter()

    def add(self, kind: str, found: Sequence[T]) -> Sequence[T]:
        """Record one anomaly of type ``kind`` per item of ``found``, and return the items to report as examples.

        The result is the first ``KEPT_MAX`` items if ``kind`` is in ``self.forbidden``, and empty otherwise.
        """
        if len(found):
            self.present[kind] += len(found)
        if kind not in self.forbidden or not len(found):
            return ()
        self.counts[kind] += len(found)
        return found[:KEPT_MAX]

    def add_indexes(self, kind: str, found: npt.NDArray[np.integer[Any]]) -> Sequence[int]:
        """Record one anomaly of type ``kind`` per entry of ``found``, and return the entries to report as examples.

        The entries are ids of the caller's choice, such as the indexes of the offending reads. The result is the
        first ``KEPT_MAX`` entries if ``kind`` is in ``self.forbidden``, and empty otherwise.
        """
        first: list[int] = found[:KEPT_MAX].tolist()
        self.add(kind, range(len(found)))
        return first if kind in self.forbidden else ()

    def report(self, kind: str, txns: Sequence[int], sentence: str, key: Any) -> None:
        self.kept.append(self.builder.other(kind, txns, sentence, key))


def conclude(
    checker: str,
    model: str,
    micro: Micro,
    graph: Graph,
    collector: AnomalyCollector,
    cycles: Found,
    unknown: str,
    more: dict[str, Any],
    skipped: str = "",
) -> Result:
    """Combine the cycles and the other anomalies into the checker's result.

    Without anomalies, the verdict is unknown if ``unknown`` gives a reason or the cycle search was cut short, and
    valid otherwise. ``more`` holds extra statistics for ``Result.coverage``, and ``skipped`` names a rule that was
    not applied in full.
    """
    counts = collector.counts + cycles.counts
    names = [name for name in ANOMALIES if counts[name]]
    coverage: dict[str, Any] = {
        "operations": len(micro),
        "ok": int(micro.known.sum()),
        **more,
        "edges": graph.counts(),
        "cyclic_components": cycles.cyclic,
        "model": model,
        "anomalies": {name: counts[name] for name in names},
    }
    if names:
        coverage["not"], coverage["also_not"] = ruled_out([*collector.present, *names])
        anomalies = [*collector.kept, *(collector.builder.cycle(c) for c in cycles.cycles)]
        anomalies.sort(key=lambda a: names.index(a.type))
        anomalies = [a.continued(IF_WEAKER) if a.type == "OTV" else a for a in anomalies]
        why = f"not {model}: {', '.join(names)}"
        return Result("invalid", checker, anomalies, why, coverage, guarantee=guarantee_of(model))
    if not unknown and not cycles.complete:
        unknown = (
            "the dependency graph has cycles, but the search for a cycle that violates the model did not "
            "finish"
        )
    verdict: Verdict = "unknown" if unknown else "valid"
    if model in APPROXIMATED:
        coverage["model_checked"] = APPROXIMATED[model]
    result = Result(verdict, checker, why=unknown, coverage=coverage, guarantee=established(model))
    result = partly_checked(result, skipped, holds=f"No violation of the level {model} was found.")
    # Only these checkers have the option ``model``.
    is_chosen = checker in ("list-append", "rw-register")
    return tolerating(result, *_allowed(model, collector.present, cycles)) if is_chosen else result


def _allowed(model: str, present: Counter[str], cycles: Found) -> Iterator[Tolerated]:
    """Describe the anomalies that were found and that ``model`` allows, each with a model that forbids it."""
    found = [(kind.name, present[kind.name], kind.meaning) for kind in ANOMALIES.types if present[kind.name]]
    if cycles.cyclic and cycles.complete and "G2-item" not in FORBIDDEN[model]:
        what = "transactions formed a dependency cycle that the level allows, such as write skew"
        found.append(("G2-item", cycles.cyclic, what))
    for name, count, what in found:
        stricter = weakest_forbidding(model, name)
        yield Tolerated(name, count, what, {"model": stricter}, f"consistency={stricter}")
