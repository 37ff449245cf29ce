"""Decides how many runs on real clusters execute at once, and which results need a run alone.

Such runs mostly wait, and each has its own network. They still compete for CPU and memory, and a system may use
a fixed port or path, so a failure while other clusters run is not always the system's fault.
"""

from __future__ import annotations

import math
import time
from collections import deque
from collections.abc import Container, Iterable, Sequence
from statistics import fmean

from checkers.result import Result
from checkers.runs.assertions import anomaly_type
from harness.campaigns.defining.campaign import CLUSTERS_MAX
from harness.campaigns.results.journal_entry import Entry
from harness.diagnosis import declared
from harness.diagnosis.identity import Identity
from harness.planning.functions import name_of
from harness.planning.spec import SECOND, RunSpec
from harness.planning.system_registry import is_embedded, under_test
from harness.planning.system_under_test import SystemUnderTest
from harness.running.recording.resource_use import STARVED, STARVED_MIN_S, Use, cores, free_memory_mb
from nemeses.crash_points import SWEEPS

UNLIMITED_RATE = 1e6
"""the rate of a run whose clients send as fast as the system responds"""
CPU_SHARE, MEMORY_SHARE = 0.9, 0.5
"""the shares of the machine's CPUs and available memory that the clusters may use together"""
PER_CORE, USUAL_NODES = 4, 3
"""The most clusters for each CPU at first, because a single cluster says little about what runs use. It is
proportionally fewer for clusters of more than the usual nodes.
"""
GROWTH, PER_CORE_MAX = 2, 16
"""Each run that ends allows this many more clusters, up to this many for each CPU: their starts come in bursts."""
FREE_SHARE = 0.75
"""If less than this share of the CPUs is left for the clusters, the machine has other work."""
LEAST_SHARE, FEWEST = 0.25, 2
"""If other work leaves no CPU idle, a machine still runs this share of its clusters, and two of those that fit."""
BUSY = 3.0
"""more ``contention`` than this means much other work. If idle time is unknown, it halves the number of clusters"""
STARVED_MARGIN = 2
"""a second of starvation may prolong an outage by this many seconds"""
RECENT = 8
"""the number of clusters follows the verdicts of this many recent runs"""
RECENT_USES = 24
"""and the use of this many, which differ much in their rates"""
GAP_S = (0.1, 5.0)
"""the bounds of the time between the starts of two clusters, unless a start is known to take longer"""
FIRST_GAP_S = 0.5
"""that time, if the use of runs is not known"""


def most_clusters(spec: RunSpec, sut: SystemUnderTest | None = None) -> int:
    """Return how many clusters of this system can run at once. Runs over SSH would share the hosts.

    A guest takes a whole CPU, and has its own ports and files.
    """
    if spec.traits.is_guest:
        return math.ceil(cores())
    if spec.traits.has_remote_hosts:
        return 1
    return (sut or under_test(spec)).max_clusters or CLUSTERS_MAX


def saturates(spec: RunSpec) -> bool:
    """Return whether a run takes all the CPU that it gets, so that its use says nothing about other runs."""
    return spec.rate >= UNLIMITED_RATE


def is_doubtful(entry: Entry, spec: RunSpec) -> bool:
    """Return whether a lack of CPU may explain all anomalies of a run.

    An ``eventually`` check and an application's drivers have a long time to pass, so they are doubted only if the
    machine was busy throughout.
    A node that does not come back in a sweep is not doubted, because a replay may miss the moment of its crash.
    Nor is a lasting error of a single node, which waits for no other, or an outage that is overdue by far more than
    the run was starved.
    """
    if entry.verdict != "invalid" or entry.use is None or entry.use.starved < STARVED:
        return False
    if "startup:panic" in entry.anomalies and any(name in SWEEPS for name in spec.nemesis):
        return False
    if spec.nodes == 1 and any(one.is_lasting_error(is_embedded=is_embedded(spec)) for one in entry.failures):
        return False
    if entry.overdue_s > spec.op_timeout + STARVED_MARGIN * max(STARVED_MIN_S, entry.use.starved_s):
        return False
    if spec.drivers and under_test(spec).is_application and not is_overloaded(entry.use):
        return False
    eventually = spec.eventually if is_overloaded(entry.use) else ()
    return all(is_timing(signature, eventually, entry.timing) for signature in entry.anomalies)


def overdue_s(results: Iterable[Result]) -> float:
    """Return by how much the worst outage outlasted the time allowed; 0 if there was none."""
    found = (one.facts for result in results if result.verdict == "invalid" for one in result.anomalies)
    overdue_ns = (
        facts.until_ns - max(facts.since_ns or 0, facts.healthy_since_ns or 0) - facts.allowance_ns
        for facts in found
        if facts.until_ns and facts.allowance_ns
    )
    return round(max((0, *overdue_ns)) / SECOND, 3)


def separate_failures(found: Sequence[Identity], entry: Entry, spec: RunSpec) -> list[Identity]:
    """Return a run's failures, without a second one that the first or a lack of CPU may explain.

    An ``eventually`` check fails with any outage. Mere timeouts would need a rerun, which such a run does not get.
    """
    if found and is_timing(found[0].sign, spec.eventually, entry.timing):
        return [found[0]]
    is_starved = entry.use is not None and entry.use.is_starved
    return [*found[:1], *(one for one in found[1:] if one.has_cause or not is_starved)]


def is_spoiled(entry: Entry, spec: RunSpec) -> bool:
    """Return whether a lack of CPU may have cost a run its verdict."""
    is_starved = entry.use is not None and entry.use.is_starved
    return is_doubtful(entry, spec) or (entry.verdict == "unknown" and is_starved)


def is_overloaded(use: Use) -> bool:
    return use.contention > BUSY


def is_timing(signature: str, eventually: Iterable[str], recorded: Container[str] = ()) -> bool:
    """Return whether a slow machine can cause this anomaly. A failure of these checks counts as one.

    ``recorded`` has the run's ``timing_signs``, without which only the built-in checkers' are known.
    """
    late = {f"assertions:{anomaly_type(name_of(check))}" for check in eventually}
    return signature in late or signature in recorded or declared.of_signature(signature).is_timing


class SideBySide:
    """The clusters that are running, and the limit on their number.

    ``clusters`` is the number that the user asked for. If it is None, the number follows from what runs use,
    beginning with ``use``. Either way it is at most ``most``. ``start_s`` is how long a cluster of
    ``nodes`` takes to start.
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
        """how many machines share the runs"""
        self.guests = 0
        """how many clusters run here that are not registered, but count against the limit"""
        self._stated = clusters
        self._most = self._allowed = most
        self._start_s = start_s
        self._weight = max(nodes, USUAL_NODES) / USUAL_NODES
        self._measured = 0
        """how many runs have ended with a known use"""
        self._available = None if use is None or use.idle is None else use.idle + use.load
        """the CPUs that other work left for the clusters during the latest run"""
        self._uses = deque([use] if use is not None else [], RECENT_USES)
        self._cores, self._memory_mb = (cores(), free_memory_mb()) if clusters is None else (1.0, 0)
        self._running: dict[str, bool] = {}
        """name of a job -> whether another cluster ran at the same time"""
        self._saturating: set[str] = set()
        self._beside_saturating: set[str] = set()
        """the jobs that saw no idle CPU because of a saturating run, and not because of other work"""
        self._before_cut: set[str] = set()
        """the jobs that began before the limit was last lowered, and so say nothing about the new one"""
        self._next_start = 0.0
        self._spoiled: deque[bool] = deque(maxlen=RECENT)

    @property
    def limit(self) -> int:
        if self._stated is not None or not self._uses:
            return min(self._most, self._stated or 1)
        memory_mb = max(1, *(use.memory_mb for use in self._uses))
        allowed = min(PER_CORE * self._cores + GROWTH * self._measured, PER_CORE_MAX * self._cores)
        fitting = min(
            round(CPU_SHARE * self._cores / max(self._load, 0.001)),
            int(MEMORY_SHARE * self._memory_mb / memory_mb),
            int(allowed / self._weight),
        )
        share = 1.0
        if self._available is None:  # the clusters themselves cause contention too, so it tells less
            share = 0.5 if fmean(use.contention for use in self._uses) > BUSY else 1.0
        elif self._available < FREE_SHARE * self._cores:
            share = min(1.0, max(LEAST_SHARE, FEWEST / max(1, fitting), self._available / self._cores))
        clusters = max(1, math.ceil(share * fitting))
        wasted = clusters * sum(self._spoiled) // RECENT
        return min(self._most, max(1, clusters - wasted) * self.machines)

    @property
    def _load(self) -> float:
        """The CPUs that one cluster uses. A long run counts for more, because it keeps its place for longer."""
        return sum(use.cpu_s for use in self._uses) / max(0.001, sum(use.elapsed_s for use in self._uses))

    def displaced_s(self, use: Use) -> float:
        """Return how much of other clusters' time a run took, by using more than its share of the CPUs."""
        share = cores() * self.machines / self.limit
        return max(0.0, use.cpu_s / share - use.elapsed_s)

    def count(self, *, spoiled: bool) -> None:
        """Note whether sharing the CPUs has cost a run its verdict.

        Starved runs still find bugs, so the limit falls only by as many clusters as have lately given no verdicts.
        """
        self._spoiled.append(spoiled)

    def in_words(self) -> str:
        """Say how many clusters run at once, and what one uses."""
        pace = "one cluster at a time" if self.limit == 1 else f"{self.limit} clusters at once"
        if self._stated is not None or self._most == 1 or not self._uses:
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
        return max(0.0, self._next_start - time.monotonic()) if self._running else 0.0

    def begin(self, name: str, *, is_saturating: bool = False) -> float:
        """Register a cluster, and return the seconds that it must wait. At most one cluster per CPU is starting."""
        wait_s = self.wait_s()
        self._running = dict.fromkeys((*self._running, name), bool(self._running))
        if is_saturating:
            self._saturating.add(name)
        if self._saturating:
            self._beside_saturating.update(self._running)
        self._next_start = time.monotonic() + wait_s + self._gap_s() / self.machines
        return wait_s

    def _gap_s(self) -> float:
        """Return how long the machine may be busy with a start, which needs no more CPU time than a whole run."""
        shortest_s, longest_s = GAP_S
        if not self._uses:
            return max(min(FIRST_GAP_S, longest_s), self._start_s / cores())
        cpu_s = fmean(use.cpu_s for use in self._uses)
        busy_s = min(cpu_s, self._start_s or longest_s * cores())
        return max(shortest_s, busy_s / cores())

    def end(self, name: str, use: Use | None = None) -> bool:
        """Note that a cluster has ended, and return whether another one ran at the same time."""
        if use is not None and self._stated is None:
            self._uses.append(use)
            self._measured += 1
            if use.idle is not None and name not in self._beside_saturating:
                ours = math.ceil(max(1, len(self._running) + self.guests) / self.machines)
                self._available = use.idle + self._load * ours
        self._saturating.discard(name)
        self._beside_saturating.discard(name)
        return self._running.pop(name, False)

    def halve(self, name: str) -> bool:
        """Halve the limit because of the job ``name``, unless it began under a higher one. Return whether it did."""
        if name in self._before_cut:
            self._before_cut.remove(name)
            return False
        before, self._most = self.limit, max(1, self.limit // 2)
        self._before_cut = set(self._running)
        return self.limit < before

    def recover(self, name: str, clusters: int = 1) -> None:
        """Give back some ``clusters`` that ``halve`` took, because of a job that began after the last cut."""
        if name not in self._before_cut:
            self._most = min(self._allowed, self._most + clusters)
        self._before_cut.discard(name)
