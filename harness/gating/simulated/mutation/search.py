"""Hunts one mutant for a slice of CPU time, in a worker.

The hunt repeats the runs that met the mutant's trigger. In between, it makes the usual short runs. The unmutated code
takes the place of the base (harness/hunting/recipes/simulated/directed_runs.py), so they follow
the steps at which the mutant acts differently.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import chain

from msgspec.structs import replace

from checkers.faults import PHASE
from harness.diagnosis.severity import signatures
from harness.errors import UsageError
from harness.executing.time_and_memory_limits import SpentError
from harness.gating.simulated.failures.repetitions import execute, signatures_of
from harness.hunting.recipes.rare_behaviours import Corpus, Kind, Origin
from harness.hunting.search_space.space import SearchSpace
from harness.hunting.simulating.execute_short_runs import batch
from harness.hunting.simulating.run_features import FeatureCollector
from harness.planning.other_version import in_version
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test

FIRST_REPLAYS, REPLAY_EVERY = 4, 3
"""After the first replays, one in this many runs is a replay while there are differences to follow."""
COMPARED_RUNS = 24
"""The replays were picked from many runs, so their differences count as if this many others had shown none."""
TRIED_RUNS, TRIED_S = 8, 3.0
"""A survivor counts as tried after this many runs, or this much CPU time if its runs are slow."""
USELESS_RUNS = 30
"""If none of this many new runs is valid, the gate would not have passed the mutant."""


@dataclass
class Search:
    """The state of one mutant's hunt, which goes back and forth between the command and its workers."""

    space: SearchSpace
    version: str
    """the directory with the mutant"""
    original: str
    """the directory with the same code unmutated"""
    replays: list[RunSpec]
    seed: int
    ignored: set[str]
    """the failures that the unmutated code has too"""
    corpus: Corpus = field(default_factory=Corpus)
    runs: int = 0
    new_runs: int = 0
    conclusive: int = 0
    """how many of the ``new_runs`` were conclusive"""
    cpu_s: float = 0.0
    noticed: str = ""
    """the failure that the mutant has caused"""
    error: str = ""
    """why the mutant cannot be hunted"""

    @property
    def is_over(self) -> bool:
        return bool(self.noticed or self.error)

    @property
    def is_tried(self) -> bool:
        return self.runs >= TRIED_RUNS or self.cpu_s >= TRIED_S

    def differences(self) -> Iterator[str]:
        """Yield the actions, such as ``send vote``, in which the mutant differed from the original."""
        found = self.corpus.features[Kind.DIFFERENCE]
        kinds = (
            kind for kind in sorted(found, key=lambda kind: -found[kind].runs) if isinstance(kind, tuple)
        )
        yield from dict.fromkeys(chain.from_iterable(own + other for _, own, other in kinds))

    def advanced(self, cpu_s: float) -> Search:
        """Go on until the hunt has had ``cpu_s`` in all, or is over."""
        try:
            space = replace(self.space, base=in_version(self.space.base, self.version))
            under_test(replace(space.base, version=self.original))
        except UsageError:
            self.error = "it does not load"
            return self
        corpus = self.corpus
        corpus.compared = max(corpus.compared, COMPARED_RUNS)
        while self.cpu_s < cpu_s and not self.is_over:
            began = time.process_time()
            focused = any(map(corpus.rare, Kind))
            is_due = self.runs < FIRST_REPLAYS or self.runs % REPLAY_EVERY == 0 or not focused
            try:
                if self.replays and is_due:
                    self._replay(in_version(self.replays.pop(0), self.version))
                else:
                    self._explore(space)
            except (Exception, SystemExit, SpentError) as e:  # noqa: BLE001  a mutant may fail in any way
                self.error = f"its run raised {type(e).__name__}"
            self.runs += 1
            self.cpu_s += time.process_time() - began
        return self

    def _replay(self, spec: RunSpec) -> None:
        collector = FeatureCollector(spec, Origin("", spec.seed), self.original)
        try:
            _, recording, results = execute(spec, collector.step)
        except (Exception, SpentError) as e:  # noqa: BLE001  the gate passes no change whose runs cannot end
            execute(replace(spec, version=self.original))  # This raises too if the mutant is not the cause.
            self.noticed = "a run hangs" if isinstance(e, SpentError) else f"a run raises {type(e).__name__}"
            return
        if found := signatures(results):
            self._check(spec, found[0])
            return
        origin_ns = next((op.time for op in recording.history if op.f == PHASE), 0)
        collector.add_to(self.corpus, origin_ns, Streams(self.seed + self.runs).stream("derive"))

    def _explore(self, space: SearchSpace) -> None:
        seed = self.seed + self.new_runs
        made = batch(space, range(seed, seed + 1), self.corpus, base=self.original)
        self.new_runs += 1
        self.conclusive += made.totals.valid + len(made.failed)
        for run, failures in made.failed:
            self._check(run.spec, failures[0].sign if failures else "")
        if self.new_runs >= USELESS_RUNS and not self.conclusive:
            self.noticed = "no run was valid"

    def _check(self, spec: RunSpec, signature: str) -> None:
        """Count a failure only if the unmutated code passes the same run."""
        if not signature or signature in self.ignored:
            return
        shown = signatures_of(replace(spec, version=None))
        self.ignored.update(shown)
        if signature not in shown:
            self.noticed = signature
