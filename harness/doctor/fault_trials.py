"""Plans one brief run for each fault type, and says what its result means for the setup."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from harness.doctor.rows import Row, Status
from harness.executing.entries.journal_entry import Entry
from harness.executing.entries.starved_failures import is_doubtful
from harness.executing.jobs import JobError
from harness.gating.real.executing.runs import plain_run
from harness.hunting.preparing.setup_mistakes import flag_to_skip, with_advice
from harness.hunting.recipes.long_runs import drawn
from harness.hunting.recipes.real import first_pass
from harness.hunting.recipes.real.service_runs import service_run
from harness.hunting.recipes.real_hunt_state import PassRun
from harness.hunting.search_space.space import AT_START, SearchSpace, runnable
from harness.planning.spec import RunSpec
from nemeses.types import upgrade
from splitbrain_io.english import listing

PART = "faults"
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
READ_LOGS = "look in the nodes' logs for why they did not recover"
"""the advice for an outage of a third-party system, which its setup can cause under any fault"""
UPGRADE_S = 10.0
REASON_MAX = 500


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
        narrow = replace(space, workloads=[workload], nemesis=list(space.faults[name]))
        return drawn(narrow, seed)
    if space.turns:
        return service_run(space, [name], seed).spec
    spec = first_pass.spec_of(space, PassRun(workload, (name,)), seed)
    if not (spec.faults and all(fault.when_ready for fault in spec.faults)):
        return spec
    fault = spec.faults[0]  # a single node would get it several times
    return replace(spec, faults=[fault], time_limit=(fault.end_ms + first_pass.CALM_MS) / 1000)


def rows(
    space: SearchSpace, specs: Mapping[str, RunSpec], ended: Mapping[str, Entry | JobError]
) -> list[Row]:
    """Return what the runs that have ended show about their faults. A failure of the system is a warning."""
    working: list[str] = []
    failed: dict[str, Entry] = {}
    others: list[Row] = []
    for family in filter(ended.__contains__, specs):
        result = ended[family]
        if row := _trouble(space, family, specs[family], result):
            others.append(row._replace(text=f"{family}: {row.text}"))
        elif isinstance(result, Entry) and result.verdict == "invalid":
            failed[family] = result
        else:
            working.append(family)
    found = [Row(PART, Status.OK, ", ".join(working))] if working else []
    if failed:
        found.append(_of_failures(space, specs, failed))
    return found + others


def _trouble(space: SearchSpace, family: str, spec: RunSpec, result: Entry | JobError) -> Row | None:
    """Say what has kept a run from testing the system under its fault; None if nothing has."""
    if isinstance(result, JobError):
        if result.at_start and family in AT_START:
            remedy = f"correct that, or leave it out with {flag_to_skip(space, [family])}"
            text = f"the nodes do not start with this fault enabled: {result.message}; {remedy}"
            return Row(PART, Status.MISSING, text)
        return Row(PART, Status.PROBLEM, with_advice(result.message))
    again = [f"next: {result.replay}"]
    if result.verdict == "invalid":
        is_crash = result.sign in ("startup:panic", "startup:crash")
        if family in CRASHES and is_crash and not is_doubtful(result, spec):
            return Row(PART, Status.PROBLEM, f"a node does not start again: {_reason(result)}", again)
        return None
    if result.undecided == "run":  # the user's code raised an exception
        return Row(PART, Status.PROBLEM, result.why, again)
    if result.verdict == "unknown" and result.undecided != "bite":
        return Row(PART, Status.WARNING, f"the run had no verdict: {_reason(result)}", again)
    if not any(counts.effective for counts in result.fault_effects.values()):
        return Row(PART, Status.NOTE, "it was injected once, but had no effect")
    return None


def _of_failures(space: SearchSpace, specs: Mapping[str, RunSpec], failed: Mapping[str, Entry]) -> Row:
    """Return one row for all invalid runs, so that one flag leaves out all of their faults."""
    advice = (_advice(family, result) for family, result in failed.items() if not specs[family].simulated)
    checks = dict.fromkeys(filter(None, advice))
    leave_out = f"if it does not promise to survive that, pass {flag_to_skip(space, failed)}"
    text = "; ".join([f"the system failed under {listing(list(failed))}", *checks, leave_out])
    details = [
        line
        for family, result in failed.items()
        for line in (f"{family}: {_reason(result)}", f"next: {result.replay}")
    ]
    return Row(PART, Status.WARNING, text, details)


def _advice(family: str, result: Entry) -> str:
    """Return what to check in the setup of a third-party system that has failed, or "" if nothing is suspect."""
    if result.is_liveness:
        return READ_LOGS
    return f"check that {TO_CHECK[family]}" if family in TO_CHECK else ""


def _reason(result: Entry) -> str:
    """Return the first sentences of why a run was not valid. Its replay prints the others."""
    end = result.why.rfind(". ", 0, REASON_MAX)
    return result.why[: end + 1] if len(result.why) > REASON_MAX and end > 0 else result.why
