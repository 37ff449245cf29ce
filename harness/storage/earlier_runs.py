"""Upgrades the files of a run that an earlier release stored, as they are read. No other code knows these formats.

checkers/runs/earlier.py does the same for the history and the trace.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from checkers.result import NOT_CHECKED, Result
from checkers.txn.isolation import FORBIDDEN, guarantee_of
lazy from harness.planning.subject import role_options
lazy from harness.storage.provenance import CHECKER_OPTIONS, recorded_system
lazy from nodes.systems import SYSTEMS

_EXPLAINED_ONLY_IF_UNCHECKED = frozenset({"catch-up", "rest", "tombstones"})
"""Before results had a ``reason``, these checkers explained a valid verdict only if nothing was checked."""
_WEAKER_BY_DEFAULT = frozenset({"set-full", "monotonic", "spreading"})
"""the checkers that test less than their declared guarantee, unless an option asks for all of it"""


def upgrade_results(results: list[Result]) -> list[Result]:
    """Give the results in ``results.json`` their ``reason`` and ``guarantee``."""
    for result in results:
        is_valid, model = result.verdict == "valid", result.coverage.get("model")
        if is_valid and result.why and result.checker in _EXPLAINED_ONLY_IF_UNCHECKED:
            result.reason = result.reason or NOT_CHECKED
        if result.guarantee:
            continue
        if isinstance(model, str) and model in FORBIDDEN:
            result.guarantee = guarantee_of(model)
        elif is_valid and result.checker in _WEAKER_BY_DEFAULT:
            result.guarantee = "Not recorded: it depends on the options of this run."
    return results


def upgrade_made_by(made_by: dict[str, Any], spec: Mapping[str, Any], nodes: Sequence[str]) -> dict[str, Any]:
    """Return ``made_by`` of ``run.yaml`` with the checker options that follow from the run's system and nodes."""
    options = made_by.get(CHECKER_OPTIONS, {})
    if not isinstance(options, dict) or "may_lie" in options:
        return made_by
    if not options:
        options = {"nodes": list(nodes)}
        with suppress(ImportError):  # a plug-in whose driver is not installed
            options |= role_options(recorded_system(spec, made_by).roles)
    if (system := SYSTEMS.get(str(spec.get("system", "raft")))) is not None and not spec.get("bin"):
        options = {**options, "may_lie": system.may_lie(len(nodes))}
    return {**made_by, CHECKER_OPTIONS: options}
