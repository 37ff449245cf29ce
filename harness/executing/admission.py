"""Decides how many runs on real clusters execute at once, and which results need a run alone.

Such runs mostly wait, and each has its own network. They still compete for CPU and memory, and a system may use
a fixed port or path, so a failure while other clusters run is not always the system's fault.
"""

from __future__ import annotations

import math
import time
from collections import deque
from statistics import fmean

from harness.executing.entries.starved_failures import OVERLOAD_CONTENTION
from harness.executing.planned_run import CLUSTERS_MAX
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.planning.system_under_test import SystemUnderTest
from harness.running.recording.resource_use import Use, cores, free_memory_mb

UNLIMITED_RATE = 1e6
"""At this request rate, a run's clients send as fast as the system responds."""

CPU_SHARE = 0.9
"""All clusters together may use this share of the machine's CPUs."""
MEMORY_SHARE = 0.5
"""All clusters together may use this share of the available memory."""
CLUSTERS_PER_CPU_AT_FIRST = 4
"""At first, at most this many clusters run for each CPU, because one run says little about what runs use."""
CLUSTERS_ADDED_PER_RUN = 2
"""Each run that ends allows this many more clusters. The number grows slowly because starts come in bursts."""
CLUSTERS_PER_CPU_MAX = 16
"""However little runs use, at most this many clusters run for each CPU."""
USUAL_NODES = 3
"""The limits for each CPU apply to clusters of up to this many nodes. Larger ones count proportionally more."""

FREE_SHARE = 0.75
"""If less than this share of the CPUs is left for the clusters, the machine has other work."""
BUSY_SHARE_MIN = 0.25
"""Even if other work leaves no CPU idle, a machine runs this share of the clusters that fit on it."""
BUSY_CLUSTERS_MIN = 2
"""Even if other work leaves no CPU idle, a machine runs this many clusters, provided that they fit on it."""
OVERLOAD_SHARE = 0.5
"""An overloaded machine whose idle time is unknown runs this share of the clusters that fit on it."""

RECENT = 8
"""The number of clusters depends on the verdicts of this many recent runs."""
RECENT_USES = 24
"""The use of one cluster is estimated from this many recent runs, because their request rates differ widely."""
GAP_S = (0.1, 5.0)
"""The time between the starts of two clusters is within these bounds, unless a start is known to take longer."""
FIRST_GAP_S = 0.5
"""Clusters start this many seconds apart until the use of a run has been measured."""
DIVISOR_MIN = 0.001
"""Measured divisors are raised to this value, because a measurement may be zero."""


def most_clusters(spec: RunSpec, sut: SystemUnderTest | None = None) -> int:
    """Return how many clusters of this system can run at once. Runs over SSH would share the hosts.

    A virtual machine takes a whole CPU, and has its own ports and files.
    """
    if spec.traits.is_guest:
        return math.ceil(cores())
    if spec.traits.has_remote_hosts:
        return 1
    system = under_test(spec) if sut is None else sut
    return system.max_clusters or CLUSTERS_MAX


def saturates(spec: RunSpec) -> bool:
    """Return whether a run takes all the CPU that it gets, so that its use says nothing about other runs."""
    return spec.rate >= UNLIMITED_RATE


class SideBySide:
    """Tracks the clusters that are running, and limits their number.

    ``clusters`` is the number that the user asked for. If it is None, the number follows from the resources that
    runs use, of which ``use`` is a first measurement. Either way it is at most ``most``. A cluster has ``nodes``
    nodes, and takes ``start_s`` to start.
    """

    def __init__(
        self,
        clusters: int | None = 1,
        use: Use | None = None,
        most: int = CLUSTERS_MAX,
        start_s: float = 0.0,
        nodes: int = USUAL_NODES,
    ) -> None:
        self.machines = 1
        """The runs are spread over this many machines."""
        self.guests = 0
        """Other users of this machine are running this many clusters, which count against the limit."""
        self._stated_limit = clusters
        self._ceiling = most
        """The limit never exceeds this. Failed starts lower it."""
        self._original_ceiling = most
        self._start_s = start_s
        self._relative_size = max(nodes, USUAL_NODES) / USUAL_NODES
        # The machine's size matters only if the user has stated no number.
        self._cores = cores() if clusters is None else 1.0
        self._memory_mb = free_memory_mb() if clusters is None else 0

        self._uses: deque[Use] = deque(maxlen=RECENT_USES)
        self._needs: deque[Use] = deque(maxlen=RECENT_USES)
        """These uses show what a cluster needs. A lone saturating run does not: it takes what the others leave."""
        self._measured_runs = 0
        self._available_cores: float | None = None
        """Other work left this many CPUs for the clusters during the latest run. It is None if that is unknown."""
        if use is not None:
            self._uses.append(use)
            self._needs.append(use)
            if use.idle is not None:
                self._available_cores = use.idle + use.load
        self._spoiled: deque[bool] = deque(maxlen=RECENT)
        """For each recent run, this says whether sharing the CPUs cost it its verdict."""

        self._running: dict[str, bool] = {}
        """For the name of each running job, this says whether another cluster has run at the same time."""
        self._saturating: set[str] = set()
        """These running jobs take all the CPU that they can get."""
        self._beside_saturating: set[str] = set()
        """These jobs saw no idle CPU because of a saturating run, and not because of other work."""
        self._begun_before_halving: set[str] = set()
        """These jobs began before the limit was last halved, and so say nothing about the new limit."""
        self._next_start = 0.0

    @property
    def limit(self) -> int:
        """How many clusters may run at once, on all machines together."""
        if self._stated_limit is not None or not self._uses:
            return min(self._ceiling, self._stated_limit or 1)
        fitting = self._fitting_on_idle_machine()
        clusters = max(1, math.ceil(self._share_left_by_other_work(fitting) * fitting))
        spoiled_clusters = clusters * sum(self._spoiled) // RECENT
        per_machine = max(1, clusters - spoiled_clusters)
        return min(self._ceiling, per_machine * self.machines)

    @property
    def by_resources(self) -> int:
        """How many clusters the CPUs and the memory of an idle machine can hold, by the measured runs."""
        by_cpu = round(CPU_SHARE * self._cores / max(self._cores_wanted_per_cluster, DIVISOR_MIN))
        cluster_memory_mb = max(1, *(use.memory_mb for use in self._uses))
        by_memory = int(MEMORY_SHARE * self._memory_mb / cluster_memory_mb)
        return min(by_cpu, by_memory)

    def _fitting_on_idle_machine(self) -> int:
        """Return how many clusters fit: by their resources, and by a ramp that rises with each measured run."""
        ramp = CLUSTERS_PER_CPU_AT_FIRST * self._cores + CLUSTERS_ADDED_PER_RUN * self._measured_runs
        usual_size_clusters = min(ramp, CLUSTERS_PER_CPU_MAX * self._cores)
        by_ramp = int(usual_size_clusters / self._relative_size)
        return min(self.by_resources, by_ramp)

    def _share_left_by_other_work(self, fitting: int) -> float:
        """Return the share of the ``fitting`` clusters that may run beside the machine's other work."""
        if self._available_cores is None:
            # Contention is only a fallback, because the clusters themselves cause some of it.
            contention = fmean(use.contention for use in self._uses)
            return OVERLOAD_SHARE if contention > OVERLOAD_CONTENTION else 1.0
        if self._available_cores >= FREE_SHARE * self._cores:
            return 1.0
        available_share = self._available_cores / self._cores
        least_share = max(BUSY_SHARE_MIN, BUSY_CLUSTERS_MIN / max(1, fitting))
        return min(1.0, max(least_share, available_share))

    @property
    def _cores_per_cluster(self) -> float:
        """The CPUs that one cluster uses, on average over the time of the recent runs."""
        cpu_s = sum(use.cpu_s for use in self._uses)
        elapsed_s = sum(use.elapsed_s for use in self._uses)
        return cpu_s / max(DIVISOR_MIN, elapsed_s)

    @property
    def _cores_wanted_per_cluster(self) -> float:
        """The CPUs that one cluster would use if it were not starved.

        What starved clusters use is only their share of the machine, by which any number of them would seem to fit.
        """
        uses = self._needs or self._uses
        cpu_s = sum(use.cpu_s for use in uses)
        running_s = sum(use.elapsed_s - use.waited_s for use in uses)
        return cpu_s / max(DIVISOR_MIN, running_s)

    def displaced_s(self, use: Use) -> float:
        """Return how much of other clusters' time a run took, by using more than its share of the CPUs."""
        fair_cores = cores() * self.machines / self.limit
        duration_on_fair_cores_s = use.cpu_s / fair_cores
        return max(0.0, duration_on_fair_cores_s - use.elapsed_s)

    def count(self, *, spoiled: bool) -> None:
        """Note whether sharing the CPUs has cost a run its verdict.

        Starved runs still find bugs, so the limit falls only by the share of recent runs that had no verdict.
        """
        self._spoiled.append(spoiled)

    def in_words(self) -> str:
        """Say how many clusters run at once, and what one uses."""
        pace = "one cluster at a time" if self.limit == 1 else f"{self.limit} clusters at once"
        if self._stated_limit is not None or self._ceiling == 1 or not self._uses:
            return pace
        use = self._uses[-1]
        idle = "" if use.idle is None else f", with {use.idle:.1f} CPUs idle"
        return (
            f"{pace}, because one cluster used {use.load:.2f} CPUs and {use.memory_mb} MB{idle} "
            "(override with --clusters)"
        )

    @property
    def is_busy(self) -> bool:
        return bool(self._running)

    @property
    def is_saturated(self) -> bool:
        return bool(self._saturating)

    def has_room(self, most: int = CLUSTERS_MAX) -> bool:
        """Return whether another cluster may start, of a system that allows ``most`` at once."""
        return len(self._running) < min(self.limit, most)

    def wait_s(self) -> float:
        """Return how long a cluster that begins now would have to wait for its turn to start."""
        if not self._running:
            return 0.0
        return max(0.0, self._next_start - time.monotonic())

    def begin(self, name: str, *, is_saturating: bool = False) -> float:
        """Register a job's cluster. Return the seconds that it must wait, so that one per CPU starts at a time."""
        wait_s = self.wait_s()
        is_shared = bool(self._running)
        # If the new cluster shares the machine, then so do all the running ones.
        self._running = dict.fromkeys([*self._running, name], is_shared)
        if is_saturating:
            self._saturating.add(name)
        if self._saturating:
            self._beside_saturating.update(self._running)
        self._next_start = time.monotonic() + wait_s + self._gap_s() / self.machines
        return wait_s

    def _gap_s(self) -> float:
        """Return the time between two starts on one machine, which is how long a start keeps its CPUs busy."""
        shortest_s, longest_s = GAP_S
        if not self._uses:
            first_gap_s = min(FIRST_GAP_S, longest_s)
            return max(first_gap_s, self._start_s / cores())
        start_cpu_s = self._start_s if self._start_s > 0 else longest_s * cores()
        run_cpu_s = fmean(use.cpu_s for use in self._uses)
        busy_s = min(start_cpu_s, run_cpu_s)  # A start needs no more CPU time than a whole run.
        return max(shortest_s, busy_s / cores())

    def end(self, name: str, use: Use | None = None) -> bool:
        """Note that a cluster has ended, and return whether another one ran at the same time."""
        if use is not None and self._stated_limit is None:
            self._uses.append(use)
            if self._saturating != {name}:
                self._needs.append(use)
            self._measured_runs += 1
            if use.idle is not None and name not in self._beside_saturating:
                clusters = max(1, len(self._running) + self.guests)
                clusters_per_machine = math.ceil(clusters / self.machines)
                self._available_cores = use.idle + self._cores_per_cluster * clusters_per_machine
        self._saturating.discard(name)
        self._beside_saturating.discard(name)
        return self._running.pop(name, False)

    def halve(self, name: str) -> bool:
        """Halve the limit because the job ``name`` failed to start, and return whether the limit fell.

        A job that began before the last halving is ignored.
        """
        if name in self._begun_before_halving:
            self._begun_before_halving.remove(name)
            return False
        limit_before = self.limit
        self._ceiling = max(1, limit_before // 2)
        self._begun_before_halving = set(self._running)
        return self.limit < limit_before

    def recover(self, name: str, clusters: int = 1) -> None:
        """Raise a halved limit by ``clusters``, unless the job ``name`` began before the last halving."""
        if name not in self._begun_before_halving:
            self._ceiling = min(self._original_ceiling, self._ceiling + clusters)
        self._begun_before_halving.discard(name)
