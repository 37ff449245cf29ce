"""A node that is started with only what it needs lets nobody in who lacks its secret."""

from __future__ import annotations

import json
import os
import stat
import subprocess
import sys
from contextlib import closing, suppress

import pytest

from fleet.wire import Blocking, Wire
from nodes.__main__ import parse
from nodes.tcp.frames import frame
from nodes.tcp.seal import Dialler, derive
from tests.nodes.tcp.processes import ENVIRONMENT, Node, Stranger, patient
from tests.text import mentions

ALONE = "n0=127.0.0.1:0"
WRITE = b'{"type": "write", "msg_id": 1, "key": "x", "value": 5}\n'
POST = b"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s" % (len(WRITE), WRITE)


def start(directory, *flags):
    trace = f"--trace={directory}/trace"
    return Node("n0", directory, ALONE, trace, *flags, "--guarded")


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    node = start(tmp_path_factory.mktemp("defaults"))
    assert patient(node.connect(), type="write", key="x", value=1)["type"] == "write_ok"
    yield node
    assert node.end() == 0


def mode(path):
    return stat.S_IMODE(path.stat().st_mode)


def ask(node, *flags, **variables):
    address, request = f"127.0.0.1:{node.ports['client']}", '{"type": "echo", "echo": 7}'
    command = [sys.executable, "-m", "nodes.tcp.ask", *flags, "raft", address, request]
    return subprocess.run(command, env=ENVIRONMENT | variables, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("port", ["client", "peer", "metrics"])
@pytest.mark.parametrize("sent", [WRITE + b"\n", POST], ids=["line", "post"])
def test_a_write_without_the_secret_is_not_executed(node, port, sent):
    stranger = Stranger(node.ports[port])
    with stranger.socket, stranger.file, suppress(ConnectionResetError):
        stranger.socket.sendall(sent)
        assert b"write_ok" not in stranger.file.read()
    assert patient(node.connect(), type="read", key="x")["value"] == 1


def test_a_new_node_requires_tls(node):
    stranger = Stranger(node.ports["client"])
    stranger.socket.sendall(frame(Dialler(derive(b"secret"), "splitbrain", "c", "", bytes(16)).hello()))
    assert "requires TLS" in stranger.receive()["text"]


def test_the_log_and_the_trace_are_private(node):
    data = node.folder / "data"
    assert [mode(path) for path in (data, data / "wal", node.folder.parent / "trace")] == [
        0o700,
        0o600,
        0o600,
    ]


def test_the_example_client_names_the_flag_that_turned_tls_off(tmp_path):
    node = start(tmp_path, "--no-encrypt")
    try:
        with closing(Wire(Blocking(), b"secret", None)) as wire:
            opening = wire.open("c1", "127.0.0.1", node.ports["client"])
            with pytest.raises(ConnectionError, match="without --no-encrypt"):
                opening.send(None)
    finally:
        node.end()


def test_an_earlier_directory_becomes_private_and_requires_tls(tmp_path):
    node, data = start(tmp_path, "--no-encrypt"), tmp_path / "n0" / "data"
    try:
        patient(node.connect(), type="write", key="x", value=1)
        assert json.loads(ask(node, SPLITBRAIN_KEY="secret").stdout)["echo"] == 7
    finally:
        node.end()
    (data / "encryption.json").write_text('{"changed":1,"required":false,"format":1}')
    (data / "wal").chmod(0o644)
    node = start(tmp_path)
    try:
        assert patient(node.connect(), type="read", key="x")["value"] == 1
        test_a_new_node_requires_tls(node)
        assert mode(data / "wal") == 0o600
    finally:
        node.end()


def test_asking_by_hand_takes_the_secret(node, tmp_path):
    (tmp_path / "key").write_text("secret\n")
    assert json.loads(ask(node, f"--key-file={tmp_path}/key").stdout)["echo"] == 7
    wrong, missing = ask(node, SPLITBRAIN_KEY="another"), ask(node)
    assert (wrong.returncode, missing.returncode) == (1, 2)
    assert mentions(wrong.stderr, "wrong key")
    assert mentions(missing.stderr, "SPLITBRAIN_KEY", "--key-file")


@pytest.mark.parametrize("system", ["bft", "fleet-bft"])
def test_a_validator_needs_keys_that_nobody_can_guess(system, monkeypatch, capsys):
    monkeypatch.setattr(os, "environ", {"SPLITBRAIN_KEY": "secret"})
    arguments = [system, "--tcp", "--node=n0", f"--peers={ALONE}", "--data=data"]
    with pytest.raises(SystemExit) as ended:
        parse(arguments)
    assert ended.value.code == 2
    assert "--signing-keys" in capsys.readouterr().err
    assert parse([*arguments, "--signing-keys=keys"]).tcp
    assert parse([*arguments, "--power"]).tcp
