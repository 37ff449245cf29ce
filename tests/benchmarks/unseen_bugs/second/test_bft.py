"""Each test fails with the patch of its name, benchmarks/unseen_bugs/second/bft-NAME.patch."""

from nodes.bft.messages import PRECOMMIT, PREVOTE, Certificate, Proposal
from tests.benchmarks.unseen_bugs.bft_steps import is_vote, wait
from tests.nodes.bft.chain import Chain, nothing, write


def values(_src, _dst, message):
    return isinstance(message, Proposal | Certificate)


def test_few_offerers():
    chain = Chain(snapshot_heights=1)
    chain.away = {"n3"}
    for number in range(1, 9):
        chain.ask("c1", number, write(number))
        wait(chain, 1)
    chain.away = {"n0"}
    chain.ask("c2", 1, write(9))
    wait(chain, 20)
    assert ("c2", 1) in chain.replies


def test_second_proposal():
    chain = Chain(lost=lambda _, __, m: is_vote(m, PREVOTE))
    chain.ask("c1", 1, write(1), "n1")
    assert chain.disks["n1"].pop().statement.kind == PREVOTE  # a power loss before its sync
    chain.start("n1")
    chain.ask("c2", 1, write(2), "n1")
    assert not chain.told("n0", "conflict")


def test_lock_before_nil():
    chain = Chain(
        lost=lambda src, dst, m: (
            (dst == "n3" and values(src, dst, m)) or (src == "n0" and is_vote(m, PRECOMMIT))
        )
    )
    chain.ask("c1", 1, write(1))  # n0 decides, n1 and n2 lock
    chain.away, chain.lost = {"n0"}, values
    for timer in ("propose", "prevote", "precommit", "propose", "prevote"):
        chain.pass_time(timer)
    for name in ("n1", "n2", "n3"):
        chain.start(name)
    chain.lost = nothing
    chain.ask("c2", 1, write(2))
    wait(chain, 8)
    assert chain.told("n1", "decide")[0]["value"] == chain.told("n0", "decide")[0]["value"]


def test_skipped_timeout():
    chain = Chain(lost=values)
    chain.ask("c1", 1, write(1))
    chain.pass_time("propose")
    chain.pass_time("precommit", "n0", "n1")
    chain.pass_time("propose", "n0", "n1")  # the other two skip to round 1
    chain.away, chain.lost = {"n0"}, nothing
    wait(chain, 20)
    assert ("c1", 1) in chain.replies
