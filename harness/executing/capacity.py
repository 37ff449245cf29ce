"""Works out how many real clusters a machine can hold, from what runs have used and how busy its CPUs are now."""

from __future__ import annotations

import math
import time
from collections import deque
from statistics import fmean
from typing import NamedTuple

from harness.executing.planned_run import CLUSTERS_MAX
from harness.planning.run_options import BUSY_PERCENT
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.planning.system_under_test import SystemUnderTest
from harness.running.recording import resource_use
from harness.running.recording.resource_use import DIVISOR_MIN_S, Use
from splitbrain_io.platforms import is_linux
lazy from harness.live.containers import context

UNLIMITED_RATE = 1e6
"""At this request rate, a run's clients send as fast as the system responds."""

CPU_SHARE = 0.75
"""At first, clusters may fill the CPUs up to this share. The rest absorbs their bursts, such as starts and checks."""
CPU_SHARE_MIN, CPU_SHARE_MAX = 0.5, 0.9
STARVED_STEP, UNSTARVED_STEP = -0.03, 0.002
"""Each run changes the share by one of these steps, so it settles where one run in sixteen is starved."""
BUSY_SHARE = 1 / 3
"""Even if other programs leave no CPU idle, clusters may use this much of what they would otherwise get."""
MEMORY_SHARE = 0.5
"""All clusters together may use this share of the available memory."""

CLUSTERS_PER_CPU_AT_FIRST = 4
"""At first, at most this many clusters run for each CPU, because one run says little about what runs use."""
CLUSTERS_ADDED_PER_RUN = 2
CLUSTERS_PER_CPU_MAX = 16
USUAL_NODES = 3
"""The limits for each CPU apply to clusters of up to this many nodes. Larger ones count proportionally more."""
UNMEASURED_CORES = 0.25
"""Until a run of a system has ended, its clusters are assumed to need this many CPUs each."""

RECENT_USES = 48
SIMILAR_USES = 4
"""The need of a run is estimated from this many recent runs of its system: those with the nearest request rates."""
RATES = (40.0, 2000.0)
"""Outside this range, the request rate makes little difference to the CPU time that a run needs."""
WINDOW_S = 5.0
"""The idle time of the CPUs is averaged over this long."""
SAMPLE_S = 0.5


class Machine:
    """The clock and the resources of this machine."""

    now = staticmethod(time.monotonic)
    cores = staticmethod(resource_use.cores)
    idle_s = staticmethod(resource_use.idle_s)
    free_memory_mb = staticmethod(resource_use.free_memory_mb)


def most_clusters(spec: RunSpec, sut: SystemUnderTest | None = None) -> int:
    """Return how many clusters of this system can run at once. Runs over SSH would share the hosts.

    A virtual machine takes a whole CPU, and has its own ports and files.
    """
    if spec.traits.is_guest:
        return math.ceil(Machine.cores())
    if spec.traits.has_remote_hosts:
        return 1
    system = under_test(spec) if sut is None else sut
    return system.max_clusters or CLUSTERS_MAX


def is_observable(spec: RunSpec) -> bool:
    """Return whether the load and the starvation of a run's nodes can be measured from this machine."""
    return is_linux() and (not spec.traits.has_containers or context.is_here(context.where()[0]))


def saturates(spec: RunSpec) -> bool:
    """Return whether a run takes all the CPU time that it gets. One whose clients rest does not."""
    return spec.rate >= UNLIMITED_RATE and BUSY_PERCENT.of(spec) == BUSY_PERCENT.default


class _Sample(NamedTuple):
    time_s: float
    idle_s: float
    needed_s: float
    """The clusters so far were expected to use this much CPU time."""


class _Window(NamedTuple):
    """The mean numbers of CPUs that were lately idle, and that the clusters were expected to need."""

    idle: float
    needed: float


class Capacity:
    """What clusters need, and what the ``machine`` has for them."""

    def __init__(self, machine: Machine) -> None:
        self.cores = machine.cores()
        self.remote_machines = 0
        """The runs are spread over this many Dask machines, which are assumed to be like this one, and idle."""
        self._machine = machine
        self._memory_mb = machine.free_memory_mb()
        self._share = CPU_SHARE
        self._uses: deque[tuple[RunSpec, Use]] = deque(maxlen=RECENT_USES)
        self._measured_runs = 0
        self._samples = deque([_Sample(machine.now(), machine.idle_s(), 0.0)])

    @property
    def machines(self) -> int:
        return self.remote_machines or 1

    def add_use(self, spec: RunSpec, use: Use) -> None:
        self._uses.append((spec, use))
        self._measured_runs += 1

    def adapt(self, *, was_starved: bool) -> None:
        """Fill the CPUs less after a run that was starved beside others, and a little more after any other."""
        share = self._share + (STARVED_STEP if was_starved else UNSTARVED_STEP)
        self._share = min(CPU_SHARE_MAX, max(CPU_SHARE_MIN, share))

    def similar_uses(self, spec: RunSpec) -> list[tuple[RunSpec, Use]]:
        """Return the recent runs that are most like ``spec``. There are none until its system has been measured."""
        system = spec.system, spec.bin, spec.env
        uses = [(run, use) for run, use in reversed(self._uses) if (run.system, run.bin, run.env) == system]
        uses.sort(key=lambda measured: abs(math.log(_size(spec) / _size(measured[0]))))
        return uses[:SIMILAR_USES]

    def cores_needed(self, spec: RunSpec) -> float:
        """Estimate the mean number of CPUs that a run uses if it is not starved.

        What starved clusters use is only their share of the machine, by which any number of them would seem to fit.
        """
        needs = [
            use.cpu_s / max(DIVISOR_MIN_S, use.elapsed_s - use.waited_s) * _size(spec) / _size(run)
            for run, use in self.similar_uses(spec)
        ]
        return max(DIVISOR_MIN_S, fmean(needs)) if needs else UNMEASURED_CORES

    def sample(self, cores_needed: float) -> None:
        """Read the idle time. Since the last reading, the running clusters were expected to need so many CPUs."""
        now, last = self._machine.now(), self._samples[-1]
        if now - last.time_s < SAMPLE_S:
            return
        needed_s = last.needed_s + cores_needed * (now - last.time_s)
        self._samples.append(_Sample(now, self._machine.idle_s(), needed_s))
        while now - self._samples[1].time_s >= WINDOW_S:
            self._samples.popleft()

    @property
    def cores_if_idle(self) -> float:
        """How many CPUs the clusters may use if nothing else is running."""
        return self._share * self.cores * self.machines

    @property
    def cores_available(self) -> float:
        """How many CPUs the clusters may use now.

        Whatever the CPUs have lately done beyond the clusters' estimated needs is deducted. That may be other
        programs, a container engine, or clusters that need more than was thought. If they have done less, as when
        brief runs have made clusters seem as costly as their starts, the difference is added.
        """
        if (window := self._window()) is None:
            return self.cores_if_idle
        reserve = (1 - self._share) * self.cores
        available = window.idle + window.needed - reserve
        return max(BUSY_SHARE * self.cores_if_idle, available)

    def bears_growth(self, factor: float) -> bool:
        """Return whether the CPUs would be within their share if all their recent work grew by this factor."""
        window = self._window()
        return window is None or factor * (self.cores - min(self.cores, window.idle)) <= self.cores_if_idle

    def _window(self) -> _Window | None:
        first, last = self._samples[0], self._samples[-1]
        if self.remote_machines or first is last or not last.idle_s:
            return None
        length_s = last.time_s - first.time_s
        return _Window((last.idle_s - first.idle_s) / length_s, (last.needed_s - first.needed_s) / length_s)

    def fitting(self, cores: float, spec: RunSpec) -> int:
        """Return how many clusters like this fit on so many CPUs.

        The last may take half its need from the reserve, or the CPUs would on average be emptier than their share.
        """
        need = self.cores_needed(spec)
        reserve = self.cores * self.machines - self.cores_if_idle
        return int((cores + min(need / 2, reserve)) / need)

    def most(self, spec: RunSpec, running: int) -> int:
        """Return how many clusters like this the memory can hold, within a limit that rises with each run."""
        if uses := self.similar_uses(spec):
            cluster_mb: float = max(use.memory_mb for _, use in uses)
        else:
            cluster_mb = (self._memory_mb - self._machine.free_memory_mb()) / running if running else 0
        by_memory = MEMORY_SHARE * self._memory_mb / max(1, cluster_mb)
        ramp = CLUSTERS_PER_CPU_AT_FIRST * self.cores + CLUSTERS_ADDED_PER_RUN * self._measured_runs
        by_ramp = min(ramp, CLUSTERS_PER_CPU_MAX * self.cores) * USUAL_NODES / max(spec.nodes, USUAL_NODES)
        return max(1, int(min(by_memory, by_ramp))) * self.machines


def _size(spec: RunSpec) -> float:
    """Return a number to which the CPU load of one system's runs is roughly proportional."""
    lowest, highest = RATES
    return math.sqrt(spec.nodes * min(highest, max(lowest, spec.rate))) * BUSY_PERCENT.of(spec) / 100
