"""Plans one brief run for each fault type, and says what its result means for the setup."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from harness.campaigns.jobs import Failure
from harness.campaigns.journal_entry import Entry
from harness.campaigns.side_by_side import is_doubtful
from harness.doctor.rows import Row, Status
from harness.gating.real.runs import plain_run
from harness.hunting import first_pass
from harness.hunting.examination import with_advice
from harness.hunting.generate_long_run import drawn
from harness.hunting.real_state import PassRun
from harness.hunting.risky_faults import AT_START
from harness.hunting.service_runs import service_run
from harness.hunting.space import SearchSpace, runnable
from harness.planning.spec import RunSpec
from nemeses.types import upgrade

CRASHES = ("kill", "restart")
"""Every system must start again after these. They come first, because most mistakes show in them."""
KEEPS_DATA = "the server stores each write before it acknowledges it, and that `command` keeps its data"
TO_CHECK = {
    "kill": KEEPS_DATA,
    "restart": KEEPS_DATA,
    "power-loss": "the server is set to sync each write",
    "lose-reply": "neither the client nor its library retries a request",
}
"""fault type -> what is most often wrong with the setup if a third-party system's results are wrong under it"""
UPGRADE_S = 10.0


def planned(space: SearchSpace, seed: int) -> dict[str, RunSpec]:
    """Return a run for each fault type of a hunt's first pass."""
    runs: dict[str, RunSpec] = {}
    for name, workload in _turns(space):
        family = name.partition(":")[0]
        if family not in runs:
            runs[family] = _run(space, name, workload, seed)
    return dict(sorted(runs.items(), key=lambda item: item[0] not in CRASHES))


def rolling_upgrade(space: SearchSpace, base: str, seed: int) -> dict[str, RunSpec]:
    """Return the run that upgrades a cluster from the gate's ``base``, if the system can have one."""
    spec = replace(
        plain_run(space, seed, UPGRADE_S), upgrade_from=base, nemesis=[f"{upgrade.NAME}:{upgrade.ROLLING}"]
    )
    return {upgrade.NAME: spec} if runnable(spec) else {}


def _turns(space: SearchSpace) -> Iterator[tuple[str, str]]:
    """Yield faults, each with its workload, in the order in which a hunt tries them."""
    if space.base.simulated:
        yield from ((name, space.workloads[0]) for name in space.faults)
    elif space.turns:
        yield from ((name, space.workloads[0]) for name in space.turns[: space.first_pass] or space.turns)
    else:
        yield from ((name, run.workload) for run in first_pass.fault_runs(space) for name in run.faults)


def _run(space: SearchSpace, name: str, workload: str, seed: int) -> RunSpec:
    if space.base.simulated:
        narrow = replace(space, workloads=[workload], nemesis=[name])
        return drawn(narrow, seed)
    if space.turns:
        return service_run(space, [name], seed).spec
    spec = first_pass.spec_of(space, PassRun(workload, (name,)), seed)
    if not (spec.faults and all(fault.when_ready for fault in spec.faults)):
        return spec
    fault = spec.faults[0]  # a single node would get it several times
    return replace(spec, faults=[fault], time_limit=(fault.end_ms + first_pass.CALM_MS) / 1000)


def row_of(family: str, spec: RunSpec, result: Entry | Failure) -> Row:
    """Return what a run shows about its fault type. A failure of the system is no mistake in its setup."""
    leave_out = f"leave it out with --promise skip_faults={family}"
    if isinstance(result, Failure):
        if result.at_start and family in AT_START:
            text = f"the nodes do not start with this fault enabled: {result.message}; correct that, or {leave_out}"
            return Row(family, Status.MISSING, text)
        return Row(family, Status.PROBLEM, with_advice(result.message))
    again = [f"next: {result.replay}"]
    if result.verdict == "invalid":
        if family in CRASHES and result.sign == "startup:panic" and not is_doubtful(result, spec):
            return Row(family, Status.PROBLEM, f"a node does not start again: {result.brief}", again)
        may_be_setup = family in TO_CHECK and not (spec.simulated or result.is_liveness)
        check = f"check that {TO_CHECK[family]}; " if may_be_setup else ""
        text = f"the run failed; {check}if the system does not promise to survive this fault, {leave_out}"
        return Row(family, Status.WARNING, text, [result.brief, *again])
    if result.undecided == "run":  # the user's code raised an exception
        return Row(family, Status.PROBLEM, result.why, again)
    if result.verdict == "unknown" and result.undecided != "bite":
        return Row(family, Status.WARNING, f"the run had no verdict: {result.brief}", again)
    if not any(counts.effective for counts in result.bite.values()):
        return Row(family, Status.NOTE, "it was injected once, but had no effect")
    return Row(family, Status.OK, "")
