"""Replays a stored simulated run to get what it did not record: its messages, and the state of its nodes."""

from __future__ import annotations

import os
from bisect import bisect_right
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NoReturn

from msgspec.structs import replace

from checkers.honest_trace import liars
from checkers.record import TraceEvent
from harness.diagnosis.case import of_run
from harness.diagnosis.findings import Findings, findings
from harness.diagnosis.message_flow import focus_ns
from harness.diagnosis.sequence.anchors import moments
from harness.diagnosis.sequence.selection import STEPS_MAX, steps_to_failure
from harness.errors import HarnessError, UsageError, nearest
from harness.inspecting.step_taps import DebuggingTap, StateTap
from harness.running.replay import in_original_directory, load_spec, recorded_plan, recorded_verdict
from harness.running.run import Recording
from harness.sim.environment import drive
from harness.sim.tap import UNTOLD, Reached, Tap
from harness.storage import run_reader
from harness.storage.messages_file import ALTERED_FILE, MESSAGES_FILE, Activity, read_messages, write_messages
from harness.storage.run_reader import Run
from harness.storage.steps_file import STEPS_FILE, Blame, read_steps, write_steps
from harness.storage.trace_file import TraceFile

DETAILED_BEFORE, DETAILED_AFTER = 2_000, 300
"""changes of state are recorded for so many activities before and after the violation, or the end of the run"""
STEPS_VARIABLE = "SPLITBRAIN_STEPS"
NODES = 7
"""a larger cluster gets fewer steps in proportion, because each has the states of all nodes"""
WHOLE_MAX = 30_000
"""of a run with more steps of the simulator, a report records only the periods around the evidence"""


def _replayed(folder: Path, tap: Tap, *, checks_steps: bool = True) -> Tap:
    def drive_unchecked(*arguments: Any) -> NoReturn:
        drive(*arguments, tap=tap, checks_steps=checks_steps)  # type: ignore[misc]
        raise Reached

    planned = recorded_plan(folder)
    planned.environment = replace(planned.environment, drive=drive_unchecked)
    with suppress(Reached):
        Recording(planned, None).make(None)
    return tap


def _recorded(run: Run, tap: Tap, last: TraceEvent | None) -> int | None:
    """Replay a run up to the step of the event ``last``, or else to its end. Return the simulator's hash there."""
    # Invariants that held have no effect on a run, but take a quarter of its time.
    has_held = any(result.checker == "invariants" and result.verdict == "valid" for result in run.results)
    _replayed(run.folder, tap, checks_steps=not has_held)
    if last is not None:
        return tap.hash_at_until
    if tap.is_over():
        raise UsageError(f"{run.folder}: timed out while recording the run's messages")
    return tap.world.hash


def activities(folder: Path, ends: Callable[[], bool] | None = None) -> list[Activity]:
    """Return the messages of a run and what its nodes did, and keep them in its folder for the report.

    Raises UsageError if the run was on a real cluster whose messages the harness did not carry, if it does not
    repeat, or once ``ends()`` is true.
    """
    if (folder / MESSAGES_FILE).is_file():
        return read_messages(folder)
    if not load_spec(folder)[0].simulated:
        raise UsageError(
            f"{folder}: no messages were recorded; they are available only for simulated runs and runs with --bin"
        )
    return _record(run_reader.read(folder), ends, is_whole=True)


def steps_max() -> int:
    """Return how many steps a report holds. Raises UsageError if the variable is malformed."""
    given = os.environ.get(STEPS_VARIABLE) or str(STEPS_MAX)
    if not given.isdecimal():
        raise UsageError(f"{STEPS_VARIABLE}: expected a number of steps, at least 0, got {given!r}")
    return int(given)


def record_steps(folder: Path) -> bool:
    """Replay a failed simulated run to store the steps for its report. Return whether there are new ones.

    This executes the system's code, so call it only for a run that this process has made or was asked to replay.
    """
    if not steps_max() or recorded_verdict(folder) != "invalid" or read_steps(folder) is not None:
        return False
    _record_for_report(folder, None)
    return (folder / STEPS_FILE).is_file()


def record_blame(folder: Path, blame: Blame) -> bool:
    """Store the steps of a run that this process has made, around a blamed one. Return whether they have it."""
    _record_for_report(folder, blame)
    steps = read_steps(folder)
    return steps is not None and steps.blame is not None


def _record_for_report(folder: Path, blame: Blame | None) -> None:
    # A run that does not repeat still gets its report.
    with suppress(UsageError, HarnessError):
        spec, made_by = load_spec(folder)
        if spec.simulated:
            run = run_reader.read(folder.absolute())
            with in_original_directory(made_by):
                is_whole = run.summary.get("world", {}).get("steps", 0) <= WHOLE_MAX
                _record(run, None, is_whole=is_whole, blame=blame)


def _record(
    run: Run, ends: Callable[[], bool] | None, *, is_whole: bool, blame: Blame | None = None
) -> list[Activity]:
    """Replay a run once to choose steps, and again to look into them. Only a whole record of messages is stored."""
    folder, case = run.folder, of_run(run)
    found = findings(case, [])
    periods = None if is_whole else _periods(run, found)
    last = _event_after(run, periods) if periods else None
    until = None if last is None else last.step
    first = Tap(until=until, ends=ends, periods=periods)
    first_hash = _recorded(run, first, last)
    if first_hash != (run.summary.get("world", {}).get("hash", first_hash) if last is None else last.hash):
        raise UsageError(
            f"{folder}: the replay differs from the original run, so the code has changed or is not "
            "deterministic; run the test again"
        )
    if first.altered:
        write_messages(folder, first.altered, ALTERED_FILE)
    detailed = _detailed(first.activities, focus_ns(case, found))
    first.finish()
    limit = steps_max() * NODES // max(NODES, len(case.nodes)) if run.verdict == "invalid" else 0
    chosen = steps_to_failure(first.activities, found, limit, blame) if limit else None
    steps = chosen.steps if chosen else []
    options = {"detailed": detailed} if is_whole else {"periods": ()}
    second = StateTap(steps, until=until, ends=ends, **options)
    is_faithful = _recorded(run, second, last) == first_hash  # a user's ``__repr__`` may have side effects
    second.finish()
    recorded = (second if is_faithful else first).activities
    if is_whole:
        write_messages(folder, recorded)
    if chosen and is_faithful:
        write_steps(folder, replace(chosen, has_states=True, is_partial=not is_whole))
    return recorded


def _periods(run: Run, found: Findings) -> list[range]:
    """Return periods around the evidence that have about ``WHOLE_MAX`` of the simulator's steps in all."""
    world = run.summary["world"]
    times = moments(found)
    length = world["virtual_ns"] * WHOLE_MAX // world["steps"] // max(len(times), 1)
    return [range(time - length * 3 // 4, time + length // 4 + 1) for time in times]


def _event_after(run: Run, periods: Sequence[range]) -> TraceEvent | None:
    """Return a trace event after the periods, at which a replay may end; None if the rest of the run is needed."""
    trace = run.folder / "trace.jsonl"
    if not trace.is_file() or liars(run.history):  # the report lists all their altered messages
        return None
    end = max(period.stop for period in periods)
    return next((event for event in TraceFile(trace) if event.time >= end and event.kind not in UNTOLD), None)


def _detailed(found: Sequence[Activity], time_ns: int) -> range:
    if not found:
        return range(0)
    at = bisect_right(found, time_ns, key=lambda one: one.time_ns)
    begin, end = found[max(0, at - DETAILED_BEFORE)], found[min(at + DETAILED_AFTER, len(found) - 1)]
    return range(begin.step, end.step + 1)


def debug_step(folder: Path, node: str, step: int, debug: Callable[..., Any]) -> None:
    """Replay a simulated run up to a step of ``node``, and let ``debug`` call its core. Raises UsageError."""
    tap = DebuggingTap(node, step, debug)
    _replayed(folder, tap)
    if not tap.has_stopped:
        raise UsageError(
            f"{folder}: {node!r} runs no code at step {step}; expected a step from the report, and unchanged code"
        )


def core_at(folder: Path, node: str, step: int | None) -> object:
    """Return the core of ``node`` after a step, or at the end of the run; None if it is down. Raises UsageError."""
    spec, _ = load_spec(folder)
    if not spec.simulated:
        raise UsageError(
            f"{folder}: only the simulator can inspect node state, but this run used the {spec.env} environment"
        )
    if node not in spec.node_names():
        raise UsageError(f"state: unknown node {node!r}{nearest(str(node), spec.node_names())}")
    if step is not None and (type(step) is not int or step < 0):
        raise UsageError(f"state: step: expected an integer >= 0, got {step!r}")
    return _replayed(folder, Tap(until=step)).cores.get(node)
