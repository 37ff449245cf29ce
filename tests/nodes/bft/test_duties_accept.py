"""The duties accept what a correct node does in unusual executions."""

import pytest

from fleet.bft.config import BoardConfig
from fleet.bft.ledger import BoardLedger
from fleet.bft.member import BoardMember
from nodes.bft.rules import MS, PROPOSE, Rules
from nodes.kernel import Now
from tests.nodes.bft.checked import checked_chain
from tests.nodes.bft.test_duties import tick, vote, without


def test_a_validator_with_a_block_due_by_its_clock_may_sleep_until_the_next_timer(monkeypatch):
    def asleep():
        chain = checked_chain(BoardMember, settings=BoardConfig)
        for by, clock_ms in (("n1", 1), ("n2", 1), ("n2", 0)):
            chain.now = lambda _, clock_ms=clock_ms: Now(clock_ms * MS, clock_ms * MS)
            vote(chain, by, 0)
        assert ("n0", PROPOSE) not in chain.timers
        return chain

    monkeypatch.setattr(BoardLedger, "is_due", lambda _, clock_ms: clock_ms > 0)
    tick(asleep(), 1, "n0")
    monkeypatch.setattr("nodes.bft.core.RULES", without(Rules._waits))
    chain = asleep()
    with pytest.raises(AssertionError, match="propose timer"):
        tick(chain, 1, "n0")
