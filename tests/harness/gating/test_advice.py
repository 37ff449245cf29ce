"""Surviving mutants of a protocol without invariants lead to advice on declarations."""

from msgspec.structs import replace

from harness.gating.simulated.mutation.advice import advice
from harness.gating.simulated.mutation.outcomes import MutantResult, MutantState
from harness.gating.simulated.mutation.selection import of_protocol
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from nodes.declarations import bounded
from splitbrain_loader.names import ROOT
from tests.text import mentions


def test_only_a_survivor_in_a_protocol_without_invariants_gets_advice():
    spec = RunSpec(system=str(ROOT / "examples/primary/primary.py"))
    system = under_test(spec)
    wait = next(mutant for mutant in of_protocol(spec) if mutant.kind == "wait")
    survived = {wait: MutantResult(MutantState.DIFFERED, "")}
    assert mentions(advice(system, survived), "`durable`", wait.function)
    assert "`bounded`" not in advice(system, survived)
    assert not advice(system, {wait: MutantResult(MutantState.NOTICED, "")})
    assert not advice(replace(system, invariants=(bounded("x", len, 1),)), survived)
