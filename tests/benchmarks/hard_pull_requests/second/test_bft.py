"""Each test fails with the patch of its name, benchmarks/pull_requests/hard_second/bft-KIND-NAME.patch."""

from msgspec.structs import replace

from nodes.bft.messages import PRECOMMIT, PREVOTE, Certificate, ChunkRequest, Statement, Status, value_of
from nodes.kernel import Receive, Timer
from tests.benchmarks.hard_pull_requests.test_bft import value_at, wait
from tests.nodes.bft.chain import Chain, nothing, write


def certificate(chain, kind, round_, batch):
    """Return the votes of n1, n2 and n3 for a batch at the first height."""
    value = value_of(batch)
    signatures = {
        name: chain.members[name]._sign_statement(Statement(name, kind, 1, round_, value)).signature
        for name in chain.names[1:]
    }
    return Certificate(kind, 1, round_, value, -1, signatures, batch)


def test_latest_lock_only():
    chain = Chain(lost=lambda *_: True)
    chain.ask("c1", 1, write("first"), "n0")
    chain.ask("c2", 1, write("second"), "n0")
    batches = [(command,) for command in chain.members["n0"].core.pool]
    for round_, batch in enumerate(batches):  # only n0 sees these quorums in time, so nobody else locks
        chain.give("n0", Receive("n1", certificate(chain, PREVOTE, round_, batch)))
        chain.give("n0", Timer("propose"))
    assert len(chain.told("n0", "lock")) == 2
    chain.give("n0", Receive("n1", certificate(chain, PRECOMMIT, 2, batches[0])))
    assert value_at(chain, "n0") == "first"
    chain.start("n0")
    assert value_at(chain, "n0") == "first"


def test_own_vote_unchecked():
    # n0 is Byzantine, and withholds its precommit.
    chain = Chain(lost=lambda src, _, m: src == "n0" and getattr(m, "kind", "") == PRECOMMIT)
    chain.away = {"n3"}
    chain.ask("c1", 1, write(1))
    (real,) = chain.members["n0"].core.ledger.decisions
    for name in ("n1", "n2"):
        damaged = replace(real, signatures=real.signatures | {name: real.signatures["n0"]})
        chain.give(name, Receive("n0", damaged))
    chain.away, chain.lost = {"n0"}, nothing
    chain.ask("c1", 2, write(2))
    wait(chain, 20)
    assert value_at(chain, "n1") == 2


def test_strict_allowance(monkeypatch):
    monkeypatch.setattr("nodes.bft.allowance.WINDOW_BYTES", 1)  # or the decision would need 16 MiB
    chain = Chain(window_bytes=16_000)
    chain.away = {"n3"}
    chain.ask("c1", 1, write("x" * 70_000))
    chain.away = {"n0"}
    chain.ask("c1", 2, write(2))
    wait(chain, 20)
    assert ("c1", 2) in chain.replies


def test_lent_offers():
    chain = Chain(snapshot_heights=1)
    chain.away = {"n3"}
    ledger = chain.members["n0"].core.ledger
    for number in range(1, 33):
        chain.ask("c1", number, write(number))
        wait(chain, 1)
        if number % 4 == 0:  # n3 starts its download over
            chain.give("n0", Receive("n3", ChunkRequest(ledger.certified[-1].height, 0)))
        elif number % 4 == 3:
            chain.give("n0", Receive("n3", Status(1, 0, -1)))
    assert len(ledger._offers) <= 3
