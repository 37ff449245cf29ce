"""Runs with the fault ``step:rounds``, for tests."""

from msgspec.structs import replace

from checkers.faults import faults
from harness.hunting.recipes.recipe import Draft
from harness.hunting.recipes.simulated.short_runs import usual_short_run
from harness.hunting.recipes.simulated.stepped_runs import stepped_run
from harness.planning.plan import make_plan
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.running.run import Recording
from nemeses.fault import Fault
from nemeses.steps import Step, recorded_steps

S = 1_000_000
ELECT = Step(S, "fire", "n0", name="election")
WRITE = Step(S + 10_000, "write", "n0")


def scripted(*steps, **fields):
    fault = Fault(start_ms=0, stop_ms=3000, family="step", shape="rounds", target="all", steps=steps)
    return RunSpec(
        nodes=3,
        faults=[replace(fault, **fields)],
        time_limit=3,
        rate=0.001,
        recovery_s=0.6,
        op_timeout=0.5,
        options={"short": True, "retries": False},
    )


def recorded(spec, *observers):
    recording = Recording(make_plan(spec), None)
    recording.make(None, *observers)
    return recording


def taken(recording):
    return [step for fault in faults(recording.history) for step in recorded_steps(fault.evidence)]


def generated(space, seed):
    return stepped_run(Draft(space, Streams(seed), usual_short_run), Streams(seed).stream("test"))
