"""Whole nodes over TCP, as processes: started by hand, watched, drained; and what they refuse, in one line."""

from __future__ import annotations

import json
import os
import signal
import socket
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path
from typing import Any
from unittest.mock import patch
from urllib.error import HTTPError

import pytest

from nodes.__main__ import parse
from tests.nodes.tcp.processes import (
    ENVIRONMENT,
    MSG_IDS,
    PATIENCE_S,
    STEADY,
    Client,
    Node,
    cluster,
    leader,
    metric,
    patient,
)
from tests.ports import free_ports
from tests.text import mentions


def served(nodes: list[Node], **body: Any) -> Any:
    """Repeat a request at the leader, which may change on a busy machine."""
    for _ in range(PATIENCE_S * 10):
        reply = leader(nodes).connect().call(**body, msg_id=next(MSG_IDS))
        if reply.get("code") not in (0, 11):
            return reply
        time.sleep(0.1)
    raise AssertionError(reply)


def test_three_nodes_serve_many_clients_on_one_connection_and_say_how_they_are(tmp_path: Path) -> None:
    with cluster(tmp_path, *STEADY) as nodes:
        led = leader(nodes)
        follower = next(n for n in nodes if n is not led)
        client = led.connect()
        # many clients, pipelined, in envelopes; replies name their client
        client.send(
            *(
                {
                    "src": f"c{n}",
                    "dest": led.name,
                    "body": {"type": "write", "msg_id": 1, "key": n, "value": n},
                }
                for n in range(50)
            )
        )
        replies = [client.receive() for _ in range(50)]
        assert sorted(r["dest"] for r in replies) == sorted(f"c{n}" for n in range(50))
        assert all(r["body"] == {"type": "write_ok", "in_reply_to": 1} for r in replies)
        # a body alone, at a node that passes it on, once it knows to whom
        for _ in range(PATIENCE_S * 20):
            if follower.health()["commit_index"]:
                break
            time.sleep(0.05)
        alone = follower.connect()
        assert alone.call(type="read", msg_id=7, key=49) == {"type": "read_ok", "value": 49, "in_reply_to": 7}
        # what is no request is answered, and harms nobody
        assert alone.call(type="read")["code"] == 12
        alone.socket.sendall(b'hello\n\n[1]\n{"src":1,"body":{}}\n')
        assert [alone.receive()["code"] for _ in range(3)] == [12, 12, 12]
        assert alone.call(type="echo", msg_id=8, echo="still here")["echo"] == "still here"
        init = {"type": "init", "msg_id": 9, "node_id": led.name, "node_ids": ["n2", "n1", "n0"]}
        assert client.call(**init)["type"] == "init_ok"
        assert client.call(**{**init, "msg_id": 10, "node_id": "n7"})["code"] == 12
        # metrics
        assert led.health()["commit_index"] >= 51
        assert metric(led, "commit_index") == metric(led, "apply_index") >= 51
        assert metric(led, "role{") == 1
        assert 'splitbrain_role{role="leader"} 1' in led.page("/metrics")
        assert metric(led, "client_requests_total") >= 52
        assert metric(led, "client_connections") == 1
        peer = f'{{peer="{follower.name}"}}'
        sent = metric(led, f"link_sent_frames_total{peer}")
        assert sent > 0
        assert metric(led, "fsync_seconds_count") == metric(led, 'fsync_seconds_bucket{le="+Inf"}') > 0
        # fifty requests in one write were few turns, and few syncs
        assert metric(led, "fsync_seconds_count") < 30
        with pytest.raises(HTTPError, match="404"):
            led.page("/nothing")
        started = led.events("listening")[0]
        assert started["level"] == "info"
        assert started["client"] == led.ports["client"]


@pytest.mark.nightly
def test_members_are_replaced_by_nodes_that_know_nobody(tmp_path: Path) -> None:
    """They learn from the log where the others are, and go on without those who were there before."""
    deadline, gone = time.monotonic() + PATIENCE_S, "{} was removed from the cluster"
    with cluster(tmp_path) as nodes, ExitStack() as stack:
        assert patient(nodes[0].connect(), type="write", key="x", value=1)["type"] == "write_ok"
        for old, name in zip(nodes[:3], ("n3", "n4", "n5"), strict=True):
            (port,) = free_ports(1)
            new = Node(name, tmp_path, "", "--members", "n0,n1,n2", "--peer-port", str(port))
            stack.callback(new.process.wait)
            stack.callback(new.process.kill)
            refusal = new.connect().call(type="read", key="x", msg_id=1)
            assert mentions(refusal["text"], name, "spare")
            change = {"type": "replace_member", "member": old.name, "by": name}
            asked = nodes[-1].connect()
            assert mentions(patient(asked, **change)["text"], f"address of {name}")
            reply = patient(asked, **change, address=f"127.0.0.1:{port}")
            assert reply["type"] == "replace_member_ok" or "is not a member" in reply["text"], (
                "done, or done before"
            )
            nodes.append(new)
            told = old.connect()
            while (text := told.call(type="read", key="x", msg_id=1).get("text")) != gone.format(old.name):
                assert time.monotonic() < deadline, text
                time.sleep(0.05)
        for old in nodes[:3]:
            old.end(signal.SIGKILL)
        last = nodes[-1].connect()
        assert patient(last, type="read", key="x")["value"] == 1
        assert set(patient(last, type="members")["members"]) == {"n3", "n4", "n5"}


@pytest.mark.nightly
def test_sigterm_answers_what_is_under_way_and_refuses_the_rest(tmp_path: Path) -> None:
    with cluster(tmp_path, *STEADY) as nodes:
        led = leader(nodes)
        client = led.connect()
        client.call(type="write", msg_id=1, key="x", value=1)
        client.send(*({"type": "write", "msg_id": n, "key": "x", "value": n} for n in range(2, 302)))
        led.process.send_signal(signal.SIGTERM)
        replies = [json.loads(line) for line in client.file]
        assert led.process.wait(PATIENCE_S) == 0
        assert [r["in_reply_to"] for r in replies if r["type"] == "write_ok"] == list(
            range(2, 2 + sum(r["type"] == "write_ok" for r in replies))
        )
        assert all(r["type"] == "write_ok" or r["code"] == 11 for r in replies)
        assert led.events("drained")[0]["abandoned"] == 0
        assert led.events("drained")[0]["made_way"], "another member leads, or is about to"
        # what was acknowledged is there
        rest = [n for n in nodes if n is not led]
        value = served(rest, type="read", key="x")["value"]
        assert value == max([1, *(r["in_reply_to"] for r in replies if r["type"] == "write_ok")])
        for node in rest:
            assert node.end() == 0


@pytest.mark.nightly
def test_a_node_of_another_key_takes_no_part_and_both_logs_say_why(tmp_path: Path) -> None:
    names, ports = ("n0", "n1", "n2"), free_ports(3)
    book = ",".join(f"{n}=127.0.0.1:{p}" for n, p in zip(names, ports, strict=True))
    nodes = [Node(n, tmp_path, book, SPLITBRAIN_KEY="wrong" if n == "n2" else "secret") for n in names]
    try:
        assert served(nodes[:2], type="write", key=1, value=1)["type"] == "write_ok"
        for _ in range(PATIENCE_S * 20):
            refused_by_n2 = {event["peer"] for event in nodes[2].events("peer_refused")}
            if "n0" in refused_by_n2 and nodes[0].events("peer_refused"):
                break
            time.sleep(0.05)
        assert mentions(str(nodes[2].events("peer_refused")), "wrong key: n0")
        assert mentions(nodes[0].events("peer_refused")[0]["reason"], "wrong key", "n2")
        assert nodes[2].health()["commit_index"] == 0
        assert metric(nodes[0], "refused_total") > 0
    finally:
        for node in nodes:
            node.process.kill()
            node.process.wait()


def certificates(folder: Path, names: dict[str, str]) -> None:
    """Make an authority, and for each file's stem a certificate that names a node."""

    def openssl(*arguments: str) -> None:
        subprocess.run(["openssl", *arguments], cwd=folder, check=True, capture_output=True)

    new = ("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2")
    authority = ("-subj", "/CN=authority", "-addext", "keyUsage=critical,keyCertSign")
    openssl(*new, *authority, "-keyout", "ca.key", "-out", "ca.pem")
    for stem, name in names.items():
        subject = ("-subj", f"/CN={name}", "-addext", f"subjectAltName=DNS:{name}")
        signed = ("-CA", "ca.pem", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE")
        openssl(*new, *subject, *signed, "-keyout", f"{stem}.key", "-out", f"{stem}.pem")


@pytest.mark.nightly
@pytest.mark.needs("openssl")
def test_with_mutual_tls_a_certificate_names_its_node(tmp_path: Path) -> None:
    certificates(tmp_path, {"n0": "n0", "n1": "n1", "n2": "n1"})
    names, ports = ("n0", "n1", "n2"), free_ports(3)
    book = ",".join(f"{n}=127.0.0.1:{p}" for n, p in zip(names, ports, strict=True))

    def tls(name: str) -> list[str]:
        return [
            f"--tls-cert={tmp_path}/{name}.pem",
            f"--tls-key={tmp_path}/{name}.key",
            f"--tls-ca={tmp_path}/ca.pem",
        ]

    nodes = [Node(n, tmp_path, book, *tls(n)) for n in names]
    try:
        assert served(nodes[:2], type="write", key=1, value=1)["type"] == "write_ok"
        for _ in range(PATIENCE_S * 20):
            if nodes[0].events("peer_refused") and nodes[0].events("handshake_refused"):
                break
            time.sleep(0.05)
        assert mentions(nodes[0].events("peer_refused")[0]["reason"], "certificate", "'n2'")
        assert ", not to n2" in str(nodes[0].events("handshake_refused"))
        assert nodes[2].health()["commit_index"] == 0
    finally:
        for node in nodes:
            node.process.kill()
            node.process.wait()


def test_a_node_goes_on_where_a_kill_left_it_and_its_peers_dial_it_again(tmp_path: Path) -> None:
    with cluster(tmp_path) as nodes:
        led = leader(nodes)
        led.connect().call(type="write", msg_id=1, key="x", value=1)
        victim = next(n for n in nodes if n is not led)
        port = victim.ports["peer"]
        victim.end(signal.SIGKILL)
        led.connect().call(type="write", msg_id=1, key="x", value=2)
        book = ",".join(f"{n.name}=127.0.0.1:{n.ports['peer'] if n is not victim else port}" for n in nodes)
        again = Node(victim.name, tmp_path, book)
        nodes[nodes.index(victim)] = again
        assert again.connect().call(
            type="init", msg_id=1, node_id=again.name, node_ids=["n0", "n1", "n2"]
        ) == {
            "type": "init_ok",
            "in_reply_to": 1,
        }
        for _ in range(PATIENCE_S * 20):
            if again.health()["commit_index"] == leader(nodes).health()["commit_index"]:
                break
            time.sleep(0.05)
        else:
            raise AssertionError("it never caught up")


ALONE = ("--node", "n0", "--peers", "n0=127.0.0.1:0", "--data", "/nowhere/at/all")


@pytest.mark.parametrize(
    ("arguments", "variables", "said"),
    [
        (("--peers", "n0=h:1", "--data", "d"), {}, "--tcp requires --node NAME"),
        (("--node", "n0", "--data", "d"), {}, "--peer-port"),
        (("--node", "n0", "--peers", "n0", "--data", "d"), {}, "--peers: expected NAME=HOST:PORT, got 'n0'"),
        (("--node", "n0", "--peers", "n0=h:1,n0=h:2", "--data", "d"), {}, "--peers: n0 is listed twice"),
        (
            ("--node", "n0", "--peers", "n0=h:1,n1=h:0", "--data", "d"),
            {},
            "nonzero port for n1",
        ),
        (ALONE, {"SPLITBRAIN_KEY": ""}, "SPLITBRAIN_KEY"),
        ((*ALONE, "--join", "n1"), {}, "--join: expected NAME=HOST:PORT"),
        ((*ALONE, "--join", "n1=h:1", "--members", "n1"), {}, "combined with --members"),
        ((*ALONE, "--key-file", "/no/such/file"), {}, "--key-file: /no/such/file: No such file"),
        ((*ALONE, "--tls-cert", "a.pem"), {}, "--tls-cert, --tls-key and --tls-ca"),
        (
            (*ALONE, "--tls-cert=a", "--tls-key=a", "--tls-ca=a"),
            {"SPLITBRAIN_KEY": ""},
            "SPLITBRAIN_KEY",
        ),
        (ALONE, {"SPLITBRAIN_CLIENT_PORT": "many"}, "SPLITBRAIN_CLIENT_PORT: invalid literal for int()"),
        (
            ALONE,
            {"SPLITBRAIN_CLIENT_PORT": "70000"},
            "SPLITBRAIN_CLIENT_PORT: expected a port",
        ),
        ((*ALONE, "--client-port", "-1"), {}, "argument --client-port: invalid port value: '-1'"),
        (ALONE, {"SPLITBRAIN_BUG": "none-such"}, "unknown bug 'none-such'; known: vote-not-persisted"),
        (ALONE, {"SPLITBRAIN_REPLAYS": "maybe"}, "SPLITBRAIN_REPLAYS: expected 0 or 1, got 'maybe'"),
    ],
)
def test_wrong_settings_are_one_line(
    arguments: tuple[str, ...], variables: dict[str, str], said: str, capfd: pytest.CaptureFixture[str]
) -> None:
    environment = {**ENVIRONMENT, "SPLITBRAIN_KEY": "secret", **variables}
    with patch.dict(os.environ, environment, clear=True), pytest.raises(SystemExit) as ended:
        parse(["raft", "--tcp", *arguments])
    (line,) = capfd.readouterr().err.splitlines()
    assert ended.value.code == 2
    assert said in line


def test_everything_can_be_said_by_the_environment(tmp_path: Path) -> None:
    done = subprocess.Popen(
        [sys.executable, "-m", "nodes", "raft"],
        env={
            **ENVIRONMENT,
            "SPLITBRAIN_TCP": "1",
            "SPLITBRAIN_NODE": "n0",
            "SPLITBRAIN_PEERS": "n0=127.0.0.1:0",
            "SPLITBRAIN_KEY": "secret",
            "SPLITBRAIN_DATA": str(tmp_path / "{node}"),
            "SPLITBRAIN_PORTS_FILE": str(tmp_path / "ports"),
        },
        stderr=subprocess.PIPE,
    )
    try:
        for _ in range(PATIENCE_S * 100):
            if (tmp_path / "ports").exists():
                break
            time.sleep(0.01)
        client = Client(json.loads((tmp_path / "ports").read_text())["client"])
        number = 0
        while True:
            number += 1
            reply = client.call(type="write", msg_id=number, key=1, value=1)
            if reply["type"] == "write_ok":
                break
        assert (tmp_path / "n0" / "wal").exists()
    finally:
        done.terminate()
        _, said = done.communicate(timeout=PATIENCE_S)
    assert done.returncode == 0, said


@pytest.mark.parametrize("taken", ["port", "data"])
def test_what_keeps_a_node_from_starting_is_the_last_line(tmp_path: Path, taken: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1] if taken == "port" else 0
        data = tmp_path / "data"
        if taken == "data":
            data.mkdir()
            (data / "wal").write_bytes(b"not a log")
        command = [
            sys.executable,
            "-m",
            "nodes",
            "raft",
            "--tcp",
            "--node",
            "n0",
            "--peers",
            "n0=127.0.0.1:0",
        ]
        done = subprocess.run(
            [*command, "--client-port", str(port), "--data", str(data)],
            env={**ENVIRONMENT, "SPLITBRAIN_KEY": "secret"},
            capture_output=True,
            text=True,
            check=False,
            timeout=PATIENCE_S,
        )
    assert done.returncode == 70
    last = json.loads(done.stderr.splitlines()[-1])
    assert last["event"] == "cannot_start"
    assert ("in use" if taken == "port" else "refusing to start") in last["reason"]
