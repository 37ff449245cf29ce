"""Generates a short run whose Byzantine nodes falsify single fields of their messages (nodes/tampering.py)."""

from __future__ import annotations

from msgspec.structs import replace

from harness.hunting.recipes.recipe import Draft
from harness.planning.random_streams import Stream
from harness.planning.spec import RunSpec
from nemeses.types.byzantine import FAMILY, TAMPER


def tampered_run(draft: Draft, draws: Stream) -> RunSpec | None:
    """Return the seed's usual run, with its Byzantine nodes tampering throughout; None if it has no such nodes."""
    spec = draft.usual
    lies = [fault for fault in spec.faults if fault.family == FAMILY.name]
    if not lies or any(fault.permanent for fault in lies):
        return None
    tamper = replace(
        lies[0],
        shape=TAMPER,
        start_ms=0,
        stop_ms=round(spec.time_limit * 1000),
        parameters={"share_ppm": draws.choice((300_000, 1_000_000))},
    )
    return replace(spec, faults=[tamper, *(fault for fault in spec.faults if fault not in lies)])
