"""The door: a Raft node as a process, spoken to in Maelstrom's protocol."""

from __future__ import annotations

import json
import os
import re
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from nodes.__main__ import main
from tests.nodes.stdio_node import Node
from tests.text import mentions


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Node]:
    node = Node("--data", str(tmp_path / "data"), "--trace", str(tmp_path / "trace.jsonl"))
    yield node
    node.kill()


def test_what_was_acknowledged_survives_sigkill(node: Node, tmp_path: Path) -> None:
    assert node.init() == {"type": "init_ok", "in_reply_to": 1}
    assert node.patient(type="write", key=1, value=5)["type"] == "write_ok"
    node.kill()
    again = Node("--data", str(tmp_path / "data"))
    again.init()
    assert again.patient(type="read", key=1)["value"] == 5
    assert again.end() == (0, [])


def test_a_corrupt_log_is_refused_in_one_line_and_status_70(node: Node, tmp_path: Path) -> None:
    node.init()
    node.patient(type="write", key=1, value=5)
    node.kill()
    wal = tmp_path / "data" / "wal"
    content = bytearray(wal.read_bytes())
    content[530] ^= 1
    wal.write_bytes(content)
    again = Node("--data", str(tmp_path / "data"))
    again.say(b'{"src":"c1","dest":"n0","body":{"type":"init","msg_id":1,"node_id":"n0","node_ids":["n0"]}}')
    status, log = again.end()
    assert status == 70
    assert len(log) == 1
    assert re.search(r"/data/wal: corrupt at byte 512: .*refusing", log[0])


def test_two_nodes_do_not_share_a_directory(node: Node, tmp_path: Path) -> None:
    node.init()
    second = Node("--data", str(tmp_path / "data"))
    second.say(b'{"src":"c1","dest":"n0","body":{"type":"init","msg_id":1,"node_id":"n0","node_ids":["n0"]}}')
    status, log = second.end()
    assert (status, len(log)) == (70, 1)
    assert mentions(log[0], "in use")


def test_the_folder_may_be_named_after_the_node(tmp_path: Path) -> None:
    """One command line serves all nodes, as Maelstrom itself starts them."""
    node = Node("--data", str(tmp_path / "of-{node}"))
    node.init()
    node.kill()
    assert (tmp_path / "of-n0" / "wal").exists()


def test_malformed_lines_are_answered_where_a_client_can_be_named_and_ignored_otherwise(node: Node) -> None:
    node.init(("n0", "n1"))
    node.say(b'{"src":"c7","dest":"n0","body":{"msg_id":9,"type":"read"}')
    node.say(b"\xff\xfe")
    node.say(b"[" * 100_000)
    node.say(b'{"src":"n1","dest":"n0","body":{"type":"no such message"}}')
    node.say(b'{"src":"n1","dest":"n0","body":{"type":"vote","term":"seven"}}')
    node.say(b'{"src":"c7","dest":5,"body":{"msg_id":9,"type":"read"}}')
    answer = node.hear()
    assert (answer["type"], answer["code"], answer["in_reply_to"]) == ("error", 12, 9)
    assert node.request(type="splitbrain_clock", offset_ns="x")["code"] == 12
    assert node.request(type="init", node_id="n0", node_ids=["n0"])["code"] == 12
    assert node.request(type="splitbrain_clock")["type"] == "splitbrain_clock_ok"
    status, log = node.end()
    assert status == 0
    assert len([line for line in log if line.startswith("ignored a malformed line")]) == 6


def test_a_request_beyond_the_limits_is_rejected(node: Node) -> None:
    node.init()
    assert "at most 8388608" in node.request(type="write", key=1, value="v" * (8 << 20))["text"]
    assert node.request(type="splitbrain_clock", extra=json.loads("[" * 300 + "]" * 300))["code"] == 12


def test_a_message_that_the_log_could_not_hold_is_ignored(node: Node) -> None:
    node.init(("n1", "n2"))
    append = (
        b'{"src":"n1","dest":"n0","body":{"type":"append_entries","term":%d,"prev_index":0,"prev_term":0,'
    )
    append += b'"commit":0,"entries":[[1,"c1",1,{"type":"write","key":0,"value":%s}]]}}'
    node.say(append % (1 << 64, b"0"))
    node.say(append % (1, b"[" * 900 + b"]" * 900))
    node.say(append % (2, b"[" * 199 + b"]" * 199))
    assert node.hear().items() >= {"term": 2, "ok": True, "index": 1}.items()
    status, log = node.end()
    assert (status, len(log)) == (0, 2)


def test_a_request_before_init_and_an_init_that_makes_no_sense_are_refused(node: Node) -> None:
    assert node.request(type="read", key=1)["code"] == 14
    assert node.request(type="init", node_id="n0")["code"] == 12
    assert node.request(type="init", node_id="n0", node_ids="n0")["code"] == 12
    assert node.init()["type"] == "init_ok"


def test_a_spare_waits_for_a_cluster(node: Node) -> None:
    assert node.init(("n1", "n2"))["type"] == "init_ok"
    assert mentions(node.request(type="read", key=1)["text"], "n0", "spare")
    append = {
        "type": "append_entries",
        "term": 1,
        "prev_index": 9,
        "prev_term": 1,
        "entries": [],
        "commit": 0,
    }
    node.say(json.dumps({"src": "n7", "dest": "n0", "body": append}).encode())
    assert node.hear().items() >= {"type": "append_entries_ok", "term": 1, "ok": False, "index": 0}.items()


def test_the_clock_is_set_and_read(node: Node) -> None:
    node.init()
    before = node.request(type="splitbrain_clock")
    assert abs(before["wall_ns"] - before["real_wall_ns"]) < 10**9
    after = node.request(type="splitbrain_clock", offset_ns=3_600 * 10**9, rate_ppm=0)
    assert abs(after["wall_ns"] - after["real_wall_ns"] - 3_600 * 10**9) < 10**9


def test_the_trace_is_there_before_the_answer_that_follows_from_it(node: Node, tmp_path: Path) -> None:
    node.init()
    node.patient(type="write", key=1, value=5)
    kinds = [json.loads(line)["kind"] for line in (tmp_path / "trace.jsonl").read_text().splitlines()]
    assert kinds[0] == "started"
    assert {"role", "append", "commit", "apply"} <= set(kinds)


def test_a_client_that_does_not_read_does_not_stop_the_node(node: Node) -> None:
    """Ten thousand answers overfill the pipe many times over; the node takes every request meanwhile."""
    node.init()
    line = b'{"src":"c1","dest":"n0","body":{"type":"splitbrain_clock","msg_id":1}}'
    for _ in range(100):
        node.say(b"\n".join([line] * 100))
    for _ in range(10_000):
        assert node.hear()["type"] == "splitbrain_clock_ok"


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        (["nosuch", "--data", "x"], "argument system: invalid choice: 'nosuch'"),
        (["raft"], "required: --data"),
        (["raft", "--data", "x", "--bug", "nosuch"], "unknown bug 'nosuch'; known: vote-not-persisted, "),
        (["raft", "--data", "x", "--config", "{"], "--config: expected a JSON object, got '{'"),
        (
            ["raft", "--data", "x", "--config", '{"colour": 1}'],
            "unknown field `colour`",
        ),
    ],
)
def test_bad_usage_is_one_line(
    arguments: list[str], expected: str, capfd: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit) as raised:
        main(arguments)
    out, err = capfd.readouterr()
    assert raised.value.code == 2
    assert out == ""
    assert len(err.splitlines()) == 1
    assert expected in err


@pytest.mark.needs("strace")
def test_the_disk_is_synced_between_the_write_and_the_answer(tmp_path: Path) -> None:
    """Under strace: write of the log, fdatasync begun and finished, answer; and rename, fsync of the directory."""
    calls = tmp_path / "calls"
    what = "trace=write,pwrite64,fdatasync,fsync,rename,renameat,renameat2"
    node = Node(
        "--data",
        str(tmp_path / "data"),
        prefix=("strace", "-f", "-y", "-s", "300", "-o", str(calls), "-e", what),
    )
    node.init()
    assert node.patient(type="write", key=1, value=4711)["type"] == "write_ok"
    node.end()
    lines = calls.read_text().splitlines()

    def first(pattern: str, start: int = 0) -> int:
        return next(i for i in range(start, len(lines)) if re.search(pattern, lines[i]))

    rename = first(r"rename\w*\(.*wal\.tmp")
    assert first(r"fdatasync\(.*wal\.tmp>\) += 0") < rename
    assert first(r"fsync\(\d+<[^>]*/data>\) += 0", rename) > rename
    written = first(r"write\(\d+<[^>]*/wal>.*value")
    synced = _sync_after(lines, written)
    answered = first(r"write\(1<.*write_ok")
    assert written < synced < answered


def _sync_after(lines: list[str], start: int) -> int:
    """Return the line on which the first fdatasync ends that began after ``start``."""
    for i in range(start, len(lines)):
        whole = re.match(r"(\d+) +fdatasync\(.*\) += 0", lines[i])
        begun = re.match(r"(\d+) +fdatasync\(.*<unfinished", lines[i])
        if whole:
            return i
        if begun:
            done = re.compile(rf"{begun[1]} +<\.\.\. fdatasync resumed>.*= 0")
            return next(j for j in range(i, len(lines)) if done.match(lines[j]))
    raise AssertionError("no fdatasync")


def test_sigkill_is_the_status_that_is_seen(node: Node) -> None:
    node.init()
    os.kill(node.process.pid, signal.SIGKILL)
    assert node.process.wait(120) == -signal.SIGKILL
