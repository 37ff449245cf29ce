"""What renews claims: while the fleet serves, while it does not, and when a claim is lost."""

from __future__ import annotations

from queue import SimpleQueue

from fleet.client import Claim, Fleet
from fleet.lease_renewal import LeaseRenewer
from tests.fleet.mock import member

PATIENCE_S = 30
RENEWED = {"type": "renew_ok", "until": 5}
NO_LEADER = {"type": "error", "code": 11, "text": "no leader"}
LOST = {"type": "error", "code": 22, "text": "b has it"}


def test_a_claim_is_renewed_until_it_is_lost_and_given_back_at_the_end():
    answers = [RENEWED, NO_LEADER, RENEWED, LOST]
    seen = SimpleQueue()

    def answer(body):
        seen.put((body["type"], body["name"], body["token"]))
        if body["type"] == "release":
            return {"type": "release_ok"}
        return answers.pop(0) if body["name"] == "lost" and answers else RENEWED

    with member(answer) as (port, _), Fleet(f"127.0.0.1:{port}", patience_s=0) as fleet:
        renewer = LeaseRenewer(fleet, lease_s=0.01)
        renewer.keep(Claim("lost", 7, until=0))
        for _ in range(4):
            assert seen.get(timeout=PATIENCE_S) == ("renew", "lost", 7)
        renewer.keep(Claim("kept", 8, until=0))
        for _ in range(2):
            assert seen.get(timeout=PATIENCE_S) == ("renew", "kept", 8)
        assert [claim.name for claim in renewer.held] == ["kept"]
        assert renewer.get("lost").token == 7
        renewer.close()
        left = [seen.get(timeout=PATIENCE_S)]
        while left[-1][0] == "renew":
            left.append(seen.get(timeout=PATIENCE_S))
        assert left[-1] == ("release", "kept", 8)
