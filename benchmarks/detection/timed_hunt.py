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
from importlib import import_module
from pathlib import Path
from runpy import run_path
from typing import NoReturn

import splitbrain
from checkers import registry
from harness.planning.spec import RunSpec

UNLIMITED_MINUTES = 60


def timed_hunt(system: str, limit_s: float, start_s: float, **arguments: object) -> NoReturn:
    """Hunt in this process, and end it at the first failure or after ``limit_s`` of CPU time."""
    began_s = time.process_time()

    def end(sign: str) -> NoReturn:
        cpu_s = time.process_time() - began_s if sign else math.inf
        print(json.dumps({"cpu_s": cpu_s, "sign": sign, "start_s": start_s}), flush=True)
        os._exit(0)

    signal.signal(signal.SIGPROF, lambda *_: end(""))
    signal.setitimer(signal.ITIMER_PROF, limit_s)
    outcome = splitbrain.hunt(system, minutes=UNLIMITED_MINUTES, shrink=False, **arguments)
    if not outcome.signs:
        sys.exit(f"a hunt of {system} ended early")
    end(next(iter(outcome.signs)))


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
    import_module("harness.hunting.orchestration")
    start_s = time.process_time()
    for seed in map(int, seeds):
        with tempfile.TemporaryDirectory() as store:
            if not os.fork():
                arguments = {"bug": bug or None, "seed": seed, "invariants": invariants, "store": store}
                timed_hunt(system, float(seconds), start_s, **arguments)
            if os.wait()[1]:
                sys.exit(1)


if __name__ == "__main__":
    main()
