"""Runs a hunt: a campaign that generates random runs until its time limit."""

from __future__ import annotations

import time
from collections.abc import Container, Sequence

import msgspec

from harness.campaigns.campaign import Campaign, Planned
from harness.campaigns.gate import Gate, Judgement
from harness.campaigns.jobs import Place
from harness.campaigns.known_failures import Failure, families, settings
from harness.campaigns.runner import Conductor, Progress
from harness.campaigns.tried import Tried
from harness.hunting.draw import drawn
from harness.hunting.space import SearchSpace, tried
from harness.planning.spec import RunSpec
from harness.storage.store import Store


class Bounds(msgspec.Struct, frozen=True):
    """The limits of a search: it stops after ``seconds``, after ``runs`` runs, or at the first failure if
    ``first`` is set.
    """

    seconds: float
    runs: int | None = None
    first: bool = False


class Hunter(Conductor):
    """A campaign runner that generates random runs with consecutive seeds, starting at ``seed``.

    ``stated`` names the settings that the user fixed, which are not randomized.
    """

    def __init__(
        self,
        space: SearchSpace,
        seed: int,
        stated: Container[str],
        bounds: Bounds,
        store: Store,
        progress: Progress,
        known: Sequence[Failure] = (),
    ) -> None:
        self._space = space
        self._seed = seed
        self._stated = stated
        self._bounds = bounds
        self._made = 1
        self._until = time.monotonic() + bounds.seconds
        self.interrupted = False
        name = f"hunt-{space.base.name}"
        campaign = Campaign(name=name, baseline=False)
        super().__init__(campaign, [self._planned(0)], "hunt", store, progress, known)

    def _planned(self, number: int) -> Planned:
        spec = drawn(self._space, self._seed + number, self._stated, number)
        return Planned(number, number + 1, "", "valid", spec)

    def run(self, jobs: int | Place) -> Judgement:
        """Execute runs until a limit is reached or the user presses Ctrl-C, and judge the completed ones."""
        try:
            return super().run(jobs)
        except KeyboardInterrupt:
            self.interrupted = True
            return self._write("finished")

    def simulated(self) -> int:
        """Return the maximum number of simulated runs: 2**30 if unlimited, 0 if the hunt uses a real cluster."""
        runs = self._bounds.runs or 1 << 30
        return runs if self._space.base.simulated else 0

    def more(self) -> Planned | None:
        """Generate the next random run, or return None if the hunt has reached a limit."""
        failed = self._bounds.first and any(run.verdict == "invalid" for run in self._runs())
        if failed or time.monotonic() > self._until or self._made == self._bounds.runs:
            return None
        run = self._planned(self._made)
        self._made += 1
        # Keep only the first and the latest run: ``campaign.json`` records just the range of seeds.
        self.planned = [self.planned[0], run]
        return run

    def _remaining(self) -> int:
        """Return the number of planned runs left, which is always 0 because runs are generated on demand."""
        return 0

    def gate(self) -> Gate:
        """Return the pass criteria: no run may be invalid, and at most half may be unknown."""
        return Gate(unknown=len(self._runs()) // 2)

    def tried(self) -> Tried:
        """Count how often each workload and fault has been tested so far."""
        return tried(self._space, self._runs())

    def asks(self, failure: RunSpec) -> bool:
        """Return whether the search space includes the workload, faults and checker options of the failed run
        ``failure``.
        """
        space = self._space
        judged = {setting for setting in settings(failure) if setting.startswith("checker.")}
        return (
            failure.workload in space.workloads
            and families(failure) <= space.faults.keys()
            # Only checker options must match; other settings are randomized.
            and judged <= set(settings(space.base))
        )
