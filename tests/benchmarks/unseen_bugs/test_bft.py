"""Each test fails with the patch of its name, benchmarks/unseen_bugs/first/bft-NAME.patch."""

from nodes.bft.messages import NO_ROUND, PRECOMMIT, PREVOTE, Certificate, Chunk, Proposal, Statement
from nodes.kernel import Receive
from tests.benchmarks.unseen_bugs.bft_steps import is_vote, wait
from tests.nodes.bft.chain import Chain, nothing, write


def test_cached_signature():
    chain = Chain(lost=lambda _, dst, m: is_vote(m, PREVOTE) and dst != "n0")
    chain.ask("c1", 1, write(1))
    assert {src for src, _, m in chain.said if is_vote(m, PRECOMMIT)} == {"n0"}
    proposal = next(m for _, _, m in chain.said if isinstance(m, Proposal))
    prevotes = {src: m.signature for src, dst, m in chain.said if is_vote(m, PREVOTE) and dst == "n0"}
    relabelled = Certificate(PRECOMMIT, 1, 0, proposal.statement.value, NO_ROUND, prevotes, proposal.batch)
    chain.give("n0", Receive("n3", relabelled))
    assert not chain.told("n0", "decide")


def test_mixed_chunks():
    chain = Chain(snapshot_heights=1, chunk_chars=32, snapshot_bytes=1000)

    def write_without_n3(numbers, value):
        chain.away = {"n3"}
        for number in numbers:
            chain.ask("c1", number, write(value, "x" if number == numbers[0] else "y"))
            wait(chain, 1)
        chain.away = set()

    write_without_n3(range(10, 18), 1)
    chain.lost = lambda _, __, m: isinstance(m, Chunk) and m.number > 0
    wait(chain, 3)
    assert chain.told("n3", "receiving")
    write_without_n3(range(18, 26), 2)
    chain.lost = nothing
    wait(chain, 10)
    assert chain.told("n3", "restored")
    assert chain.members["n3"].core.ledger.machine.read({"type": "read", "key": "x"})["value"] == 2


def test_unreplayed_votes():
    chain = Chain(lost=lambda src, _, m: src == "n0" and is_vote(m, PRECOMMIT))
    chain.away = {"n1"}  # the first proposer
    chain.ask("c1", 1, write(1))
    for timer in ("propose", "precommit", "propose"):
        chain.pass_time(timer)
    chain.lost = nothing
    chain.start("n0")
    wait(chain, 20)
    assert ("c1", 1) in chain.replies


def test_skip_by_messages():
    chain = Chain()
    chain.away = {"n1"}  # Byzantine: sends nothing but votes for its next turn to propose
    chain.ask("c1", 1, write(1))
    for round_ in range(4, 24, 4):
        for kind in (PREVOTE, PRECOMMIT):
            vote = chain.members["n1"]._sign_statement(Statement("n1", kind, 1, round_, None))
            for name in ("n0", "n2", "n3"):
                chain.give(name, Receive("n1", vote))
        chain.settle()
        for timer in ("status", "precommit", "prevote", "propose"):
            chain.pass_time(timer)
    assert ("c1", 1) in chain.replies
