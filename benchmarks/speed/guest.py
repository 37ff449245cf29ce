"""Whether runs in the deterministic guest repeat, and how long an outage of ten minutes takes there.

    python -m benchmarks.speed.guest [--reruns 20] [SYSTEM...]
    python -m benchmarks.speed.guest --outage

Each system runs once with partitions, kills and pauses, and is then replayed. Half of the replays share the CPUs with
busy loops. It needs the kernel, and the systems' programs or modules. The exit code is 1 if a replay differs, if
the outage takes more than a tenth of its length, or if a run is not valid. Only systems with known failures may fail.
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
from contextlib import contextmanager
from pathlib import Path

from benchmarks.earlier import ROOT
from harness.storage.store import create_root

THREE_NODES = ("--nodes=3", "--nemesis=partition,kill,pause")
SYSTEMS = {
    "redis": ("--system=redis", *THREE_NODES),
    "etcd": ("--system=etcd", *THREE_NODES),
    "zookeeper": ("--system=zookeeper", *THREE_NODES),
    "pysyncobj": (f"--system={ROOT}/benchmarks/published/pysyncobj_client.py", *THREE_NODES),
    "nats": ("--system=nats", *THREE_NODES),
    "postgresql": (f"--system={ROOT}/examples/postgresql.py", "--nodes=1", "--nemesis=kill,pause"),
}
MAY_FAIL = ("redis", "zookeeper", "pysyncobj")
"""These lose writes or diverge under such faults."""
BRIEF = ("--env=vm", "--seed=1", "--time-limit=5", "--interval=2", "--rate=10")
OUTAGE_S = 600
BUSY_S = 3600


def splitbrain(*arguments: object) -> str:
    command = [sys.executable, "-m", "splitbrain", *map(str, arguments)]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode > 2:
        sys.exit(done.stderr)
    return done.stdout


@contextmanager
def loaded_host() -> Iterator[None]:
    loop = f"import time\nend = time.monotonic() + {BUSY_S}\nwhile time.monotonic() < end: pass"
    busy = subprocess.Popen([sys.executable, "-c", loop])
    try:
        yield
    finally:
        busy.kill()
        busy.wait()


def identical_replays(store: Path, reruns: int) -> int:
    """Replay the latest run in two processes, each of which boots its own guest."""

    def replayed(times: int) -> int:
        return splitbrain("replay", "latest", f"--store={store}", f"--times={times}").count("\nidentical:")

    with ThreadPoolExecutor() as threads:
        return sum(threads.map(replayed, filter(None, (reruns // 2, reruns - reruns // 2))))


def is_expected(name: str, verdict: str) -> bool:
    return verdict == "valid" or (verdict == "invalid" and name in MAY_FAIL)


def repeats(name: str, reruns: int, store: Path) -> bool:
    splitbrain("test", *SYSTEMS[name], *BRIEF, f"--store={store}")
    results = json.loads((store / "latest/results.json").read_bytes())
    if not (store / "latest/guest.json").is_file():
        sys.exit(f"{name}: {results['results'][0]['why']}")
    unloaded = identical_replays(store, reruns - reruns // 2)
    with loaded_host():
        loaded = identical_replays(store, reruns // 2)
    print(
        f"{name:<12}{results['verdict']:<9}{results['summary']['ok']:>4} operations ok; identical replays: "
        f"{unloaded + loaded} of {reruns}, {loaded} of them on a loaded host",
        flush=True,
    )
    return unloaded + loaded == reruns and is_expected(name, results["verdict"])


def outage_is_fast(store: Path) -> bool:
    fault = {
        "start_ms": 5000,
        "stop_ms": (5 + OUTAGE_S) * 1000,
        "family": "partition",
        "shape": "isolated-leader",
    }
    create_root(store)
    (store / "faults.json").write_text(json.dumps({"format": 1, "faults": [{**fault, "target": "leader"}]}))
    flags = (
        "--nodes=3",
        "--env=vm",
        "--seed=1",
        "--rate=1",
        f"--time-limit={OUTAGE_S + 15}",
        f"--store={store}",
    )
    began = time.monotonic()
    splitbrain("test", "--system=redis", *flags, f"--schedule={store}/faults.json")
    taken_s = time.monotonic() - began
    results = json.loads((store / "latest/results.json").read_bytes())
    print(
        f"a partition of Redis for {OUTAGE_S} s ({results['verdict']}) took {taken_s:.0f} s with boot and report"
    )
    has_run = (store / "latest/guest.json").is_file() and is_expected("redis", results["verdict"])
    return has_run and taken_s <= OUTAGE_S / 10


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("systems", nargs="*", default=list(SYSTEMS), metavar="SYSTEM")
    parser.add_argument("--reruns", type=int, default=20)
    parser.add_argument("--outage", action="store_true")
    options = parser.parse_args()
    if unknown := set(options.systems) - SYSTEMS.keys():
        parser.error(f"no system {min(unknown)}; the names are {', '.join(SYSTEMS)}")
    with tempfile.TemporaryDirectory(prefix="splitbrain-guests-") as name:
        if options.outage:
            return int(not outage_is_fast(Path(name)))
        repeated = [repeats(system, options.reruns, Path(name, system)) for system in options.systems]
    return int(not all(repeated))


if __name__ == "__main__":
    sys.exit(main())
