"""Which modules of the built-in protocols' rules about design choices notice which defects?

    python -m benchmarks.detection.invariants [SYSTEM ...] [--seconds 5] [--mutants 100] [--seed 2] [--only PATTERN]

The defects are the cases in ``benchmarks/rule_cases/``, the planted bugs, the other harmful patches in
``benchmarks/``, and the mutants that ``splitbrain mutate`` chooses with this seed. Each gets short runs in which
those rules only take note, until a requirement or a checker fails. A defect *needs* a module if everything else
misses it, or finds it after three times as many runs.

The exit code is 1 if a case is missed. The modules that noticed no defect are listed last: add a case for each.
Delete a rule only if it rejects a correct variant, or if a declaration states it.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import resource
import subprocess
import sys
import tempfile
import time
import traceback
from collections import Counter
from collections.abc import Iterator
from fnmatch import fnmatch
from itertools import count
from pathlib import Path
from shutil import copytree
from unittest.mock import patch

from msgspec.structs import replace

from benchmarks.detection.gate import read
from benchmarks.earlier import ROOT
from harness.gating.simulated.mutation import survey
from harness.hunting.preparing.preparation import prepare
from harness.hunting.search_space.space import SearchSpace
from harness.hunting.simulating.execute_short_runs import batch
from harness.planning.spec import RunSpec
from harness.planning.version_loader import PROTOCOL_PACKAGES
from harness.sim import invariants
from nodes.design_choices import DEPARTED, Policy

OTHERS = "others"
"""stands for the requirements and the checkers"""
LATER = 3
HELPERS = ("design_choices", "violation", "observed")
"""modules that only report for others"""
CASES = ROOT / "benchmarks/rule_cases"
PATCHES = ("unseen_bugs/first", "unseen_bugs/second", "pull_requests/*")
MEMORY_BYTES = 2 << 30


def copy_protocols(scratch: Path) -> None:
    for package in PROTOCOL_PACKAGES:
        copytree(ROOT / package, scratch / package, dirs_exist_ok=True)


def apply_patch(file: Path, scratch: Path) -> None:
    """Put the protocols into ``scratch``, with this patch and no earlier one."""
    copy_protocols(scratch)
    included = [f"--include={package}/*" for package in PROTOCOL_PACKAGES]
    subprocess.run(["git", "apply", "-C1", *included, str(file)], cwd=scratch, check=True)


def defects(space: SearchSpace, mutants: int, seed: int, scratch: Path) -> Iterator[tuple[str, RunSpec]]:
    """Yield the name of each defect, and a run that has it until the next one is yielded."""
    base = space.base
    changed = replace(base, version=str(scratch))
    for file in sorted(CASES.glob(f"{base.system}-*.patch")):
        apply_patch(file, scratch)
        yield f"case {file.stem}", changed
    for bug in space.system.bugs:
        yield f"planted {bug}", replace(base, bug=bug)
    for file in sorted(f for one in PATCHES for f in ROOT.glob(f"benchmarks/{one}/{base.system}-*.patch")):
        if read(file).kind in ("bug", "growth"):
            apply_patch(file, scratch)
            yield f"patch {file.stem}", changed
    for mutant in survey.shuffled(base, [], seed)[:mutants] if mutants else ():
        copy_protocols(scratch)
        (scratch / Path(mutant.trigger.file).relative_to(ROOT)).write_bytes(mutant.source())
        yield f"mutant {mutant.function}:{mutant.line}", changed


def hunt(space: SearchSpace, seconds: float) -> dict[str, int]:
    """Return the number of the first run in which each module, and anything else, has noticed a defect."""
    first: dict[str, int] = {}

    def note(kind: str, _why: str) -> None:
        modules = (Path(frame.f_code.co_filename).stem for frame, _ in traceback.walk_stack(sys._getframe(1)))  # noqa: SLF001
        if kind == DEPARTED:
            first.setdefault(next(module for module in modules if module not in HELPERS), run)

    with patch.object(invariants, "Policy", lambda *_: Policy(is_strict=False, warn=note)):
        for run in count(1):
            if batch(space, range(run, run + 1)).failed:
                first[OTHERS] = run
            is_decided = len(first) > 1 or OTHERS in first
            if is_decided or time.process_time() > seconds * (LATER if first else 1):
                break
    return first


def in_child(space: SearchSpace, seconds: float) -> dict[str, int]:
    """Hunt in a process of its own. A defect that hangs or exhausts memory needs no rule."""
    with tempfile.TemporaryFile("w+") as result:
        if not (child := os.fork()):
            try:
                resource.setrlimit(resource.RLIMIT_CPU, (round(LATER * seconds) + 5,) * 2)
                resource.setrlimit(resource.RLIMIT_DATA, (MEMORY_BYTES,) * 2)
                print(json.dumps(hunt(space, seconds)), file=result, flush=True)
            except MemoryError:
                pass
            except Exception:  # noqa: BLE001 (this script has failed, so nothing has noticed the defect)
                traceback.print_exc()
                print("{}", file=result, flush=True)
            finally:
                os._exit(0)
        os.waitpid(child, 0)
        result.seek(0)
        return json.loads(result.read() or json.dumps({OTHERS: 0}))


def needed(first: dict[str, int]) -> list[str]:
    """Return the module without which a defect is missed or found much later, if there is one."""
    return [
        module
        for module, run in first.items()
        if module != OTHERS and all(later >= LATER * run for other, later in first.items() if other != module)
    ]


def modules_with_choices(system: str) -> list[str]:
    """Return none for the hybrid, whose parts have the rules of Raft and gossip."""
    files = sorted(ROOT.glob(f"nodes/{system}/invariants/*.py"))
    reporting = [file.stem for file in files if re.search(r"(departs|by_design|expect)\(", file.read_text())]
    return [module for module in reporting if module not in HELPERS]


def hunt_defects(system: str, given: argparse.Namespace) -> dict[str, dict[str, int]]:
    """Hunt each chosen defect of a system, and print and return what has noticed it."""
    space = prepare(RunSpec(system=system)).space
    if batch(space, range(10)).failed:  # also, no child then has to import the checkers
        sys.exit(f"{system} fails without a defect")
    mutants = given.mutants if modules_with_choices(system) else 0
    noticed = {}
    with tempfile.TemporaryDirectory() as scratch:
        for name, spec in defects(space, mutants, given.seed, Path(scratch).resolve()):
            if fnmatch(name, given.only):
                noticed[name] = in_child(replace(space, base=spec), given.seconds)
                print(f"{system:<7}{name:<56}{noticed[name] or 'missed'}", flush=True)
    return noticed


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("systems", nargs="*", metavar="SYSTEM", default=["raft", "gossip", "bft", "hybrid"])
    parser.add_argument("--seconds", type=float, default=5)
    parser.add_argument("--mutants", type=int, default=100)
    parser.add_argument("--seed", type=int, default=2)
    parser.add_argument("--only", default="*", metavar="PATTERN", help="such as 'case *'")
    given = parser.parse_args()
    idle, missed = [], []
    for system in given.systems:
        noticed = hunt_defects(system, given)
        needs = Counter(module for first in noticed.values() for module in needed(first))
        print(f"{system}: defects that need each module: {dict(needs.most_common())}")
        active = {module for first in noticed.values() for module in first}
        idle += [f"{system}/{module}" for module in modules_with_choices(system) if module not in active]
        missed += [name for name, first in noticed.items() if name.startswith("case ") and not first]
    if idle and given.only == "*":
        print(f"noticed no defect, so add a case to {CASES.relative_to(ROOT)}: {', '.join(idle)}")
    if missed:
        sys.exit(f"missed: {', '.join(missed)}")


if __name__ == "__main__":
    main()
