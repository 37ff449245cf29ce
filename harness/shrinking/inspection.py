"""Replays a stored simulated run to get what it did not record: its messages, and the state of its nodes."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from harness.diagnosis.case import of_run
from harness.diagnosis.findings import findings
from harness.diagnosis.message_flow import focus_ns
from harness.errors import UsageError, nearest
from harness.running.replay import load_spec, recorded_plan
from harness.running.run import Recording
from harness.sim.environment import drive
from harness.sim.tap import Reached, Tap
from harness.storage import run_reader
from harness.storage.messages_file import MESSAGES_FILE, Activity, read_messages, write_messages

DETAILED_BEFORE, DETAILED_AFTER = 2_000, 300
"""changes of state are recorded for so many activities before and after the violation, or the end of the run"""


def _replayed(folder: Path, tap: Tap) -> Tap:
    planned = recorded_plan(folder)
    planned.environment = replace(planned.environment, drive=partial(drive, tap=tap))
    with suppress(Reached):
        Recording(planned, None).make(None)
    return tap


def _whole(folder: Path, tap: Tap) -> Tap:
    if _replayed(folder, tap).is_over():
        raise UsageError(f"{folder}: timed out while recording the run's messages")
    return tap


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
    run, first = run_reader.read(folder), _whole(folder, Tap(ends=ends))
    if run.summary.get("world", {}).get("hash", first.world.hash) != first.world.hash:
        raise UsageError(
            f"{folder}: the replay differs from the original run, so the code has changed or is not "
            "deterministic; run the test again"
        )
    case, found = of_run(run), first.activities
    if found:
        at = bisect_right(found, focus_ns(case, findings(case, [])), key=lambda one: one.time_ns)
        begin, end = found[max(0, at - DETAILED_BEFORE)], found[min(at + DETAILED_AFTER, len(found) - 1)]
        second = _whole(folder, Tap(detailed=range(begin.step, end.step + 1), ends=ends))
        second.finish()
        found = second.activities
    write_messages(folder, found)
    return found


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
