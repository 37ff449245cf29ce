"""Each test fails with the patch of its name, benchmarks/pull_requests/hard/bft-KIND-NAME.patch."""

from msgspec.structs import replace

from nodes.bft.messages import Checkpoint, Chunk, Offer, Proposal, Statement, chunk_digest, digest_of
from nodes.kernel import Receive
from tests.nodes.bft.chain import Chain, write


def wait(chain, rounds):
    for timer in ("status", "propose", "prevote", "precommit") * rounds:
        chain.pass_time(timer)


def value_at(chain, name):
    return chain.members[name].core.ledger.machine.read({"type": "read", "key": "x"}).get("value")


def left_behind():
    """Return a chain in which n3 needs a snapshot."""
    chain = Chain(snapshot_heights=1)
    chain.away = {"n3"}
    for number in range(1, 5):
        chain.ask("c1", number, write("written"))
        wait(chain, 1)
    chain.away = set()
    return chain


def test_bare_offer():
    chain = left_behind()
    real = chain.members["n0"].core.ledger.certified[-1]  # n0 is Byzantine
    text = "".join(real.chunks).replace("written", "forged")
    digests = (chunk_digest(text),)
    proof = replace(real.proof, state=digest_of(real.height, digests), bare=True)
    chain.give("n3", Receive("n0", Offer(real.height, digests, proof)))
    chain.give("n3", Receive("n0", Chunk(real.height, 0, text)))
    assert value_at(chain, "n3") != "forged"


def test_compacted_votes():
    chain = left_behind()
    wait(chain, 3)
    chain.lost = lambda src, _, m: isinstance(m, Statement) and src != "n3"
    chain.ask("c1", 5, write(5))  # n3 prevotes the proposal
    chain.lost = lambda src, _, m: isinstance(m, Statement | Proposal) and src != "n3"
    chain.disks["n3"] = [record for record in chain.disks["n3"] if not isinstance(record, Checkpoint)]  # torn
    for _ in range(2):
        chain.start("n3")
        wait(chain, 3)
    assert len(chain.told("n3", "restored")) == 2
    chain.ask("c1", 5, write(5))
    chain.pass_time("propose")
    assert not chain.told("n0", "conflict")


def test_split_characters():
    chain = Chain(snapshot_heights=1, chunk_chars=64)
    chain.ask("c1", 1, write("€" * 50))
    chain.ask("c1", 2, write(1, "y"))
    chain.start("n0")
    assert value_at(chain, "n0") == "€" * 50


def test_forwarding_limit():
    chain = Chain(batch_max=128)
    for client in range(65):
        chain.ask(f"c{client}", 1, write(client), "n0")
    wait(chain, 40)
    assert len(chain.replies) == 65
