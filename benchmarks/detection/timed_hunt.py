"""Times hunts with the Splitbrain on Python's path, for ``first_failure.py``. Prints a line of JSON for each seed.

python -P benchmarks/detection/timed_hunt.py SYSTEM BUG SECONDS SEED...

With ``--declared`` first, the protocol gets its declarations from ``benchmarks/declarations.py``. It is started
by its path, because the checkout that it measures may have no such module, or an older one.
"""

from __future__ import annotations

import json
import math
import os
import signal
import sys
import tempfile
import time
from concurrent.futures import Future
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from runpy import run_path
from typing import Any, NoReturn

from harness.campaigns.jobs import Batch, Job, guarded, make
from harness.hunting.scheduler import Bounds

from checkers import registry
from harness.hunting.orchestration import HuntObserver, HuntRequest, hunt
from harness.planning.spec import RunSpec
from harness.storage.store import Store

UNLIMITED_S = 3_600


class TimedWorker(nullcontext):
    """A ``WorkerPool`` in this process, which it ends at the first failure or after ``limit_s`` of CPU time."""

    def __init__(self, limit_s: float, imports_s: float) -> None:
        super().__init__(self)
        self._limit_s = limit_s
        self._imports_s = imports_s
        self._began_s = 0.0

    def capacity(self) -> int:
        return 1

    def begin(self, job: Job | Batch) -> Future[Any]:
        if not self._began_s:
            self._began_s = time.process_time()
            signal.signal(signal.SIGPROF, lambda *_: self._end(""))
            signal.setitimer(signal.ITIMER_PROF, self._limit_s)
        if isinstance(job, Batch):
            result = job.work()
            sign = next(iter(result.totals.failures), "")
        else:
            result = guarded(job, partial(make, job, Path(job.folder)))
            sign = getattr(result, "sign", "")
        if sign:
            self._end(sign)
        future: Future[Any] = Future()
        future.set_result(result)
        return future

    def result_of(self, _job: Job | Batch, future: Future[Any]) -> Any:
        return future.result()

    ended = result_of  # Older checkouts call it by this name.

    def _end(self, sign: str) -> NoReturn:
        cpu_s = time.process_time() - self._began_s if sign else math.inf
        row = {"cpu_s": cpu_s, "sign": sign, "start_s": self._imports_s + self._began_s}
        print(json.dumps(row), flush=True)
        os._exit(0)


def timed_hunt(spec: RunSpec, worker: TimedWorker, store: Store) -> NoReturn:
    bounds = Bounds(UNLIMITED_S, first=True)
    request = HuntRequest(base=spec, stated=frozenset(), bounds=bounds, began=time.monotonic(), place=worker)
    hunt(request, store, HuntObserver())
    sys.exit(f"the hunt of seed {spec.seed} ended early")


def declarations_of(system: str) -> list[str]:
    """Return references to the declarations of a protocol, if it is one of the benchmark's."""
    from harness.planning.system_registry import under_test  # noqa: PLC0415  older releases lack these
    from splitbrain_loader.references import reference_of  # noqa: PLC0415

    by_name = run_path(str(Path(__file__).parents[1] / "declarations.py"))["DECLARATIONS"]
    protocol = under_test(RunSpec(system=system))
    declarations = () if protocol.step_invariants else by_name[protocol.name]
    return [reference_of(declaration, declaration.name) for declaration in declarations]


def main() -> None:
    is_declared = sys.argv[1] == "--declared"
    system, bug, seconds, *seeds = sys.argv[1 + is_declared :]
    invariants = declarations_of(system) if is_declared else []
    for name in registry.names():
        registry.describe(name)
    worker = TimedWorker(float(seconds), time.process_time())
    for seed in map(int, seeds):
        with tempfile.TemporaryDirectory() as store:
            if not os.fork():
                timed_hunt(
                    RunSpec(system=system, bug=bug or None, seed=seed, invariants=invariants),
                    worker,
                    Store(Path(store)),
                )
            if os.wait()[1]:
                sys.exit(1)


if __name__ == "__main__":
    main()
