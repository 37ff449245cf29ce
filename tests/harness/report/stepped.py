"""Small failed runs with recorded steps."""

from __future__ import annotations

import pytest

from harness.inspecting.inspection import STEPS_VARIABLE, record_steps
from harness.planning.spec import RunSpec
from harness.report import run_report
from harness.running.run import execute
from nemeses.fault import Fault
from nemeses.steps import Step

S = 1_000_000
HEARTBEATS = [Step(S + 60_000 * n, "fire", "n0", name="heartbeat") for n in range(1, 8)]
STEPS = (
    Step(S, "fire", "n0", name="election"),
    Step(S + 5_000, "cut", "n2", "n0 n1"),
    Step(S + 10_000, "write", "n0"),
    Step(S + 20_000, "heal"),
    Step(S + 30_000, "release", "n0", "n2", "append_entries"),
    Step(S + 35_000, "repeat", "n0", "n1", "append_entries"),
    Step(S + 40_000, "kill", "n1"),
    *HEARTBEATS,
    Step(S + 450_000, "cut", "n0", "n1 n2"),
    Step(S + 460_000, "read", "n0"),
)
ROUNDS = RunSpec(
    nodes=3,
    faults=[Fault(start_ms=0, stop_ms=1500, family="step", shape="rounds", target="all", steps=STEPS)],
    rate=0.001,
    recovery_s=0.6,
    op_timeout=0.5,
    options={"short": True, "retries": False},
    bug="short-read-quorum",
    time_limit=1.5,
    quiet=0,
)
"""an isolated leader serves a read, after a late message, a duplicate, a restart and some heartbeats"""
OUTAGE = RunSpec(
    bug="deaf-leader",
    nodes=3,
    seed=1,
    rate=10,
    time_limit=6,
    recovery_s=0.6,
    faults=[
        Fault(
            start_ms=500,
            stop_ms=6000,
            family="partition",
            shape="one-way",
            target="leader",
            parameters={"direction": "in"},
        )
    ],
)
FORK = RunSpec(
    system="bft",
    nodes=4,
    seed=1,
    time_limit=0.4,
    rate=20,
    quiet=0,
    faults=[Fault(start_ms=0, stop_ms=400, family="byzantine", shape="equivocate", target=["n1", "n2"])],
)


def reported(spec, directory, steps=150):
    """Make a run that fails, record its steps, and return the path of its report."""
    assert execute(spec, directory, report=False).verdict == "invalid"
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv(STEPS_VARIABLE, str(steps))
        assert record_steps(directory)
    return run_report(directory)
