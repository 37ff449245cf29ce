"""Hunts of real clusters with scripted results."""

from __future__ import annotations

from pathlib import Path

import pytest

from harness.hunting.preparing import preparation, workload_trials
from harness.hunting.preparing.preparation import Prepared
from harness.hunting.preparing.workload_trials import Trials
from harness.hunting.search_space.space import SearchSpace
from harness.planning.spec import RunSpec
from harness.running.recording.resource_use import Use
from tests.command_line import Call

CLIENT = """
import sys
from pathlib import Path

port = 8080
requests = {"read", "write", "add"}
LISTEN = "import socket, sys, time; s = socket.create_server((sys.argv[1], 8080)); time.sleep(99)"

def command(place):
    with open("starts", "a") as starts:
        print(place.starts, oct(place.folder.parents[2].stat().st_mode & 0o777), sep="-", file=starts)
    return [sys.executable, "-S", "-c", LISTEN, place.address]

class Client:
    def open(self, host, port): ...
    def close(self): ...
    def invoke(self, op):
        if "counter" in self.workload:
            raise KeyError("element")
        return [] if (self.workload, op["type"]) == ("g-set", "read") else None
"""
BASE = RunSpec(name="db", system="db.py", env="process", recovery_s=1.0)
FAULTS = {
    "partition": ["partition:halves", "partition:isolated-leader"],
    "kill": ["kill:all", "kill:leader"],
    "clock": ["clock:drift"],
}
SPACE = SearchSpace(BASE, ["lww-register", "register", "txn-list-append", "g-set"], FAULTS)


@pytest.fixture(autouse=True)
def client(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    del call  # it changes the directory
    Path("db.py").write_text(CLIENT)
    monkeypatch.setattr(workload_trials, "TRIAL_S", 0.1)


def hunted(
    call: Call,
    monkeypatch: pytest.MonkeyPatch,
    *flags: str,
    pending: tuple[str, ...] = (),
    space: SearchSpace = SPACE,
    large_values_s: float = 0.0,
) -> tuple[int, str]:
    prepared = Prepared(
        space,
        Trials(pending=list(pending), served=space.workloads),
        Use(10.0, 1.0, 1),
        large_values_s=large_values_s,
    )
    monkeypatch.setattr(preparation, "prepare", lambda *_, **__: prepared)
    called = call("hunt", "--system", "db.py", "--seed", "1", "--no-shrink", "-v", *flags)
    return called.code, called.out + called.err
