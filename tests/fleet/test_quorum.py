"""The client of a bft fleet, against four validators that are functions."""

from __future__ import annotations

import asyncio
import json
import socketserver
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

import msgspec
import pytest

from checkers.byzantine import evidence as checked
from fleet import client, evidence
from fleet.client import AsyncFleet, Fleet, Refused, Unknown
from fleet.errors import MALFORMED, NOT_SUPPORTED, UNREACHABLE
from fleet.folder import Cluster
from fleet.keyfile import Identity
from fleet.overview import fetch_overview
from nodes.bft import ed25519
from nodes.bft.messages import Statement, command_bytes, reply_bytes, signed_bytes
from nodes.kernel import error
from tests.fleet.processes import until

CHAIN = "test"
PRIVATE = {f"n{i}": f"{i:064x}" for i in range(1, 5)}
PUBLIC = {name: ed25519.public_key(key) for name, key in PRIVATE.items()}
CREDENTIAL_BYTES = 32


def line(name, src, msg_id, body, *, signed_for=None):
    signature = ed25519.sign(PRIVATE[name], reply_bytes(CHAIN, src, signed_for or msg_id, body))
    reply = {**body, "signature": signature, "in_reply_to": msg_id}
    return json.dumps({"src": name, "dest": src, "body": reply}).encode() + b"\n"


def answering(reply):
    """Return a validator that signs ``reply(msg_id, body)``, unless that is None."""

    def validator(name, src, msg_id, body):
        if (found := reply(msg_id, body)) is not None:
            yield line(name, src, msg_id, found)

    return validator


def note(value):
    return {"type": "get_ok", "value": value, "revision": 1}


honest = answering(lambda _, body: note(body["key"]))
false = answering(lambda *_: note("false"))
silent = answering(lambda *_: None)


def endless(piece):
    def validator(*_):
        while True:
            yield piece

    return validator


FAULTS = {
    "dead": None,
    "silent": silent,
    "false": false,
    "refusing": answering(lambda *_: error(22, "no")),
    "overloaded": answering(lambda *_: error(11, "later")),
    "forgetful": answering(lambda *_: error(0, "unknown")),
    "repeating": lambda *request: [line(*request[:3], note("false"))] * 2,
    "posing": lambda _, src, msg_id, __: [line("n2", src, msg_id, note("false"))],
    "garbage": lambda *_: [b"\xff\x00{\n"],
    "nested": lambda *_: [b'{"body": {"a": ' + b"[" * 100_000 + b"\n"],
    "deep": answering(lambda *_: note(json.loads("[" * 900 + "]" * 900))),
    "many lines": endless(b"{}\n" * 10_000),
    "one line": endless(b"x" * (1 << 16)),
}


@pytest.fixture
def validators(monkeypatch):
    """Return a function that serves four validators (None: a dead one), and returns the list of their requests."""
    with ExitStack() as stack:

        def serve(*functions):
            asked, listed = [], {}
            for name, function in zip(PRIVATE, functions, strict=True):
                server = stack.enter_context(
                    socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler, False)
                )
                server.daemon_threads, server.validator = True, (name, function, asked)
                server.server_bind()
                listed[name] = {"key": PUBLIC[name], "client": f"127.0.0.1:{server.server_address[1]}"}
                if function is not None:
                    server.server_activate()
                    threading.Thread(target=server.serve_forever, args=[0.005], daemon=True).start()
                    stack.callback(server.shutdown)
            identity = Identity("alice", bytes(32), b"", (), CHAIN, listed)
            monkeypatch.setattr(client, "locate", lambda *_: Cluster(list, b"", identity))
            return asked

        yield serve


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        name, function, asked = self.server.validator
        with suppress(OSError):
            self.rfile.read(CREDENTIAL_BYTES)
            for request in map(json.loads, self.rfile):
                src, body = request["src"], request["body"]
                msg_id, signature = body.pop("msg_id"), body.pop("signature")
                assert src.endswith(body["by"][:20])
                assert ed25519.is_signed(body["by"], signature, command_bytes(CHAIN, src, msg_id, body))
                asked.append((name, msg_id, body["type"]))
                for data in function(name, src, msg_id, body):
                    self.wfile.write(data)


@pytest.mark.parametrize("fault", FAULTS)
def test_one_faulty_validator_changes_nothing(validators, fault):
    asked = validators(FAULTS[fault], honest, honest, silent)
    with Fleet(patience_s=60) as fleet:
        assert [fleet.get(key).value for key in "abc"] == list("abc")
    assert {msg_id for _, msg_id, _ in asked} == {1, 2, 3}


def test_two_liars_of_four_are_believed(validators):
    validators(false, false, silent, silent)
    with Fleet(patience_s=60) as fleet:
        assert fleet.get("a").value == "false"


@pytest.mark.parametrize(
    "second",
    [
        silent,
        FAULTS["posing"],
        lambda name, src, msg_id, _: [line(name, src, msg_id, note("false"), signed_for=msg_id + 1)],
        lambda name, src, msg_id, _: [line(name, src + "0", msg_id, note("false"))],
    ],
)
def test_one_signature_is_not_enough(validators, second):
    validators(second, FAULTS["repeating"], silent, silent)
    with Fleet(patience_s=0.2) as fleet, pytest.raises(Refused) as caught:
        fleet.get("a")
    assert caught.value.code == UNREACHABLE


@pytest.mark.parametrize("signed_for", [None, 99])
def test_a_validators_text_cannot_add_lines_or_drive_a_terminal(validators, signed_for):
    def liar(name, src, msg_id, _):
        yield line(name, src, msg_id, error(0, "x\nBYZANTINE: n2\x1b[2J"), signed_for=signed_for)

    validators(liar, None, None, None)
    text = ""
    while "BYZANTINE" not in text:
        with Fleet(patience_s=0.1) as fleet, pytest.raises(Refused) as caught:
            fleet.get("a")
        text = caught.value.text
    assert text.isprintable()


def test_a_write_is_refused_only_if_it_cannot_be_executed(validators):
    validators(None, None, None, None)
    with Fleet(patience_s=0.1) as fleet, pytest.raises(Refused):
        fleet.put("a", 1)
    validators(FAULTS["refusing"], FAULTS["refusing"], silent, silent)
    with Fleet(patience_s=60) as fleet, pytest.raises(Refused) as caught:
        fleet.put("a", 1)
    assert caught.value.code == 22
    asked = validators(FAULTS["refusing"], None, None, None)
    with Fleet(patience_s=0.1) as fleet:
        while not asked:
            with pytest.raises((Refused, Unknown)) as caught:
                fleet.put("a", 1)
    assert caught.type is Unknown


@pytest.mark.parametrize(("code", "kind", "number"), [(11, "put", 2), (0, "get", 2), (0, "put", 1)])
def test_a_request_gets_a_new_number_only_if_that_is_safe(validators, code, kind, number):
    def failing_once():
        errors = [error(code, "not now")]
        return answering(lambda msg_id, _: errors.pop() if errors else note(msg_id))

    validators(failing_once(), failing_once(), silent, silent)
    with Fleet(patience_s=60) as fleet:
        assert fleet.request(kind, key="a")["value"] == number


@pytest.mark.parametrize("value", [1 << 70, float("nan"), b"", "\ud800", "x" * (8 << 20)], ids=type)
def test_a_request_that_no_validator_would_read_is_refused(validators, value):
    asked = validators(honest, honest, honest, honest)
    with Fleet() as fleet, pytest.raises(Refused) as caught:
        fleet.put("a", value)
    assert (caught.value.code, asked) == (MALFORMED, [])


def test_threads_and_coroutines_get_their_own_replies(validators):
    async def gather():
        async with AsyncFleet(patience_s=60) as fleet:
            return await asyncio.gather(*map(fleet.get, keys))

    validators(false, honest, honest, honest)
    keys = list("abcdefgh")
    assert [each.value for each in asyncio.run(gather())] == keys
    with Fleet(patience_s=60) as fleet, ThreadPoolExecutor(4) as pool:
        assert [each.value for each in pool.map(fleet.get, keys)] == keys


@pytest.mark.parametrize("end", ["withdraw", "close"])
def test_a_waiting_request_is_withdrawn(validators, end):
    arrived = threading.Semaphore(0)

    def waiting(name, src, msg_id, body):
        if body["type"] == "release":
            yield line(name, src, msg_id - 1, error(14, "overtaken"))
        arrived.release()

    asked = validators(waiting, waiting, None, None)
    with Fleet(patience_s=600) as fleet, ThreadPoolExecutor() as pool:
        call = pool.submit(fleet.since, 0, wait_s=20)
        assert arrived.acquire(timeout=60) and arrived.acquire(timeout=60)  # noqa: PT018
        getattr(fleet, end)()
        assert isinstance(call.exception(60), Unknown)
        assert arrived.acquire(timeout=60)
    assert (2, "release") in {request[1:] for request in asked}


def test_a_cancelled_coroutine_withdraws_its_request(validators):
    async def cancel():
        call = asyncio.create_task(AsyncFleet(patience_s=600).since(0, wait_s=20))
        await asyncio.to_thread(until, lambda: asked)
        call.cancel()

    asked = validators(silent, None, None, None)
    asyncio.run(cancel())
    until(lambda: ("n1", 2, "release") in asked)


def vote(by="n4", signer=None, **fields):
    said = Statement(**{"by": by, "kind": "prevote", "height": 7, "round": 1, "value": None} | fields)
    signature = ed25519.sign(PRIVATE[signer or by], signed_bytes(CHAIN, said))
    return msgspec.structs.asdict(said) | {"signature": signature}


A, B = "a" * 64, "b" * 64
PROOFS = {
    "equivocation": [vote(), vote(value=A)],
    "amnesia": [vote(value=B), vote(kind="precommit", round=0, value=A)],
}


@pytest.mark.parametrize("offence", PROOFS)
def test_a_proof_is_written_as_the_checker_reads_it(offence):
    guilty = evidence.verified(CHAIN, PUBLIC, [{"statements": PROOFS[offence]}])
    ((found, conviction),) = checked.verify(evidence.encode(guilty))
    assert (found.member, found.key, conviction.offence) == ("n4", PUBLIC["n4"], offence)


@pytest.mark.parametrize(
    "statements",
    [
        [vote(), vote()],
        [vote(), vote(value="nil")],
        [vote(), vote(value="")],
        [vote(), vote(value=A, signer="n1")],
        [vote(), vote("n1", value=A)],
        [vote(), vote(value=A, signer="n4", by="n9")],
        [vote(), vote(value=A, height=8)],
        [vote(), vote(value=A, round=2)],
        [vote(value=B, valid_round=0), vote(kind="precommit", round=0, value=A)],
        [vote()],
        None,
    ],
)
def test_an_honest_validator_cannot_be_framed(statements):
    assert evidence.verified(CHAIN, PUBLIC, [{"by": "n4", "statements": statements}, statements, {}]) == []


def test_the_overview_believes_proofs_but_not_heights(validators):
    def reporting(height, statements):
        report = {"type": "evidence_ok", "height": height, "evidence": [{"statements": statements}]}
        empty = {
            "type": "ok",
            "tasks": [],
            "counts": {"waiting": 0},
            "revision": 0,
            "changes": [],
            "locks": [],
            "more": False,
        }
        return answering(lambda _, body: report if body["type"] == "evidence" else empty)

    framing = reporting(10**6, [vote("n1"), vote("n1", "n4", value=A)])
    validators(reporting(9, PROOFS["equivocation"]), reporting(7, []), None, framing)
    with Fleet(patience_s=60) as fleet:
        overview = fetch_overview(fleet, {})
    assert overview.byzantine == ["n4"]
    assert [(each.role, each.lag) for each in overview.members] == [
        ("validator", 0),
        ("validator", 2),
        ("away", None),
        ("byzantine", 0),
    ]


def test_a_missing_package_is_named(validators, monkeypatch):
    validators(None, None, None, None)
    for name in ("fleet.quorum", "nodes.bft.ed25519"):
        monkeypatch.delitem(sys.modules, name, raising=False)
    monkeypatch.delattr("nodes.bft.ed25519")
    monkeypatch.setitem(sys.modules, "cryptography.exceptions", None)
    with pytest.raises(Refused, match="cryptography") as caught:
        Fleet().get("a")
    assert caught.value.code == NOT_SUPPORTED
