"""The invariant of the core's changes, on steps that a leader with a 2 s waiting time could take."""

import pytest

from fleet.hybrid.invariants import CoreChanges
from nodes.kernel import Now, Receive, Start, Trace
from nodes.raft.invariants import ViolationError
from nodes.raft.messages import Appended, HeartbeatReply
from tests.fleet.hybrid.net import MS, Net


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
