"""Derives other runs from a run in the deterministic guest."""

from __future__ import annotations

from msgspec.structs import replace

from harness.planning.run_options import GUEST, GUEST_SEED, OPTIONS
from harness.planning.spec import RunSpec


def with_timing(spec: RunSpec, seed: int) -> RunSpec:
    """Return a guest's run with the same faults and operations, and another timing. Any other run has that anyway."""
    if not spec.traits.has_seeded_timing:
        return spec
    return replace(spec, options={**spec.options, GUEST_SEED.name: seed})


def attempt(spec: RunSpec, number: int) -> RunSpec:
    """Return one of several attempts at a failure. In the guest, only the first has the run's own timing."""
    return with_timing(spec, number) if number else spec


def natively(spec: RunSpec) -> RunSpec:
    """Return a guest's run for local processes, on which times can be measured. Any other run stays as it is."""
    if not spec.traits.is_guest:
        return spec
    of_guest = {name for name, option in OPTIONS.items() if option.scope is GUEST}
    options = {name: value for name, value in spec.options.items() if name not in of_guest}
    return replace(spec, env="process", options=options)
