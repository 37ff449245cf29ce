"""Checks that members do not grow in a simulated day with light load and regular faults.

python -m benchmarks.speed.day [gossip] [bft] [--hours N] [--seed N]

Every ten minutes there is a minute of faults, of all families that the system survives: members are killed, cut off,
removed, lose their disks, and come back. For each twelfth of the time it prints the most that a member held in memory
and in its log, the longest log that a member read at its start, and what members sent. Exit code 1: a run is not
valid, or needs half as much again in its last quarter as in its first.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

import msgspec

from checkers.record import TraceEvent
from harness.planning.plan import make_plan
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.running.run import execute
from nemeses.schedule import Schedule, plan
from nemeses.types.disk import LOST
from nodes.systems import SYSTEMS

FAMILIES = ("partition", "link", "kill", "power-loss", "pause", "clock", "disk", "resource")
EVERY_S, LASTS_S, INTERVAL_S = 600, 60, 20
PARTS = 12
GROWTH_MAX = 1.5
SLACK = 20_000
"""bytes of growth that are ignored"""
RUNS: dict[str, dict[str, Any]] = {
    "gossip": {"workload": "or-set", "nodes": 5, "options": {"workload": {"remove_percent": 55}}},
    "bft": {"workload": "register", "nodes": 4, "options": {"workload": {"ops_per_key": 0}}},
}
FIGURES = ("memory", "log", "read at start", "sent/s")


def faults(spec: RunSpec) -> Schedule:
    """Return a schedule with a minute of faults every ten minutes."""
    system, found = SYSTEMS[spec.system], []
    for number in range(int(spec.time_limit) // EVERY_S):
        minute = plan(
            FAMILIES,
            spec.node_names(),
            LASTS_S * 1000,
            INTERVAL_S * 1000,
            Streams(spec.seed).stream("day", str(number)),
            led=system.roles.leader is not None,
            may_fail=system.may_fail(spec.nodes),
            tolerates=system.tolerates,
        )
        begin = (number * EVERY_S + EVERY_S // 2) * 1000
        found += [
            msgspec.structs.replace(f, start_ms=f.start_ms + begin, stop_ms=f.stop_ms + begin)
            for f in minute.faults
        ]
    # Once every node has lost its disk, the checkers cannot tell collected updates from lost ones, and excuse both.
    last = spec.node_names()[-1:]
    return Schedule(faults=[msgspec.structs.replace(f, target=last) if f.shape == LOST else f for f in found])


def measured(trace: Path, end_ns: int) -> list[dict[str, int]]:
    """Return the greatest figures of any member, for each part of the time."""
    parts = [dict.fromkeys(FIGURES, 0) for _ in range(PARTS)]
    logs: dict[str, int] = {}
    sent: dict[str, int] = {}
    decode = msgspec.json.Decoder(TraceEvent).decode
    with trace.open("rb") as lines:
        for line in lines:
            event = decode(line)
            part = parts[min(PARTS - 1, event.time * PARTS // end_ns)]
            if event.kind == "started":
                part["read at start"] = max(part["read at start"], logs.get(event.node, 0))
                sent[event.node] = 0
            elif event.kind == "usage":
                data = event.data
                logs[event.node] = data["log_bytes"]
                part["memory"] = max(part["memory"], data["data_bytes"] or 0)
                part["log"] = max(part["log"], data["log_bytes"])
                part["sent/s"] += data["sent_bytes"] - sent.get(event.node, 0)
                sent[event.node] = data["sent_bytes"]
    for part in parts:
        part["sent/s"] = part["sent/s"] * PARTS * 1_000_000_000 // end_ns
    return parts


def grown(parts: list[dict[str, int]]) -> list[str]:
    """Return the figures that are greater in the last quarter than in the first."""
    quarter = PARTS // 4
    first, last = (
        {name: max(part[name] for part in some) for name in FIGURES}
        for some in (parts[:quarter], parts[-quarter:])
    )
    return [name for name in FIGURES if last[name] > GROWTH_MAX * first[name] + SLACK]


def day(system: str, hours: float, seed: int) -> bool:
    """Make a run and print what it took. Returns whether it was valid and nothing grew."""
    spec = RunSpec(name="day", system=system, seed=seed, rate=1.0, time_limit=hours * 3600, **RUNS[system])
    begun = time.process_time()
    with tempfile.TemporaryDirectory() as scratch:
        folder = Path(scratch) / "run"
        outcome = execute(make_plan(spec, faults(spec)), folder, report=False)
        parts = measured(folder / "trace.jsonl", int(spec.time_limit * 1e9))
    took, summary = time.process_time() - begun, outcome.summary
    print(
        f"{system}: {hours:g} h in {took:,.0f} s of a processor; {summary['ok']:,} of {summary['operations']:,} "
        f"operations succeeded; {outcome.verdict}"
    )
    for result in outcome.results:
        if result.verdict != "valid":
            print(f"  {result.checker}: {result.verdict}: {result.why or result.anomalies[0].explanation}")
    print("  hour   " + "".join(f"{name:>15}" for name in FIGURES))
    for number, part in enumerate(parts):
        print(f"  {number * hours / PARTS:5.1f}  " + "".join(f"{part[name]:15,}" for name in FIGURES))
    more = grown(parts)
    print(f"  grew: {', '.join(more) or 'nothing'}", flush=True)
    return outcome.verdict == "valid" and not more


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("systems", nargs="*", choices=[*RUNS, []])
    parser.add_argument(
        "--hours", type=float, default=24.0, help="3 at least: until then logs fill (default 24)"
    )
    parser.add_argument("--seed", type=int, default=1)
    asked = parser.parse_args()
    sys.exit(not min([day(name, asked.hours, asked.seed) for name in asked.systems or RUNS]))


if __name__ == "__main__":
    main()
