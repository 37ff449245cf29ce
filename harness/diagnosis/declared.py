"""Looks up checkers' declarations from their results, which store them, so that no third-party code is loaded."""

from __future__ import annotations

from collections.abc import Iterable
from functools import cache

from msgspec.structs import replace

from checkers import registry
from checkers.declarations import AnomalyType, Severity
from checkers.result import Anomaly, Result

_BORROWED = (Severity.MINOR, Severity.INTERNAL)


def anomaly_type(result: Result, name: str) -> AnomalyType:
    """Return the declaration of an anomaly of this result. If it has none, the meaning is empty."""
    checker = registry.checker_of(result)
    for declared in (*result.anomaly_types, *checker.anomalies):
        if declared.name == name:
            return declared if checker.name or declared.title or declared.evidence else _completed(declared)
    return AnomalyType(name, "", checker.severity) if checker.name else _completed(AnomalyType(name, ""))


@cache
def _namesakes() -> dict[str, AnomalyType]:
    """Return the built-in anomalies by name. Of several with one name, a minor or internal one is taken."""
    built_in = [declared for name in registry.BUILT_IN for declared in registry.describe(name).anomalies]
    return {t.name: t for t in sorted(built_in, key=lambda t: t.severity in _BORROWED)}


def _completed(own: AnomalyType) -> AnomalyType:
    """Fill in what a third-party anomaly does not declare from the built-in one of its name, if there is one."""
    namesake = _namesakes().get(own.name, own)
    severity = own.severity or (namesake.severity if namesake.severity in _BORROWED else None)
    return replace(own, severity=severity, title=namesake.title, evidence=namesake.evidence)


def of_signature(signature: str, results: Iterable[Result] = ()) -> AnomalyType:
    """Return the declaration for ``checker:anomaly``. A third-party checker's is only in the run's ``results``."""
    checker, _, name = signature.partition(":")
    result = next((r for r in results if r.checker == checker), Result("invalid", checker))
    return anomaly_type(result, name)


def meaning(declared: AnomalyType, anomaly: Anomaly) -> str:
    """Return what an anomaly's kind means, or else its type; "" if neither is declared."""
    return declared.kinds.get(anomaly.facts.kind) or declared.meaning


def guarantee(result: Result, anomaly: str = "") -> str:
    """Return the guarantee that a result's checker tests, or the narrower one that this anomaly violates."""
    usual = registry.checker_of(result).guarantee
    narrower = anomaly_type(result, anomaly).guarantee if anomaly else ""
    return narrower if narrower and narrower != usual else result.guarantee or usual
