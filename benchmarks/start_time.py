"""The time until the nodes of a real run are ready, as a ratio to an earlier commit.

    python benchmarks/start_time.py [--commit 0dcc34dc] [--seconds 130] [CASE ...]

Each measurement is a new process that plans a run of three nodes and starts them. It includes the imports, and ends
when every node is ready. The two versions take turns until the time is up. The fastest start of each counts, so that
building an image does not. A ratio below 1 means that the present version is faster.
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
from contextlib import closing
from pathlib import Path
from typing import Any

from benchmarks.earlier import ROOT, checkout
from harness.live.containers.engine import Engine
from harness.live.third_party.pod import pod_image

PROBE = """
import io, json, sys
from pathlib import Path
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec

async def main(cluster):
    await cluster.start_all()
    print("ready", flush=True)

plan = make_plan(RunSpec(**json.loads(sys.argv[1])))
plan.environment.drive(plan, Path(sys.argv[2]), io.BytesIO(), [], lambda *_: None, main)
"""
CLIENT = """
import socket
port, requests = 8080, {"echo"}
class Client:
    def open(self, host, port): socket.create_connection((host, port), 2).close()
    def invoke(self, op): return op["echo"]
    def close(self): pass
def command(place): return ["/usr/bin/python3", "-m", "http.server", "--bind", place.address, "8080"]
"""
COMPOSE = """
services:
  web: {{image: "{image}", command: python3 -m http.server 8080, expose: [8080], scale: 3}}
"""


def write_cases(directory: Path) -> dict[str, dict[str, Any]]:
    """Write the systems' files, and return the fields of each case's ``RunSpec``."""
    with closing(Engine()) as host:
        image = pod_image(host.client, None)  # any image with Python would do
    client = directory / "client.py"
    client.write_text(CLIENT)
    compose = directory / "compose.yaml"
    compose.write_text(COMPOSE.format(image=image))
    served = {"system": str(client), "workload": "echo", "nodes": 3}
    contained = {**served, "env": "docker", "options": {"image": image}}
    return {
        "process": {"env": "process", "nodes": 3, "nemesis": ["partition"]},
        "docker": {"env": "docker", "nodes": 3, "nemesis": ["partition"]},
        "client-process": {**served, "env": "process", "nemesis": ["kill"]},
        "client-docker": {**contained, "nemesis": ["kill"]},
        "client-docker-partition": {**contained, "nemesis": ["partition"]},
        "compose": {
            "system": str(compose),
            "workload": "echo",
            "options": {"compose": {"client": str(client)}},
            "env": "docker",
            "nemesis": ["partition"],
        },
    }


def start_s(version: Path, fields: dict[str, Any]) -> float:
    """Return how long the version in a directory takes to start a run."""
    with tempfile.TemporaryDirectory() as run:
        command = [sys.executable, "-c", PROBE, json.dumps(fields), run]
        began = time.monotonic()
        with subprocess.Popen(command, cwd=version, stdout=subprocess.PIPE) as probe:
            assert probe.stdout is not None
            if not probe.stdout.readline():
                sys.exit(f"the run did not start in {version}: {fields}")
            elapsed_s = time.monotonic() - began
    return elapsed_s


def compare(earlier: Path, cases: dict[str, dict[str, Any]], seconds: float) -> None:
    """Measure each case at least twice, and then as often as its share of the remaining time allows."""
    deadline = time.monotonic() + seconds
    print(f"{'case':<24} {'starts':>6} {'earlier s':>9} {'now s':>6} {'ratio':>6}")
    for done, (name, fields) in enumerate(cases.items()):
        share_s = (deadline - time.monotonic()) / (len(cases) - done)
        until = time.monotonic() + share_s
        before: list[float] = []
        now: list[float] = []
        while len(now) < 2 or time.monotonic() < until:
            before.append(start_s(earlier, fields))
            now.append(start_s(ROOT, fields))
        ratio = min(now) / min(before)
        print(f"{name:<24} {len(now):>6} {min(before):>9.2f} {min(now):>6.2f} {ratio:>6.2f}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("cases", nargs="*", metavar="CASE")
    parser.add_argument("--commit", default="0dcc34dc")
    parser.add_argument("--seconds", type=float, default=130)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as name, checkout(arguments.commit) as earlier:
        cases = write_cases(Path(name))
        if unknown := set(arguments.cases) - cases.keys():
            parser.error(f"unknown case {min(unknown)}; the cases are {', '.join(cases)}")
        os.environ.pop(
            "PYTHONDONTWRITEBYTECODE", None
        )  # both versions keep their bytecode, as when installed
        os.environ["PYTHONPYCACHEPREFIX"] = str(Path(name, "bytecode"))
        compare(earlier, {case: cases[case] for case in arguments.cases or cases}, arguments.seconds)


if __name__ == "__main__":
    main()
