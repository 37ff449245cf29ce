"""Steps that the tests of duties share."""

from __future__ import annotations

from nodes.bft.messages import (
    PREVOTE,
    Statement,
)
from nodes.bft.rules import RULES
from nodes.kernel import Receive


def tick(chain, times, *names):
    for _ in range(times):
        chain.pass_time("status", *names)


def vote(chain, by, round_, value=None):
    chain.give("n0", Receive(by, chain.members[by]._sign_statement(Statement(by, PREVOTE, 1, round_, value))))


def without(rule):
    return [other for other in RULES if other is not rule]
