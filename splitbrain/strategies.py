"""Hypothesis strategies for the fields ``faults`` and ``operations`` of ``splitbrain.run`` (docs/pytest.md)."""

from __future__ import annotations

from typing import Any

from hypothesis import strategies as st
from msgspec.structs import replace

from splitbrain._api import spec_of
from splitbrain._arguments import POSITIVE_INTEGER, brief_errors, expect
from splitbrain_loader.names import own_packages

with own_packages():
    from harness.campaigns.calibration.single_run import plan_of
    from harness.errors import UsageError
    from harness.running.run import Recording
    from nemeses.fault import Fault
    from workloads.invocation import Invocation

__all__ = ["faults", "operations"]

SCHEDULES = 20
"""faults are chosen from the schedules of so many seeds"""


@brief_errors
def faults(system: Any = "raft", *, max_size: int = 4, **fields: Any) -> st.SearchStrategy[list[Fault]]:
    """Generate schedules of the faults in ``nemesis`` that fit a run with these fields. Raises UsageError."""
    expect("faults: max_size", max_size, POSITIVE_INTEGER)
    with own_packages():
        spec = spec_of(system, (), fields)
        pool = [
            fault for seed in range(SCHEDULES) for fault in plan_of(replace(spec, seed=seed)).schedule.faults
        ]
    if not pool:
        raise UsageError(
            "faults: no fault can be scheduled; pass nemesis=[...] and a time_limit that is long enough for one fault"
        )
    limit_ms = int(spec.time_limit * 1000)

    def moved(fault: Fault) -> st.SearchStrategy[Fault]:
        starts = st.integers(0, max(0, limit_ms - fault.end_ms + fault.start_ms))
        return starts.map(lambda at: replace(fault, start_ms=at, stop_ms=at + fault.stop_ms - fault.start_ms))

    return st.lists(st.sampled_from(pool).flatmap(moved), max_size=max_size).map(_in_turn)


def _in_turn(chosen: list[Fault]) -> list[Fault]:
    """Sort faults by time, without those that overlap an earlier one of their family."""
    kept: list[Fault] = []
    for fault in sorted(chosen, key=lambda fault: fault.start_ms):
        if all(other.family != fault.family or other.end_ms < fault.start_ms for other in kept):
            kept.append(fault)
    return kept


@brief_errors
def operations(
    system: Any = "raft", *, max_size: int = 20, **fields: Any
) -> st.SearchStrategy[list[Invocation]]:
    """Generate operations of the ``workload``, with their times, clients and nodes. Raises UsageError.

    They come from a short simulated run without faults, each at most once, so written values stay unique.
    """
    expect("operations: max_size", max_size, POSITIVE_INTEGER)
    with own_packages():
        spec = spec_of(system, (), fields)
        if not spec.simulated:
            raise UsageError(
                f"operations: sampling requires the simulator; set `env` to `sim` instead of `{spec.env}`"
            )
        sample = replace(spec, nemesis=[], faults=[], heal="all", time_limit=1.0, rate=3.0 * max_size)
        planned = plan_of(sample)
        recording = Recording(planned, None)
        recording.make(None)
    pool = [op for op in recording.history if op.type == "invoke" and isinstance(op.process, int)]
    one = st.tuples(
        st.integers(0, int(spec.time_limit * 1_000_000) - 1),
        st.integers(0, len(pool) - 1),
        st.integers(0, spec.clients() - 1),
        st.sampled_from([node for node in spec.member_names() if node in planned.served]),
    )
    return st.lists(one, min_size=1, max_size=max_size, unique_by=lambda drawn: drawn[1]).map(
        lambda drawn: [
            Invocation(at_us=at, client=client, node=node, f=pool[n].f, key=pool[n].key, value=pool[n].value)
            for at, n, client, node in sorted(drawn)
        ]
    )
