"""Raft members that were away for long, or that lose their leader, at realistic sizes."""

from __future__ import annotations

import json
import signal
import time

import pytest

from harness.planning.spec import RunSpec
from harness.running.run import execute
from nemeses.fault import Fault
from tests.nodes.tcp.processes import PATIENCE_S, STEADY, Node, cluster, leader, patient
from tests.text import mentions

pytestmark = pytest.mark.nightly


@pytest.mark.parametrize(
    ("shape", "parameters", "seconds"), [("isolated-node", {}, 3600), ("one-way", {"direction": "in"}, 30)]
)
def test_a_follower_that_hears_nobody_causes_no_election(tmp_path, shape, parameters, seconds):
    stop_ms = (2 + seconds) * 1000
    cut = Fault(
        start_ms=2000,
        stop_ms=stop_ms,
        family="partition",
        shape=shape,
        target="follower",
        parameters=parameters,
    )
    outcome = execute(RunSpec(nodes=3, rate=1, time_limit=seconds + 10, faults=[cut]), tmp_path, report=False)
    assert outcome.verdict == "valid"
    events = map(json.loads, (tmp_path / "trace.jsonl").read_text().splitlines())
    assert not [event for event in events if event["kind"] == "role" and event["time"] > 2e9]


def test_a_follower_catches_up_with_more_than_a_frame_holds_and_deposes_nobody(tmp_path):
    with cluster(tmp_path, *STEADY) as nodes:
        led = leader(nodes)
        away = next(node for node in nodes if node is not led)
        book = away.process.args[away.process.args.index("--peers") + 1]
        away.end(signal.SIGKILL)
        client = led.connect()
        for key in range(64):
            assert (
                client.call(type="write", key=key, value="x" * 860_000, msg_id=key + 1)["type"] == "write_ok"
            )
        before = led.health()
        for _ in range(4):  # the later starts are with a long log
            away.end(signal.SIGKILL)
            nodes.append(away := Node(away.name, tmp_path, book, *STEADY))
            deadline = time.monotonic() + 4 * PATIENCE_S
            while away.health()["commit_index"] < before["commit_index"]:
                assert led.connect().call(type="write", key="small", value=1, msg_id=1)["type"] == "write_ok"
                assert time.monotonic() < deadline
        assert (led.health()["role"], led.health()["term"]) == ("leader", before["term"])


def test_a_follower_answers_what_it_forwarded_to_a_leader_that_died(tmp_path):
    with cluster(tmp_path, *STEADY) as nodes:
        led = leader(nodes)
        follower = next(node for node in nodes if node is not led)
        assert patient(follower.connect(), type="write", key="x", value=1)["type"] == "write_ok"
        led.end(signal.SIGKILL)
        answer = follower.connect().call(type="write", key="x", value=2, msg_id=1)
        assert (answer["code"], mentions(answer["text"], led.name, "no longer")) == (0, True)
