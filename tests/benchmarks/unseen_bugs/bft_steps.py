"""Steps that the scenarios of Tendermint share."""

from nodes.bft.messages import Statement


def wait(chain, rounds):
    for timer in ("status", "propose", "prevote", "precommit") * rounds:
        chain.pass_time(timer)


def is_vote(message, kind):
    return isinstance(message, Statement) and message.kind == kind
