"""A fault can wait for a failed write or a renamed file, and then strikes that node."""

from __future__ import annotations

import pytest

from checkers import read_history
from checkers.faults import faults
from harness.live.faults.disk_events import DiskEventReader, DiskEventWriter
from harness.planning.spec import RunSpec
from harness.running.run import execute
from nemeses.fault import DISK_ERROR, DISK_EVENT, RENAME, Fault, Trigger

SERVER = """
import os, socket, sys, time
from contextlib import suppress

name, address, data = sys.argv[1:]
listener = socket.create_server((address, 7001))
while True:
    time.sleep(0.02)
    with suppress(OSError):
        with open(data + "/new", "w") as file:
            file.write("state")
        if name == "n2":
            os.rename(data + "/new", data + "/state")
"""
CLIENT = """
import sys

port = 7001

def command(place):
    return [sys.executable, "-S", "-c", SERVER, place.name, place.address, str(place.folder)]

class Client:
    def open(self, host, port): ...
    def close(self): ...
    def invoke(self, op):
        return {"value": None} if op["type"] == "read" else True
"""
FULL = Fault(start_ms=300, stop_ms=1500, family="disk", shape="full", target=("n1",))


@pytest.mark.needs("fuse")
@pytest.mark.parametrize(
    ("event", "others", "struck"),
    [
        (DISK_ERROR, [FULL], ["n1"]),
        (RENAME, [], ["n2"]),
        pytest.param(DISK_ERROR, [], [], marks=pytest.mark.nightly),
    ],
)
def test_a_power_loss_strikes_the_node_whose_disk_had_the_event(tmp_path, event, others, struck):
    client = tmp_path / "client.py"
    client.write_text(f"SERVER = {SERVER!r}\n{CLIENT}")
    trigger = Trigger(DISK_EVENT, event)
    loss = Fault(start_ms=100, stop_ms=1500, family="power-loss", shape="one", target="one", trigger=trigger)
    spec = RunSpec(system=str(client), env="process", nodes=3, rate=20, time_limit=2, quiet=0)
    spec.faults = [loss, *others]
    execute(spec, tmp_path / "run", report=False)
    recorded, *_ = faults(read_history(tmp_path / "run" / "history.jsonl"))
    assert recorded.targets == struck


def test_a_flood_of_one_event_does_not_hide_another(tmp_path, monkeypatch):
    monkeypatch.setattr("harness.live.faults.disk_events.time.monotonic_ns", lambda: 5)
    heard = []
    reader = DiskEventReader({"n0": tmp_path}, lambda node, line: heard.append((node, line.data)))
    writer = DiskEventWriter(tmp_path)
    for event in (RENAME, RENAME, RENAME, DISK_ERROR):
        writer.write(event)
    reader.poll()
    reader.close()
    assert heard == [("n0", RENAME), ("n0", DISK_ERROR)]
