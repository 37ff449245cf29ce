"""Says which declarations could notice the surviving mutants of a protocol without invariants."""

from __future__ import annotations

from collections.abc import Mapping

from harness.gating.simulated.mutation.operators import Mutant
from harness.gating.simulated.mutation.outcomes import MutantResult, MutantState
from nodes.description import Claims

ADVICE = {
    "`durable` for what must survive a restart": ("persist", "sync", "after=", "recover", "replay", "store"),
    "`bounded` for a table's size": ("del ", ".pop", ".clear", ".discard", ".remove"),
    "`never_decreases` for a term or an index": ("max(", "min(", "<", ">", "+="),
    "`agreed` for what all nodes must hold alike": ("",),
}
"""declaration -> the words in mutated code that suggest it. The first that fits is taken"""
FUNCTIONS_MAX = 2


def has_invariants(system: Claims) -> bool:
    return bool(system.invariants or system.step_invariants)


def advice(system: Claims, outcomes: Mapping[Mutant, MutantResult]) -> str:
    """Return two sentences, or "" if the protocol has invariants or no mutant that ran has survived."""
    functions: dict[str, dict[str, None]] = {}
    for mutant, outcome in outcomes.items():
        if outcome.state in (MutantState.NO_DIFFERENCE, MutantState.DIFFERED):
            functions.setdefault(_suggested(mutant), {})[mutant.function] = None
    if has_invariants(system) or not functions:
        return ""
    parts = [f"{one} ({', '.join([*functions[one]][:FUNCTIONS_MAX])})" for one in ADVICE if one in functions]
    return f"The protocol declares no invariants (docs/invariants.md). These may help: {'; '.join(parts)}."


def _suggested(mutant: Mutant) -> str:
    code = "after=" if mutant.kind == "wait" else f"{mutant.function} {mutant.original}".lower()
    return next(declaration for declaration, words in ADVICE.items() if any(word in code for word in words))
