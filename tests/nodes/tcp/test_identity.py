"""A Tendermint validator that has the cluster's secret can neither dial as another one nor forge its frames."""

from __future__ import annotations

import select
import socket
from contextlib import ExitStack

import msgspec
import pytest

from nodes.__main__ import parse
from nodes.bft import keys
from nodes.tcp.frames import frame
from nodes.tcp.identity import Exchange
from nodes.tcp.seal import Acceptor, Challenge, Dialler, Proof, RefusedError, derive
from tests.nodes.tcp.processes import PATIENCE_S, Node
from tests.nodes.tcp.validators import NAMES, validator
from tests.ports import free_ports

KEY, NONCE = derive(b"secret"), bytes(16)


def dialler(holder, src="n1", dst="n0"):
    """Return the dialler of somebody with the secret and the signing key of ``holder``, if any."""
    return Dialler(KEY, "splitbrain", src, dst, NONCE, holder and validator(holder))


def acceptor(node="n0"):
    return Acceptor(KEY, "splitbrain", node, frozenset(NAMES), NONCE, validator(node))


def link(near, far):
    proof, sealer = near.prove(far.challenge(near.hello()))
    src, opener = far.admit(proof)
    assert opener.open(sealer.seal(b"message")[4:]) == b"message"
    return src


def test_a_validator_dials_under_its_own_name_only():
    assert link(dialler("n1"), acceptor()) == "n1"
    with pytest.raises(RefusedError, match="signing key of n1"):
        link(dialler("n3"), acceptor())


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


def test_a_peer_that_does_not_sign_is_told_how_to_upgrade(monkeypatch, capsys):
    with pytest.raises(RefusedError, match=r"n1 did not sign.*0\.9\.0"):
        link(dialler(None), acceptor())
    monkeypatch.setenv("SPLITBRAIN_KEY", "secret")
    with pytest.raises(SystemExit):
        parse(["bft", "--tcp", "--node=n0", "--peers=n0=127.0.0.1:0", "--data=data", "--unsigned-peers=n1"])
    assert "upgrade those peers to 0.9.0" in capsys.readouterr().err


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
