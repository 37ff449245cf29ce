"""A container's log is copied while it grows, and each line once."""

import time

import pytest

from harness.live.containers import engine
from harness.live.containers.log_copy import LogCopy
from tests.harness.live.engines import held_engine

pytestmark = pytest.mark.needs("docker")

PROGRAM = """
import os, time
for number in range(3000):
    os.write(1 + number % 2, b"%d\\n" % number)
    time.sleep(0.0002)
os.write(1, b"x" * 50_000 + b"\\n")
time.sleep(0.1)
os.write(1, b"unfinished")
"""


@pytest.mark.parametrize("tty", [False, pytest.param(True, marks=pytest.mark.nightly)])
def test_no_line_is_lost_or_repeated_by_interruptions_and_restarts(tmp_path, tmp_path_factory, tty):
    path, sizes = tmp_path / "log", []
    copy = LogCopy(path, sizes)
    with held_engine(tmp_path_factory) as client:
        command = ["python3", "-c", PROGRAM]
        container = client.containers.create("splitbrain-base", command, labels=engine.labels(), tty=tty)
        try:
            for _ in range(2):
                container.start()
                for _ in range(5):
                    copy.follow(container)
                    time.sleep(0.05)
                    copy.catch_up(container)
                copy.follow(container)
                container.wait()
                deadline = time.monotonic() + 30
                while not tty and b"xx" not in path.read_bytes()[-60_000:]:  # it arrives unasked
                    assert time.monotonic() < deadline
                    time.sleep(0.01)
                copy.catch_up(container)
            assert path.read_bytes() == container.logs()
        finally:
            container.remove(force=True)
    assert sizes[-1][1] == path.stat().st_size


def test_a_stream_that_ends_as_it_is_stopped_spoils_no_other_request(tmp_path, tmp_path_factory):
    copy = LogCopy(tmp_path / "log", [])
    with held_engine(tmp_path_factory) as client:
        container = client.containers.create("splitbrain-base", ["echo", "once"], labels=engine.labels())
        try:
            container.start()
            container.wait()
            for attempt in range(40):
                copy.follow(container)
                time.sleep(attempt % 20 / 10_000)
                copy.catch_up(container)
        finally:
            container.remove(force=True)
    assert (tmp_path / "log").read_text() == "once\n"
