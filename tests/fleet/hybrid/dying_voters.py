"""A simulated run of the hybrid in which a fifth of the nodes dies, and then three leaders, with a partition."""

from __future__ import annotations

import tempfile
from functools import partial
from pathlib import Path

from checkers.faults import faults
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import Recording
from nemeses.fault import Fault

VOTERS = 5
DETECTION_S = 20
"""the time that the scenario allows for gossip to declare a voter dead"""
PARTITION_S = 6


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


def problems(spec: RunSpec) -> list[str]:
    """Run the scenario and return what went wrong."""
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
    dead = set(many.targets)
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
    tasks = results["tasks"].coverage
    if not 0 < tasks["tasks"] == tasks["finished"]:
        wrong.append(f"{tasks['finished']} of {tasks['tasks']} tasks were finished")
    return wrong
