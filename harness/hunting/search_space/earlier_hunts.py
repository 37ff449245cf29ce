"""Keeps what each hunt of a system has tried, so that the next one begins with what is least tried.

Each hunt writes one file in ``known/<system>/tried-<checksum>/``, which CI keeps with the records of failures. Hunts
that run at once therefore need no lock, and a file that is damaged or of another format loses only its own counts.
The counts order the search. A hunt's coverage and its untested lists are always those of its own runs.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from hashlib import sha256
from itertools import accumulate
from pathlib import Path
from typing import Literal

import msgspec

from harness.campaigns.results.hunt_coverage import AllHunts, Tried
from harness.failures.record import Count
from harness.failures.stored_records import directory_of_system
from harness.failures.systems import system_of
from harness.planning.spec import RunSpec
from harness.running.faults.crash_point_counts import PointTally, TallyLine
from harness.storage.json_file import read_json
from harness.storage.store import Store, write_atomic

Tries = Counter[tuple[str, ...]]
"""how often each thing was tried. Its name begins with one of the kinds below"""
RUNS, EFFECT, VARIANT, PAIR, PASSED, RECIPE = "runs", "effect", "variant", "pair", "passed", "recipe"
"""all runs, a variant that took effect, one that was planned (also at a role), a pair of faults, a workload and a
fault of a finished run of the first pass, and the runs of a recipe"""
REPEATED_SHARE = 0.05
"""A short pass may spend this share of the hunt on the fault types of earlier passes, and as much on their workloads.

The system may have changed since, so a long hunt keeps its whole pass.
"""
HUNTS_MAX = 365
"""Older files are deleted, and with them the crash points of old versions."""


class _HuntFile(msgspec.Struct):
    format: Literal[1]
    tries: list[tuple[tuple[str, ...], Count]]
    points: list[TallyLine]


@dataclass(frozen=True)
class EarlierHunts:
    """What the ``hunts`` in ``directory`` have tried together. Without a directory, nothing is added."""

    directory: Path | None = None
    hunts: int = 0
    tries: Tries = field(default_factory=Counter)
    points: frozenset[TallyLine] = frozenset()

    @classmethod
    def read(cls, store: Store | None, base: RunSpec) -> EarlierHunts:
        """Read the hunts of a run's system in the same environment. Those of an upgrade count apart."""
        if store is None:
            return cls()
        system = system_of(base)
        setup = f"{system}\n{base.env}\n{base.upgrade_from is not None}".encode(errors="replace")
        directory = directory_of_system(store, system) / f"tried-{sha256(setup).hexdigest()[:7]}"
        hunts = [hunt for file in _files(directory) if (hunt := read_json(file, _HuntFile))]
        tries: Tries = Counter()
        for hunt in hunts:
            tries.update(dict(hunt.tries))
        return cls(directory, len(hunts), tries, frozenset(line for hunt in hunts for line in hunt.points))

    def for_a_gate(self) -> EarlierHunts:
        """Return only whether each variant, pair and crash point has been tried.

        No hunt has tested the change. A gate therefore keeps its whole first pass, and the usual order among whatever
        has been tried.
        """
        tries = Counter(name for name in self.tries if name[:1] in ((VARIANT,), (PAIR,)))
        points = frozenset(msgspec.structs.replace(line, hold_ms=0) for line in self.points)
        return EarlierHunts(tries=tries, points=points)

    def add(self, hunt: Path, tried: Tried, tries: Tries, points: Iterable[TallyLine]) -> AllHunts | None:
        """Store the hunt in this directory, and return the totals with it; None if it is the first."""
        if self.directory is None:
            return None
        tries = tries + Counter({(EFFECT, variant): faults for variant, faults in tried.shapes.items()})
        stored = _HuntFile(1, list(tries.items()), list(points))
        with suppress(OSError):  # The hunt's result does not depend on this.
            self.directory.mkdir(parents=True, exist_ok=True)
            write_atomic(self.directory / f"{hunt.name}.json", msgspec.json.encode(stored))
            for file in _files(self.directory)[:-HUNTS_MAX]:
                file.unlink()
        total, tally = self.tries + tries, PointTally()
        tally.add_all([*self.points, *stored.points])
        totals = AllHunts(
            hunts=self.hunts + 1,
            runs=total[RUNS,],
            variants=len(tried.shapes),
            effective=sum(total[EFFECT, variant] > 0 for variant in tried.shapes),
            pairs=sum(name[:1] == (PAIR,) for name in total),
            points_seen=tally.seen_count(),
            points_tried=len(tally.tried),
        )
        return totals if self.hunts else None


def short_pass[Run](
    runs: Sequence[Run],
    passes: Callable[[Run], int],
    always: int = 0,
    share: Callable[[Run], float] = lambda _: 1.0,
) -> list[Run]:
    """Return the runs that a first pass needs, given how often earlier hunts have made each.

    These are the first ``always``, those that no hunt has made, and the least tried of the others: at least one, and
    as many as fit, given the ``share`` of the hunt that each takes. The untried runs come first, so that even hunts
    with time for only one or two get further.
    """
    untried = [run for run in runs[always:] if not passes(run)]
    tried = sorted(filter(passes, runs[always:]), key=passes)
    fitting = sum(total <= REPEATED_SHARE for total in accumulate(map(share, tried)))
    needed = [*runs[:always], *untried, *tried[: max(1, fitting)]]
    return sorted(needed, key=lambda run: passes(run) > 0)


def _files(directory: Path) -> list[Path]:
    """Return the files of hunts, the oldest first."""
    return sorted(directory.glob("*.json"))
