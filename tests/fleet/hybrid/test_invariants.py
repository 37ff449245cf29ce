"""The invariant of the core's changes, on steps of a leader with a 2 s waiting time, and those of the Raft part."""

import pytest

from fleet.hybrid.invariants import CoreChanges
from fleet.hybrid.voter import Voter
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import Recording
from nodes.kernel import Now, Receive, Start, Trace
from nodes.raft.invariants import ViolationError
from nodes.raft.messages import Appended, HeartbeatReply
from tests.fleet.hybrid.net import MS, Net
from tests.text import mentions


def remove_a_voter(messages):
    """Let a leader that has left gossip remove b after 5 s. ``messages``: ms -> what it receives from b."""
    net, invariant = Net().found("a"), CoreChanges()
    net.ask("a", type="leave")

    def step(ms, given, *effects):
        invariant("a", net.cores["a"], given, effects, Now(ms * MS, ms * MS))

    def voters(*names):
        return Trace("members", {"voters": names, "learners": ()})

    step(0, Start(), voters("a", "b", "c"), Trace("role", {"role": "leader"}))
    for ms, message in sorted({5000: None, **messages}.items()):
        step(ms, [Receive("b", message)], *[voters("a", "c")] * (ms == 5000))


def test_a_voter_that_has_just_acknowledged_entries_is_not_lost():
    remove_a_voter({2000: Appended(1, ok=True, index=5)})
    with pytest.raises(ViolationError, match="unreachable"):
        remove_a_voter({4900: Appended(1, ok=True, index=5)})


def test_a_response_in_the_step_of_the_removal_shows_that_a_hung_voter_lives():
    response = HeartbeatReply(1, 1)
    remove_a_voter({4700: response, 5000: response})
    with pytest.raises(ViolationError, match="unreachable"):
        remove_a_voter({4700: response})


def checked_run():
    """Return the result of the invariants for a run in which no node restarts."""
    options = {"config": {"log_entries_max": 4}}
    spec = RunSpec(system="hybrid", workload="tasks", seed=1, rate=50, time_limit=2, options=options)
    recording = Recording(make_plan(spec), None)
    recording.make(None)
    return next(result for result in recording.results() if result.checker == "invariants")


def test_the_rules_of_the_parts_give_no_warning():
    result = checked_run()
    assert (result.verdict, result.tolerated) == ("valid", [])


def test_the_timers_of_the_raft_part_are_checked(monkeypatch):
    monkeypatch.setattr(Voter, "_reset_election_timer", lambda _: None)
    assert "TimerRuns" in checked_run().why


def test_a_trial_restart_includes_the_start_of_the_voter(monkeypatch):
    def forgetting_the_term(voter, event, start=Voter._on_start):
        start(voter, event)
        voter.term = 0

    monkeypatch.setattr(Voter, "_on_start", forgetting_the_term)
    assert mentions(checked_run().why, "LogKept", "restarted now")
