"""A Tendermint validator that has the cluster's secret can neither dial as another one nor forge its frames."""

from __future__ import annotations

import select
import socket
import subprocess
import time
from contextlib import ExitStack
from pathlib import Path

import msgspec
import pytest

from harness.live.ports import free_ports
from nodes.bft import keys
from nodes.bft.system import sign
from nodes.tcp.frames import frame
from nodes.tcp.identity import Exchange, UnsignedPeers
from nodes.tcp.seal import Acceptor, Challenge, Dialler, Proof, RefusedError, derive
from tests.nodes.tcp.processes import PATIENCE_S, Client, Node
from tests.nodes.tcp.validators import NAMES, validator

KEY, NONCE = derive(b"secret"), bytes(16)


def dialler(holder, src="n1", dst="n0"):
    """Return the dialler of somebody with the secret and the signing key of ``holder``, if any."""
    return Dialler(KEY, "splitbrain", src, dst, NONCE, holder and validator(holder))


def acceptor(node="n0", unsigned=()):
    return Acceptor(KEY, "splitbrain", node, frozenset(NAMES), NONCE, validator(node), unsigned)


def link(near, far):
    proof, sealer = near.prove(far.challenge(near.hello()))
    src, opener = far.admit(proof)
    assert opener.open(sealer.seal(b"message")[4:]) == b"message"
    return src


def test_a_validator_dials_under_its_own_name_only():
    assert link(dialler("n1"), acceptor()) == "n1"
    with pytest.raises(RefusedError, match="signing key of n1"):
        link(dialler("n3"), acceptor())
    with pytest.raises(RefusedError, match="n1 did not sign"):
        link(dialler(None), acceptor(unsigned={"n2"}))


def test_a_liar_cannot_pass_on_the_signature_of_a_validator_that_dials_it():
    victim, honest = acceptor(), dialler("n1", dst="n3")
    asked = msgspec.msgpack.decode(victim.challenge(dialler(None).hello()), type=Challenge)
    own = msgspec.msgpack.decode(acceptor("n3").challenge(honest.hello()), type=Challenge)
    given, _ = honest.prove(msgspec.msgpack.encode(Challenge(own.nonce, own.tag, asked.share)))
    given = msgspec.msgpack.decode(given, type=Proof)
    tag = msgspec.msgpack.decode(dialler(None).prove(msgspec.msgpack.encode(asked))[0], type=Proof).tag
    with pytest.raises(RefusedError, match="wrong signature"):
        victim.admit(msgspec.msgpack.encode(Proof(tag, given.share, given.signature)))


def test_a_liar_on_the_path_cannot_derive_the_key_of_a_link():
    near, far = dialler("n1"), acceptor()
    challenge = far.challenge(near.hello())
    proof, _ = near.prove(challenge)
    _, forger = dialler(None).prove(challenge)
    assert far.admit(proof)[1].open(forger.seal(b"forged")[4:]) is None


@pytest.mark.parametrize(
    "share", [None, b"", bytes(32), Exchange().share], ids=["none", "empty", "zero", "own"]
)
def test_a_liar_on_the_path_cannot_replace_a_share(share):
    near, far = dialler("n1"), acceptor()
    challenge = msgspec.msgpack.decode(far.challenge(near.hello()), type=Challenge)
    with pytest.raises(RefusedError):
        far.admit(near.prove(msgspec.msgpack.encode(msgspec.structs.replace(challenge, share=share)))[0])


def test_ends_of_which_only_one_signs_agree_on_the_key():
    assert link(dialler("n1"), Acceptor(KEY, "splitbrain", "n0", None, NONCE)) == "n1"
    assert link(dialler(None), acceptor(unsigned={"n1"})) == "n1"


def test_after_an_upgrade_a_peer_may_dial_unsigned_until_it_has_signed_once(tmp_path):
    peers = UnsignedPeers(tmp_path, NAMES[1:], (), earlier=True)
    peers.signed("n2")
    assert list(peers) == list(UnsignedPeers(tmp_path, NAMES[1:], (), earlier=True)) == ["n1", "n3"]
    assert "n2" in UnsignedPeers(tmp_path, NAMES[1:], ["n2"], earlier=True)


def test_a_new_node_demands_signatures_after_a_restart_too(tmp_path):
    assert not list(UnsignedPeers(tmp_path, NAMES[1:], (), earlier=False))
    assert not list(UnsignedPeers(tmp_path, NAMES[1:], (), earlier=True))


@pytest.fixture
def start(tmp_path):
    """Return a function that starts a validator with a key of its own."""
    keys.make({name: tmp_path / "keys" / name for name in NAMES}, "splitbrain")
    book = ",".join(f"{name}=127.0.0.1:{port}" for name, port in zip(NAMES, free_ports(4), strict=True))
    with ExitStack() as stack:

        def started(name, *flags, **variables):
            own = ("--signing-keys", str(tmp_path / "keys" / name))
            node = Node(name, tmp_path, book, *own, *flags, system="bft", **variables)
            stack.callback(node.process.wait)
            stack.callback(node.process.kill)
            return node

        yield started


def dial(node, near):
    connection = socket.create_connection(("127.0.0.1", node.ports["peer"]), timeout=PATIENCE_S)
    connection.sendall(frame(near.hello()))
    connection.sendall(frame(near.prove(connection.recv(1000)[4:])[0]))
    return connection


def is_open(connection):
    connection.setblocking(False)
    try:
        return connection.recv(1) != b""
    except BlockingIOError:
        return True
    except ConnectionResetError:
        return False


def test_a_liar_does_not_cut_the_link_of_another_validator(start, tmp_path):
    node, members = start("n0", "--no-encrypt"), {name: validator(name) for name in ("n1", "n3")}
    for name, member in members.items():
        member.read_keys(tmp_path / "keys" / name)
    with dial(node, Dialler(KEY, "splitbrain", "n1", "n0", NONCE, members["n1"])) as true:
        for identity in (members["n3"], validator("n1"), None):
            with dial(node, Dialler(KEY, "splitbrain", "n1", "n0", NONCE, identity)) as false:
                select.select([true, false], [], [], PATIENCE_S)
                assert (is_open(true), is_open(false)) == (True, False)
    assert node.health()["unsigned_peers"] == []


def request(nodes, msg_id, **body):
    """Return the response on which all nodes agree."""
    signed = {**sign({}, "c1", msg_id, body), "msg_id": msg_id}
    clients = [Client(node.ports["client"]) for node in nodes]
    for client in clients:
        client.send({"src": "c1", "dest": "", "body": signed})
    first, *others = (client.receive()["body"] for client in clients)
    assert others == [first] * len(others)
    return first


@pytest.mark.nightly
@pytest.mark.external  # needs the repository's history, which a shallow clone lacks
@pytest.mark.needs("git")
def test_a_cluster_of_the_last_release_upgrades_node_by_node(start, tmp_path):
    archive = subprocess.run(
        ["git", "archive", "c7ec365", "nodes"],
        cwd=Path(__file__).parents[3],
        capture_output=True,
        check=False,
    )
    if archive.returncode:
        pytest.skip("this checkout lacks commit c7ec365")
    # This metadata hides the installed build's entry points, which the release cannot load.
    (tmp_path / "splitbrain-0.dist-info").mkdir()
    (tmp_path / "splitbrain-0.dist-info" / "METADATA").write_text("Name: splitbrain\nVersion: 0\n")
    subprocess.run(["tar", "-x", "-C", tmp_path], input=archive.stdout, check=True)
    nodes = {name: start(name, PYTHONPATH=str(tmp_path), PYTHONSAFEPATH="1") for name in NAMES}
    assert "unsigned_peers" not in nodes["n0"].health()
    for n, name in enumerate(NAMES):
        nodes.pop(name).end()
        assert request(nodes.values(), 2 * n + 1, type="add", delta=1)["type"] == "add_ok"
        nodes[name] = start(name)
        assert request(nodes.values(), 2 * n + 2, type="read")["value"] == n + 1
        assert set(nodes[name].health()["unsigned_peers"]) >= set(NAMES[n + 1 :])
    for _ in range(PATIENCE_S * 20):
        if not any(node.health()["unsigned_peers"] for node in nodes.values()):
            return
        time.sleep(0.05)
    raise AssertionError("unsigned links are still accepted")
