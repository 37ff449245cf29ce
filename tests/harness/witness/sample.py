"""Runs schedules against the witness, and prints where a run's record disagrees with it.

    python -m tests.harness.witness.sample [REGEX] [--seed N] [--real N] [--simulated N] [--keep DIR]
                                           [--sample SEED/NIGHTS]
    python -m tests.harness.witness.sample '^protocol/sim' --schedule 'kill n0 0.5-4; kill n0 1-1.5'

REGEX selects setups by name. Each gets every rule alone, the fixed overlaps, and generated schedules. The exit code
is 1 if a schedule disagrees. All setups together need root, FUSE, cc, sshd, the image splitbrain-base and
the guest's kernel.
"""

from __future__ import annotations

import argparse
import re
import shutil
import sys
import tempfile
from collections import Counter
from pathlib import Path

from benchmarks import sampling
from harness.errors import HarnessError
from harness.live.errors import StartError
from tests.harness.witness import schedules
from tests.harness.witness.compare import Disagreement, disagreements
from tests.harness.witness.setups import SETUPS, Setup, witnessed


def once(setup: Setup, schedule: str, parent: Path) -> list[Disagreement]:
    """Run a schedule in a directory below ``parent``, which is kept only if the run disagrees."""
    parent.mkdir(parents=True, exist_ok=True)
    directory = Path(tempfile.mkdtemp(dir=parent))
    try:
        found = list(disagreements(*witnessed(setup, schedule, directory)))
    except (HarnessError, StartError) as e:
        found = [Disagreement("error", "harness", str(e))]
    if found:
        (directory / "disagreements.txt").write_text("\n".join(map(str, [setup.name, schedule, *found, ""])))
    else:
        shutil.rmtree(directory)
    return found


def confirmed(setup: Setup, schedule: str, parent: Path) -> list[Disagreement]:
    """Return a schedule's disagreements. Those that a busy machine could cause must repeat in a second run."""
    found = once(setup, schedule, parent)
    if setup.env in ("sim", "vm") or all(one.is_certain for one in found):
        return found
    again = {other[:2] for other in once(setup, schedule, parent)}
    kept = [one for one in found if one.is_certain or one[:2] in again]
    for single in (one for one in found if one not in kept):
        print(f"{setup.name} '{schedule}': did not repeat: {single}", flush=True)  # noqa: T201
    return kept


def fixed(setup: Setup) -> list[str]:
    """Return each rule alone, and the overlaps that work in this setup."""
    rules = setup.rules()
    overlaps = [text for text in schedules.OVERLAPS if all(f.rule in rules for f in schedules.parse(text))]
    return [*(f"{rule} n0 1-3" for rule in rules), *overlaps]


def sampled(setup: Setup, sample: sampling.Sample, generated: list[str]) -> list[str]:
    """Return a sample of the fixed schedules, which differs between setups, and one of the generated ones."""
    return [*sample.of(fixed(setup), lambda schedule: f"{setup.name} {schedule}"), *sample.of(generated)]


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("regex", nargs="?", default="")
    parser.add_argument("--schedule", help="run only this schedule")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--real", type=int, default=10, help="generated schedules for each real setup")
    parser.add_argument("--simulated", type=int, default=200, help="generated schedules for the simulator")
    parser.add_argument(
        "--keep", type=Path, default=Path("store/witness"), help="where runs that disagree stay"
    )
    parser.add_argument("--sample", **sampling.OPTION)
    options = parser.parse_args()
    setups = [setup for name, setup in SETUPS.items() if re.search(options.regex, name)]
    if not setups:
        parser.error(f"no setup matches; their names are {', '.join(SETUPS)}")
    failed = False
    for setup in setups:
        count = options.simulated if setup.env == "sim" else options.real
        sample = sampled(setup, options.sample, schedules.generated(setup.rules(), count, options.seed))
        failed |= _report(setup, [options.schedule] if options.schedule else sample, options.keep.absolute())
    return int(failed)


def _report(setup: Setup, sample: list[str], parent: Path) -> bool:
    """Run the schedules, print their disagreements and a summary, and return whether there were any."""
    kinds: Counter[str] = Counter()
    wrong = 0
    for schedule in sample:
        found = {one[:2]: one for one in confirmed(setup, schedule, parent)}
        for one in found.values():
            print(f"{setup.name} '{schedule}': {one}", flush=True)  # noqa: T201
        kinds.update({one.kind for one in found.values()})
        wrong += bool(found)
    print(f"== {setup.name}: {wrong} of {len(sample)} schedules disagree", dict(kinds) or "", flush=True)  # noqa: T201
    return bool(wrong)


if __name__ == "__main__":
    sys.exit(main())
