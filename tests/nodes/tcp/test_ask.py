"""Asking a cluster by hand, some of whose members answer nonsense."""

from __future__ import annotations

import asyncio
import subprocess
import sys

import msgspec
import pytest

from nodes.tcp.ask import _Answer, agreed

LONG = {"type": "read_ok", "value": "v" * 200_000}
OTHER = {"type": "read_ok", "value": 5}


def line(body):
    return msgspec.json.encode({"src": "n0", "dest": "c1", "body": body}) + b"\n"


@pytest.mark.parametrize(
    ("said", "believed"),
    [
        ([line(LONG), line(OTHER), line(LONG), line(OTHER)], [LONG, OTHER]),
        ([b"no JSON\n", line(LONG), b"", line(LONG)], [LONG]),
        ([b"[]\n", b"{}\n", line(LONG), line(LONG)], [LONG]),
        ([line(LONG), line(OTHER), b"\n", b'{"body": 5}\n'], [None]),
    ],
)
def test_a_response_from_enough_nodes_is_accepted(said, believed):
    assert accepted(said) in believed


def test_replies_may_differ_in_their_signatures_only_if_the_system_signs_them():
    said = [line({**OTHER, "signature": str(number)}) for number in range(4)]
    assert accepted(said) is None
    assert accepted(said, signed=True)["value"] == 5


def accepted(said, **options):
    async def answer(line):
        return msgspec.json.decode(line, type=_Answer).body if line else None

    return asyncio.run(agreed(map(answer, said), 2, **options))


def test_an_address_without_a_port_is_refused_in_one_line():
    command = [sys.executable, "-m", "nodes.tcp.ask", "raft", "127.0.0.1", "{}"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 2
    assert "expected HOST:PORT, got '127.0.0.1'" in done.stderr.splitlines()[-1]
