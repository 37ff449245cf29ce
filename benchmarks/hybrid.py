"""The hybrid in simulation: does a large cluster replace its dead voters, how fast, and at what traffic?

python benchmarks/hybrid.py [scenario] [traffic] [--nodes N] [--seed N] [--wait S] [--sizes N,N]

Without a name it runs both parts. The exit code is 1 if the scenario fails.

| part | what |
|---|---|
| `scenario` | five voters. A fifth of the nodes dies, then three leaders in turn, with a partition in between |
| `traffic` | messages that an idle node sends in a second, with the default settings |

The scenario has the default settings, except for the waiting time. All checkers of `splitbrain test` check it.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from collections import Counter
from collections.abc import Callable
from functools import partial
from pathlib import Path
from statistics import mean

from gossip import Town

from checkers.faults import faults
from fleet.hybrid.config import parse
from fleet.hybrid.node import Hybrid
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import Recording
from nemeses.fault import Fault
from nodes.kernel import Core, Send

SECOND = 1_000_000_000
VOTERS, DEATHS = 5, 3
DETECTION_S = 20
"""the time that the scenario allows for gossip to declare a voter dead"""
PARTITION_S = 6
WARM_UP_S, MEASURED_S = 10, 20


def scenario_spec(nodes: int, seed: int, wait_s: float, speed: int = 1) -> RunSpec:
    """Return the scenario's run. ``speed`` divides gossip's intervals and the time between the faults."""
    second_ms = 1000 // speed
    round_ms = int(wait_s * 1000) + DETECTION_S * second_ms
    first_ms, pause_ms = 12 * second_ms, 3 * PARTITION_S * second_ms
    deaths = [first_ms, first_ms + round_ms + pause_ms, first_ms + 2 * round_ms + pause_ms]
    end_ms, split_ms = deaths[-1] + round_ms, first_ms + round_ms
    kill = partial(Fault, family="kill", stop_ms=end_ms, permanent=True)
    # These nodes come first among the candidates, so the leader must pass over them.
    doomed = tuple(sorted(f"n{i}" for i in range(VOTERS, nodes))[: nodes // 5])
    schedule = [
        kill(start_ms=first_ms // 2, shape="explicit", target=doomed),
        *(kill(start_ms=at, shape="leader", target="leader") for at in deaths),
        Fault(
            start_ms=split_ms,
            stop_ms=split_ms + PARTITION_S * second_ms,
            family="partition",
            shape="halves",
            target="half",
        ),
    ]
    config = {
        "voters": VOTERS,
        "replace_after_ms": int(wait_s * 1000),
        "healthy_after_ms": 10 * second_ms,
        "probe_interval_ms": second_ms,
        "probe_timeout_ms": second_ms // 2,
        "gossip_interval_ms": second_ms // 5,
        "reconnect_interval_ms": 3 * second_ms,
    }
    return RunSpec(
        system="hybrid",
        workload="notes-tasks-locks",
        nodes=nodes,
        seed=seed,
        concurrency="1n",
        rate=20.0,
        time_limit=end_ms / 1000,
        faults=sorted(schedule, key=lambda fault: fault.start_ms),
        options={"config": config, "workload": {"change_percent": 0, "lease_ms": 10 * second_ms}},
    )


def scenario(spec: RunSpec) -> list[str]:
    """Run the scenario, print what happened, and return what went wrong."""
    reports: list[tuple[int, frozenset[str]]] = []

    def observe(_index: int, time: int, _node: str, kind: str, data: dict) -> None:
        if kind == "voters":
            reports.append((time, frozenset(data["voters"])))

    with tempfile.TemporaryDirectory() as directory:
        recording = Recording(make_plan(spec), Path(directory))
        recording.make(None, observe)
        results = {result.checker: result for result in recording.results()}
    wrong = [f"{name}: {r.verdict}: {r.why}" for name, r in results.items() if r.verdict != "valid"]
    many, *deaths = (fault for fault in faults(recording.history) if fault.family == "kill")
    dead, wait_s = set(many.targets), spec.options["config"]["replace_after_ms"] / 1000
    print(f"{spec.nodes} nodes, {VOTERS} voters, waiting time {wait_s:g} s; {len(dead)} nodes die at first")
    for death, following in zip(deaths, [*deaths[1:], None], strict=True):
        [voter] = death.targets
        dead.add(voter)
        before = [voters for time, voters in reports if time < death.since]
        restored = (t for t, voters in reports if t > death.since and len(voters - dead) == VOTERS)
        at = next(restored, None)
        if before and voter not in before[-1]:
            wrong.append(f"{voter} was no voter when it died")
        elif at is None or (following is not None and at > following.since):
            wrong.append(f"the core did not get back to {VOTERS} live voters after {voter} died")
        else:
            took_s = (at - death.since) / SECOND
            print(
                f"  {voter} dies at {death.since / SECOND:.0f} s; {VOTERS} live voters again {took_s:.1f} s later"
            )
    tasks = results["tasks"].coverage
    if not 0 < tasks["tasks"] == tasks["finished"]:
        wrong.append(f"{tasks['finished']} of {tasks['tasks']} tasks were finished")
    print(
        f"  {tasks['finished']} of {tasks['tasks']} tasks finished; {len(results)} checkers, {len(wrong)} failures"
    )
    return wrong


class Fleet(Town):
    """Hybrid nodes on the network of benchmarks/gossip.py."""

    def builder(self, settings: dict[str, object]) -> Callable[[str, tuple[str, ...]], Core]:
        self.by_node: Counter[str] = Counter()
        return partial(Hybrid, config=parse(settings))

    def send(self, name: str, effect: Send) -> None:
        self.by_node[name] += 1
        super().send(name, effect)


def traffic(nodes: int) -> tuple[float, float, float]:
    """Return the messages per second of the mean node, of the mean non-voter, and of the leader."""
    fleet = Fleet(nodes, seed=1, voters=VOTERS)
    fleet.run(WARM_UP_S * SECOND)
    fleet.by_node.clear()
    fleet.run((WARM_UP_S + MEASURED_S) * SECOND)
    rates = [fleet.by_node[name] / MEASURED_S for name in fleet.names]
    return mean(rates), mean(rates[VOTERS:]), max(rates)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("parts", nargs="*", metavar="scenario|traffic")
    parser.add_argument("--nodes", type=int, default=100)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--wait", type=float, default=10.0, metavar="S", help="the waiting time")
    parser.add_argument("--sizes", default="10,100,1000")
    given = parser.parse_args()
    parts = given.parts or ["scenario", "traffic"]
    if unknown := sorted({*parts} - {"scenario", "traffic"}):
        parser.error(f"unknown part {unknown[0]!r}; expected scenario or traffic")
    wrong = scenario(scenario_spec(given.nodes, given.seed, given.wait)) if "scenario" in parts else []
    if "traffic" in parts:
        print(f"messages per second, idle\n{'nodes':>6} {'mean':>6} {'non-voter':>10} {'leader':>7}")
        for nodes in map(int, given.sizes.split(",")):
            print("{:>6} {:>6.1f} {:>10.1f} {:>7.0f}".format(nodes, *traffic(nodes)))
    for line in wrong:
        print(f"FAILED {line}", file=sys.stderr)
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
