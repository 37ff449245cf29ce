"""The requests per second that a run sends through a client file, as a ratio to a bare threaded loop.

    python -m benchmarks.speed.request_rate [--commit 4181557] [--seconds 5] [--clients 8] [--rounds 3] [SYSTEM...]

The systems are ``redis`` and ``postgresql``. They need their servers on the PATH, and the packages ``redis`` and
``psycopg``. The loop sends the requests of the run's history again, with the same ``Client`` class and as many
threads, to a new server. ``--commit`` also measures that commit's harness. Figures are medians over the rounds.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from itertools import cycle
from pathlib import Path
from statistics import median
from types import ModuleType
from typing import Any

from benchmarks.earlier import ROOT, checkout
from harness.systems.port import Place
from splitbrain_loader import load

CLIENTS = Path(__file__).with_name("registers")
ADDRESS = "127.18.250.1"
START_S = 30

Request = dict[str, Any]


@contextmanager
def directory() -> Iterator[Path]:
    """Yield a temporary directory that a server can reach as another user."""
    with tempfile.TemporaryDirectory() as name:
        Path(name).chmod(0o755)
        yield Path(name)


def through_harness(root: Path, file: Path, seconds: float, clients: int) -> list[Request]:
    """Return the requests that the harness in ``root`` sends within ``seconds`` when nothing limits its rate."""
    with directory() as store:
        load_flags = f"--nodes 1 --rate 1000000 --concurrency {clients} --time-limit {seconds} --quiet 0"
        command = [sys.executable, "-m", "splitbrain", "test", "--system", file, "--store", store]
        done = subprocess.run(
            [*command, *load_flags.split()], cwd=root, capture_output=True, text=True, check=False
        )
        if done.returncode:
            raise SystemExit(f"{root}: {file.name}: exit code {done.returncode}\n{done.stdout}{done.stderr}")
        with (store / "latest" / "history.jsonl").open() as lines:
            invocations = [op for op in map(json.loads, lines) if op["type"] == "invoke"]
    end_ns = invocations[0]["time"] + seconds * 1e9
    return [request_of(op) for op in invocations if op["time"] < end_ns]


def request_of(op: dict[str, Any]) -> Request:
    request = {"type": op["f"], "key": op["key"]}
    if op["f"] == "cas":
        return request | dict(zip(("from", "to"), op["value"], strict=True))
    return request | {"value": op.get("value")}


@contextmanager
def server(module: ModuleType) -> Iterator[None]:
    """Run the client file's server until it is no longer needed."""
    with directory() as folder:
        command = module.command(Place("n0", {"n0": ADDRESS}, folder, {}))
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
            try:
                wait_until_serving(module)
                yield
            finally:
                process.terminate()


def wait_until_serving(module: ModuleType) -> None:
    deadline = time.monotonic() + START_S
    while True:
        try:
            if hasattr(module, "setup"):
                module.setup({"n0": (ADDRESS, module.port)})
            bare_loop(module, [{"type": "read", "key": 0}], 0.01)
        except Exception:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)
        else:
            return


def bare_loop(module: ModuleType, requests: list[Request], seconds: float) -> int:
    """Send the requests in a loop for ``seconds``, and return how many were sent."""
    client = module.Client()
    client.open(ADDRESS, module.port)
    deadline = time.monotonic() + seconds
    sent = 0
    for request in cycle(requests):
        if time.monotonic() > deadline:
            break
        client.invoke(request)
        sent += 1
    client.close()
    return sent


def through_threads(file: Path, requests: list[Request], seconds: float, clients: int) -> int:
    """Return how many requests bare threads send within ``seconds``."""
    module = load(str(file)).module
    with server(module), ThreadPoolExecutor(clients) as pool:
        loops = [pool.submit(bare_loop, module, requests[n::clients], seconds) for n in range(clients)]
        return sum(loop.result() for loop in loops)


def measure(system: str, roots: dict[str, Path], options: argparse.Namespace) -> None:
    file = CLIENTS / f"{system}_register.py"
    counts: dict[str, list[int]] = {name: [] for name in ("bare threads", *roots)}
    for _ in range(options.rounds):
        for name, root in roots.items():
            requests = through_harness(root, file, options.seconds, options.clients)
            counts[name].append(len(requests))
        counts["bare threads"].append(through_threads(file, requests, options.seconds, options.clients))
    bare = median(counts["bare threads"])
    for name, measured in counts.items():
        rate = median(measured) / options.seconds
        print(f"{system:<11} {name:<13} {rate:>7,.0f} requests/s  {median(measured) / bare:.2f}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("systems", nargs="*", default=["redis", "postgresql"], metavar="SYSTEM")
    parser.add_argument("--commit")
    parser.add_argument("--seconds", type=float, default=5.0)
    parser.add_argument("--clients", type=int, default=8)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    with ExitStack() as stack:
        roots = {options.commit: stack.enter_context(checkout(options.commit))} if options.commit else {}
        roots["this tree"] = ROOT
        for system in options.systems:
            measure(system, roots, options)


if __name__ == "__main__":
    main()
