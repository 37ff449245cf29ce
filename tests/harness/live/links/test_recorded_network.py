"""The messages that the harness carries for a ``--bin`` run."""

from __future__ import annotations

import asyncio
import re
from itertools import count

import pytest

import splitbrain
from harness.live.links import recorded_network
from harness.live.links.stdio_network import Latency
from harness.planning.random_streams import Streams
from tests.harness.live.clusters import script
from tests.harness.report.reader import entries

FORGETFUL = """
import json, sys
def send(src, dest, **body):
    print(json.dumps({"src": src, "dest": dest, "body": body}), flush=True)
for line in sys.stdin:
    m = json.loads(line)
    me, body = m["dest"], m["body"]
    if body["type"] == "echo":
        send(me, "n1" if me == "n0" else "n0", type="heard", text="<b>")
        send(me, "lin-kv", type="write", key=0, value=1, msg_id=1)
    if "msg_id" in body:
        send(me, m["src"], type=body["type"] + "_ok", in_reply_to=body["msg_id"], echo="something else")
"""


@pytest.mark.nightly
def test_the_api_the_command_and_the_report_show_them(call, tmp_path):
    cut = {"start_ms": 0, "stop_ms": 300, "family": "partition", "shape": "isolated-node", "target": ["n0"]}
    result = splitbrain.run(
        bin=script(tmp_path, FORGETFUL),
        env="process",
        workload="echo",
        nodes=2,
        faults=[cut],
        time_limit=1,
        quiet=0,
        rate=50,
    )
    assert result.verdict == "invalid"
    served = [one for one in result.messages() if "lin-kv" in (one.src, one.dst)]
    assert {one.type for one in served} == {"write", "write_ok"}
    assert " data-steps=" in result.report.read_text()
    messages = [one for one in result.messages() if one not in served]
    assert {(one.type, one.body["text"]) for one in messages} == {("heard", "<b>")}
    assert {one.fate for one in messages} <= {"partitioned", "delivered"}
    assert {"request", "reply"} <= {one.kind for one in result.messages(everything=True)}
    shown = [entry for entry in entries(result.report.read_text()) if entry["text"].startswith("heard")]
    assert {entry["detail"] for entry in shown} == {'text="<b>"'}
    printed = call("replay", str(result.directory), "--messages", "--no-clients")
    assert printed.code == 1
    assert re.search(r"n\d -. n\d +heard", printed.out)


def carried(send):
    """Return what a network with the node ``down`` has recorded after ``send(network)``."""

    async def main():
        network = recorded_network.RecordedNetwork(
            Latency(), Streams(1), lambda *_: None, count().__next__, lambda node: node != "down"
        )
        send(network)
        return network.activities(0, [])

    return asyncio.run(main())


def test_each_message_has_its_fate():
    def send(network):
        network.wire(("n0", "cut")).cuts += 1
        for dst in ("n1", "cut", "down"):
            network.send("n0", dst, b'{"body": {"type": "ping"}}')
        network.send("n0", "n1", b"\xff")

    assert [(one.type, one.fate) for one in carried(send)] == [
        ("ping", "delivered"),
        ("ping", "partitioned"),
        ("ping", "node down"),
        ("unreadable", "delivered"),
    ]


def test_only_the_latest_messages_are_kept(monkeypatch):
    lines = [b'{"body": {"n": %d}}' % n for n in range(10)]
    monkeypatch.setattr(recorded_network, "BYTES_MAX", 3 * (len(lines[0]) + recorded_network.OVERHEAD))
    kept = carried(lambda network: [network.send("n0", "n1", line) for line in lines])
    assert [one.body["n"] for one in kept] == [7, 8, 9]
