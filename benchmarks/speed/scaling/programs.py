"""Programs that use the public API. The installation under test runs this file: ``programs.py NAME``.

The size is in the variable N. A program returns whether its verdict is valid, which becomes the exit code.
"""

import json
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Any
from urllib.request import ProxyHandler, build_opener

lazy from hypothesis import HealthCheck, given, settings

import splitbrain
lazy from splitbrain.checkers import Op, check, online
lazy from splitbrain.fleet import Fleet
lazy from splitbrain.strategies import faults, operations

SIZE = int(os.environ["N"])


def history() -> list[Op]:
    with Path("history.jsonl").open() as lines:
        return [Op(**json.loads(line)) for line in lines]


def check_online() -> bool:
    checker = online("linearizability", {})
    assert checker is not None
    for op in history():
        checker.observe(op)
        if checker.violated():
            return False
    return checker.verdict() == "valid"


def run() -> bool:
    outcome = splitbrain.run("raft", nodes=3, nemesis=["partition"], time_limit=SIZE, rate=50)
    last = outcome.messages()[-1]
    assert outcome.state(last.src, last.sent_step) is not None
    return bool(outcome)


def hunt() -> bool:
    return splitbrain.hunt("primary.py", runs=SIZE, nemesis="pause", time_limit=1).verdict != "invalid"


def strategies() -> bool:
    fields: dict[str, Any] = {"nodes": 3, "time_limit": 2}
    drawn = []

    @settings(max_examples=SIZE, deadline=None, derandomize=True, suppress_health_check=list(HealthCheck))
    @given(faults("raft", nemesis=["kill", "partition"], **fields), operations("raft", **fields))
    def draw(schedule: Any, requests: Any) -> None:
        drawn.append((schedule, requests))

    draw()
    return len(drawn) == SIZE


def serve() -> bool:
    """Load the first page of `splitbrain serve`, and a search."""
    with subprocess.Popen(
        ["splitbrain", "serve", "--port", "0"], stdout=subprocess.PIPE, text=True
    ) as server:
        try:
            assert server.stdout is not None
            address = next(found[0] for line in server.stdout if (found := re.search(r"http://\S+/", line)))
            browser = build_opener(ProxyHandler({}))
            return all(
                b"<html" in browser.open(address + query).read() for query in ("", "runs.html?find=seed+1")
            )
        finally:
            server.terminate()


def fleet() -> bool:
    """Work through a plan, with a note and a lock for each task."""
    board = Fleet()
    board.add_all(json.loads(Path("plan.json").read_text()))
    for number in range(SIZE):
        task = board.claim(holder="agent")
        lock = board.lock("main", holder="agent")
        assert task is not None
        assert lock is not None
        board.put(f"notes/{number}", {"step": number})
        board.release(lock)
        board.done(task, result="approved")
    return len(board.keys("notes/")) == SIZE and board.claim(holder="agent") is None


PROGRAMS = {
    "check": lambda: bool(splitbrain.check("history.jsonl")),
    "checkers.check": lambda: check(history()).verdict == "valid",
    "checkers.online": check_online,
    "run": run,
    "hunt": hunt,
    "strategies": strategies,
    "serve": serve,
    "fleet": fleet,
}

if __name__ == "__main__":
    try:
        valid = PROGRAMS[sys.argv[1]]()
    except Exception as error:  # noqa: BLE001 - Python's own exit code would read as an invalid verdict
        print(repr(error))
        sys.exit(255)
    sys.exit(0 if valid else 1)
