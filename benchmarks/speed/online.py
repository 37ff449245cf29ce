"""What judging op by op costs beside judging a whole history, what it remembers, and how soon it finds violations.

    python -m benchmarks.speed.online [--only PATTERN] [--count 200000]

Each case is a process of its own, and a run of ``--count`` ops (of ``agreement``, events of the trace count too).
Seconds of processor time, the least of a few rounds: op by op (``observe`` for each, then the verdict) and the batch,
both from one list of ops as a running program has it; ``observe_all`` and the batch, both from the same history in
columns. ``grown``: memory that came since the first op, after a tenth, a half and all of the run; the ops are made as
they come and are the judge's own to keep or to drop. ``told``: the first answer from op 10,000 on that can be made
wrong is, and how many ops after it the violation was known: fewer than half as many as there were.
"""

from __future__ import annotations

import argparse
import ctypes
import gc
import json
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from fnmatch import fnmatch
from itertools import islice
from math import inf
from pathlib import Path
from typing import Any

from benchmarks.speed.streams import CASES, Case, Step, record
from checkers.columns import History
from checkers.history import Op
from checkers.record import Record
from checkers.registry import create, online

TURN = 4096
"""how many ops are generated at a time"""
WRONG = 10_000
"""the first op that may be wrong"""
ROUNDS = 3
ENOUGH_S = 10.0
"""the time after which no other round begins"""


def timed(what: Callable[[], Any]) -> tuple[float, Any]:
    start = time.process_time()
    result = what()
    return time.process_time() - start, result


def own_mb() -> float:
    """Return the resident memory that belongs to no file."""
    resident, shared = Path("/proc/self/statm").read_text().split()[1:3]
    return (int(resident) - int(shared)) * 4096 / 1e6


def give_back() -> None:
    """Give free memory back to the system, or the judge would grow into it unseen."""
    gc.collect()
    with suppress(AttributeError, OSError):  # another C library than glibc
        ctypes.CDLL(None).malloc_trim(0)


def feed(judge: Any, steps: Iterable[Step]) -> None:
    observe = judge.observe
    for step in steps:
        if isinstance(step, Op):
            observe(step)
        else:
            judge.observe_trace(step)


def followed(case: Case, steps: Iterable[Step]) -> str:
    """Return the verdict, judged op by op."""
    judge = online(case.checker, case.options)
    assert judge is not None
    feed(judge, steps)
    return judge.verdict()


def grown(case: Case, stream: Iterator[Step], count: int) -> dict[str, Any]:
    """Return how much memory judging op by op needed, and the verdict."""
    judge = online(case.checker, case.options)
    assert judge is not None
    marks, found = [count // 10, count // 2, count], []
    turn = list(islice(stream, TURN))  # what making ops needs is there before the first is observed
    give_back()
    before, done = own_mb(), 0
    while turn:
        feed(judge, turn)
        done += len(turn)
        while marks and done >= marks[0] * (count - TURN) // count:
            found.append(own_mb() - before)
            marks.pop(0)
        turn = list(islice(stream, TURN))
    return {"ops": done, "grown_mb": found, "verdict": judge.verdict()}


def in_turn(*ways: Callable[[], str]) -> tuple[list[float], set[str]]:
    """Return the shortest time of each function in a few rounds, and all verdicts."""
    took, verdicts, start = [inf] * len(ways), set(), time.process_time()
    for _ in range(ROUNDS):
        for at, way in enumerate(ways):
            seconds, verdict = timed(way)
            took[at] = min(took[at], seconds)
            verdicts.add(verdict)
        if time.process_time() - start > ENOUGH_S:
            break
    return took, verdicts


def measure(name: str, count: int) -> dict[str, Any]:
    """Measure in this process."""
    case = CASES[name]
    made = case.make(count)
    found = grown(case, case.steps(made), count)
    batch = create(case.checker)
    said = {found["verdict"]}
    if isinstance(made, History):
        columns = Record(made, options=dict(case.options))
        found["columns"], verdicts = in_turn(lambda: whole(case, made), lambda: batch.check(columns).verdict)
        said |= verdicts
    steps = list(case.steps(made))
    listed = record(steps, case.options)
    gc.freeze()  # they are their maker's: nobody who judges them looks for garbage there
    found["list"], verdicts = in_turn(lambda: followed(case, steps), lambda: batch.check(listed).verdict)
    return {**found, "agree": len(said | verdicts) == 1, "told": told(case)}


def whole(case: Case, made: History) -> str:
    judge = online(case.checker, case.options)
    assert judge is not None
    judge.observe_all(made)
    return judge.verdict()


def told(case: Case) -> tuple[int, int]:
    """Return the op at which a violation is complete, and how many ops later it was found."""
    steps = list(islice(case.steps(case.make(4 * WRONG)), 2 * WRONG))
    batch = create(case.checker)
    for at in range(WRONG, len(steps)):
        wrong = case.spoilt(steps, at)
        if wrong is not None and batch.check(record(wrong, case.options)).verdict == "invalid":
            break
    else:
        return -1, -1
    judge = online(case.checker, case.options)
    assert judge is not None
    for number, step in enumerate([*wrong, *steps[at + 1 :]]):
        feed(judge, [step])
        if judge.violated():
            return at, number - at
    return at, -1


def line(name: str, found: dict[str, Any]) -> str:
    took, batch = found["list"]
    at, later = found["told"]
    text = (
        f"{name:<31} {found['ops']:>9,} ops  op by op {took:6.2f} s, {took / batch:4.2f}x of {batch:6.2f} s"
    )
    if "columns" in found:
        whole, columns = found["columns"]
        text += f"  columns {whole:6.3f} s, {whole / columns:5.2f}x of {columns:6.3f} s"
        text += f" ({took / columns:5.1f}x op by op)"
    megabytes = ", ".join(f"{mb:.0f}" for mb in found["grown_mb"])
    text += f"  grown {megabytes} MB  wrong at {at}, told {later} ops later"
    return text + ("" if found["agree"] else "  DISAGREE")


def table(only: str, count: int) -> bool:
    """Measure and print. Returns False if the two ways disagree, or a violation was found late."""
    good = True
    for name in CASES:
        if fnmatch(name, only) or only in name:
            command = [sys.executable, "-m", __spec__.name, "--measure", name, "--count", str(count)]
            done = subprocess.run(command, check=True, capture_output=True, text=True)
            found = json.loads(done.stdout)
            print(line(name, found), flush=True)
            at, later = found["told"]
            good = good and bool(found["agree"]) and 0 <= later <= at // 2
    return good


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--only", default="*", help="cases by name, with * and ?")
    parser.add_argument("--count", type=int, default=200_000)
    parser.add_argument("--measure", help=argparse.SUPPRESS)
    args = parser.parse_args()
    if args.measure:
        print(json.dumps(measure(args.measure, args.count)))
        return 0
    return 0 if table(args.only, args.count) else 1


if __name__ == "__main__":
    raise SystemExit(main())
