"""A long log keeps its beginning, its end, and the lines around faults and crashes."""

import re
import subprocess
import sys
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.live.hosts import supervisor
from harness.live.members.log_limit import LogLimit
from harness.live.node_logs import note_size
from harness.storage import logs
from tests.text import mentions

MB = 1 << 20
NODE = """#!/usr/bin/env python3
import json, os, sys, threading
for line in sys.stdin:
    message = json.loads(line)
    body = message["body"]
    reply = {**body, "type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}
    print(json.dumps({"src": message["dest"], "dest": message["src"], "body": reply}), flush=True)
    if body["type"] == "echo" and not os.fstat(2).st_size:
        sys.stderr.write(("all is well " * 80 + "\\n") * 3000)
        (thread := threading.Thread(target=lambda: 1 / 0)).start()
        thread.join()
        sys.stderr.write(("all is well " * 80 + "\\n") * 3000)
"""


class Node:
    """Logs numbered lines, as a process does that has the file open."""

    def __init__(self, directory):
        self.runner = SimpleNamespace(name="n0", folder=directory, writes_log=True, log_sizes=[])
        self.limit = LogLimit([self.runner])
        self.log = directory / logs.LOG_FILE
        self.lines = 0

    def write(self, text):
        with self.log.open("ab") as file:
            file.write(text)
        note_size(self.runner.folder, self.runner.log_sizes)

    def chat(self, megabytes, scanned=None):
        for _ in range(megabytes * 10):
            self.write(b"".join(b"%099d\n" % (self.lines + number) for number in range(1000)))
            self.lines += 1000
            self.limit.trim(lambda _: scanned)

    def finish(self):
        self.limit.finish()
        return self.log.read_bytes()


@pytest.fixture
def node(tmp_path, monkeypatch):
    monkeypatch.setenv(logs.LIMIT_VARIABLE, "1")
    return Node(tmp_path)


def test_a_short_log_stays_whole(node):
    node.chat(1)
    assert node.finish().count(b"\n") == node.lines


@pytest.mark.parametrize("faults", [0, 1, 30])
def test_a_long_log_is_bounded_all_the_time_and_keeps_what_matters(node, faults):
    wanted = {0}
    for _ in range(faults):
        node.chat(1 if faults > 1 else 3)
        node.limit.keep_present()
        wanted |= set(range(node.lines - 20, node.lines + 20))
        assert node.log.stat().st_blocks * 512 < 1.5 * MB
    node.chat(3)
    assert node.log.stat().st_blocks * 512 < 1.5 * MB
    text = node.finish()
    assert len(text) <= MB
    numbers = [int(line) for line in text.splitlines() if not line.startswith(b"splitbrain: ")]
    assert numbers == sorted(set(numbers))
    assert wanted | {node.lines - 1} <= set(numbers)
    omitted = sum(map(int, re.findall(rb"splitbrain: (\d+) bytes", text)))
    assert omitted == 100 * (node.lines - len(numbers))


def test_lines_keep_their_times(node):
    node.chat(3)
    before = time.monotonic_ns()
    node.limit.keep_present()
    node.write(b"ERROR here\n")
    after = time.monotonic_ns()
    node.chat(3)
    offset = node.finish().index(b"ERROR")
    assert before < next(at for at, size in node.runner.log_sizes if size > offset) < after
    assert node.runner.log_sizes[-1][1] == node.log.stat().st_size


def test_nothing_is_removed_before_it_was_searched_for_crashes(node):
    node.chat(3, scanned=MB)
    assert b"\0" not in node.log.read_bytes()


def test_a_gate_still_learns_what_code_ran(node):
    node.chat(2)
    node.write(reached := f"{logs.REACHED}7\n".encode())
    node.chat(3)
    assert reached in node.finish()


def test_one_endless_line_is_cut_too(node):
    node.write(b"a" + b"x" * 3 * MB + b"z")
    text = node.finish()
    assert len(text) <= MB
    assert text[:1] + text[-1:] == b"az"


def test_a_log_that_its_node_empties_starts_afresh(node):
    node.chat(3)
    node.log.write_bytes(b"")
    node.chat(2)
    assert b"\0" not in node.finish()


def test_a_crash_in_the_middle_fails_the_run_and_stays_in_the_log(call, monkeypatch):
    monkeypatch.setenv(logs.LIMIT_VARIABLE, "1")
    Path("node.py").write_text(NODE)
    Path("node.py").chmod(0o755)
    done = call("test", "--bin=./node.py", "--workload=echo", "--nodes=1", "--time-limit=0.5", "--rate=50")
    assert done.code == 1
    log = (done.directory / "nodes/n0" / logs.LOG_FILE).read_text()
    assert len(log) <= MB
    assert "ZeroDivisionError" in log
    assert not logs.is_read_whole(done.directory)


@pytest.mark.parametrize("value", ["0", "1G"])
def test_a_wrong_limit_is_named(call, monkeypatch, value):
    monkeypatch.setenv(logs.LIMIT_VARIABLE, value)
    done = call("test")
    assert done.code == 254
    assert mentions(done.err, logs.LIMIT_VARIABLE, value)


def test_a_log_on_another_host_is_bounded_there(tmp_path):
    node = "import sys; sys.stderr.writelines('%099d\\n' % number for number in range(50_000))"
    start = [sys.executable, supervisor.__file__, "start", tmp_path, "1", str(MB)]
    subprocess.run([*start, sys.executable, "-c", node], check=True)
    follow = [sys.executable, supervisor.__file__, "follow", tmp_path, "1", "0"]
    with subprocess.Popen(follow, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as follower:
        follower.stdin.write(b"g")
        follower.stdin.flush()
        follower.stdout.read()
    text = (tmp_path / logs.LOG_FILE).read_bytes()
    assert len(text) <= MB
    beginning, end = ([int(line) for line in part.split()] for part in text.split(supervisor.OMITTED))
    assert beginning == list(range(len(beginning))) != []
    assert end == list(range(50_000 - len(end), 50_000)) != []
    assert logs.OMITTED.endswith(supervisor.OMITTED.partition(b"further")[2])
