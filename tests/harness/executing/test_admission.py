"""How many clusters start on a scripted machine, whose clock and CPUs the test controls."""

from itertools import cycle, pairwise
from statistics import fmean

import pytest
from msgspec.structs import replace

from harness.executing import admission as admitting
from harness.executing.admission import HOLD_S, Admission, Priority, Ticket
from harness.executing.capacity import UNLIMITED_RATE
from harness.planning.spec import RunSpec
from harness.running.recording.resource_use import Use

SPEC = RunSpec(env="process", nodes=3, rate=100, time_limit=20)
STEP_S = 0.5


class ScriptedMachine:
    """Other programs want ``others`` of its CPUs. A run is starved while more than ``starved_at`` are wanted."""

    def __init__(self, cores=4, others=0.0, memory_mb=8000, clusters=None, starved_at=None):
        self._cores, self._memory_mb, self.others = cores, memory_mb, others
        self._starved_at = starved_at or cores
        self.time_s, self._idle_s = 0.0, 1.0
        self.running, self.starts, self.counts, self.loads, self.uses = {}, [], [], [], []
        self._cluster_mb = 0
        self.admission = Admission(clusters, machine=self)

    def now(self):
        return self.time_s

    def cores(self):
        return self._cores

    def idle_s(self):
        return self._idle_s

    def free_memory_mb(self):
        return self._memory_mb - self._cluster_mb * len(self.running)

    def play(self, seconds, *kinds, cluster_mb=100, unseen=0.0):
        """Start the (spec, CPUs) in turn whenever that is allowed. Each also causes a load that its use lacks."""
        self._cluster_mb, self.counts, self.loads = cluster_mb, [], []
        kinds = cycle(kinds)
        spec, need = next(kinds)
        for _ in range(round(seconds / STEP_S)):
            if self.admission.try_admit(ticket := Ticket([spec], most=self.admission.most(spec))):
                self.running[ticket] = [self.time_s + spec.time_limit, need, 0.0]
                self.starts.append(self.time_s)
                spec, need = next(kinds)
            self._advance(unseen)
        return self

    def _advance(self, unseen):
        load = self.others + sum(need + unseen for _, need, _ in self.running.values())
        self.time_s += STEP_S
        self._idle_s += STEP_S * max(0.0, self._cores - load)
        self.counts.append(len(self.running))
        self.loads.append(load)
        for ticket, run in list(self.running.items()):
            run[2] += STEP_S * (load > self._starved_at)
            end_s, need, starved_s = run
            if self.time_s >= end_s:
                [spec] = ticket.specs
                use = Use(spec.time_limit, need * spec.time_limit, self._cluster_mb, starved_s=starved_s)
                self.uses.append(use)
                del self.running[ticket]
                self.admission.release(ticket)
                self.admission.learn(ticket, spec, use)

    @property
    def starved_share(self):
        return fmean(use.is_starved for use in self.uses)


@pytest.mark.parametrize(("cores", "need"), [(2, 0.16), (2, 0.6), (8, 0.5), (8, 3.0)])
def test_clusters_fill_most_of_an_idle_machine_and_are_not_starved(cores, need):
    machine = ScriptedMachine(cores).play(300, (SPEC, need))
    assert 0.6 < fmean(machine.loads) / cores < 0.95
    assert machine.starved_share <= 0.1


def test_heavy_runs_take_the_room_of_several_light_ones():
    heavy, saturating = replace(SPEC, rate=1000), replace(SPEC, rate=UNLIMITED_RATE, time_limit=8)
    kinds = [(SPEC, 0.16)] * 5 + [(heavy, 0.5)] + [(SPEC, 0.16)] * 3 + [(saturating, 0.8)]
    machine = ScriptedMachine(2).play(600, *kinds)
    assert fmean(machine.loads) > 1.3
    assert machine.starved_share <= 0.1


def test_the_number_follows_the_load_of_other_programs():
    machine, counts = ScriptedMachine(4).play(60, (SPEC, 0.3)), []
    for machine.others in (0, 1.5, 9, 0):
        counts.append(machine.play(90, (SPEC, 0.3)).counts[-1])
    idle, half_busy, busy, idle_again = counts
    assert idle > half_busy > busy >= 2
    assert idle_again > half_busy


def test_the_load_of_a_container_engine_counts_although_no_run_reports_it():
    machine = ScriptedMachine(4).play(300, (SPEC, 0.2), unseen=0.3)
    assert machine.starved_share <= 0.1


def test_a_system_that_starves_early_gets_more_spare_cpu_time():
    machine = ScriptedMachine(4, starved_at=2.6).play(100, (SPEC, 0.4))
    machine.uses.clear()
    assert machine.play(600, (SPEC, 0.4)).starved_share <= 0.1


@pytest.mark.parametrize(("need", "cluster_mb", "clusters"), [(0.1, 100, 4), (1.5, 100, 2), (0.1, 2000, 2)])
def test_before_any_run_has_ended_the_number_follows_from_the_running_ones(need, cluster_mb, clusters):
    machine = ScriptedMachine(2).play(SPEC.time_limit - 1, (SPEC, need), cluster_mb=cluster_mb)
    assert max(machine.counts) == clusters


@pytest.mark.parametrize(
    ("use", "nodes", "clusters"),
    [
        (Use(10, 5, 100), 3, 6),
        (Use(10, 2.5, 100, starved=0.75, starved_s=10), 3, 6),
        (Use(10, 1, 2000), 3, 2),
        (Use(10, 0.1, 1), 3, 18),
        (Use(10, 0.1, 1), 6, 9),
        (Use(10, 90, 90_000), 3, 1),
    ],
)
def test_the_estimate_follows_from_cpu_and_memory(use, nodes, clusters):
    admission, spec = ScriptedMachine(4).admission, replace(SPEC, nodes=nodes)
    admission.capacity.add_use(spec, use)
    assert admission.at_once(spec) == clusters


def test_a_stated_number_holds_on_a_busy_machine():
    assert max(ScriptedMachine(2, others=9, clusters=5).play(19, (SPEC, 1)).counts) == 5


@pytest.mark.parametrize(("clusters", "most"), [(None, 1), (3, 3)])
def test_clusters_whose_load_is_out_of_sight_need_a_stated_number(monkeypatch, clusters, most):
    monkeypatch.setenv("DOCKER_HOST", "tcp://127.0.0.1:1")
    assert Admission(clusters).most(replace(SPEC, env="docker")) == most


def test_clusters_that_start_slowly_start_one_per_cpu_at_a_time():
    machine = ScriptedMachine(2, clusters=4)
    machine.admission.start_s = 10
    starts = machine.play(19, (SPEC, 0.1)).starts
    assert {later - earlier for earlier, later in pairwise(starts)} == {5}


def test_a_search_yields_to_comparisons_that_wait_or_have_just_ended(monkeypatch):
    monkeypatch.setattr(admitting, "GAP_S", (0, 0))
    machine = ScriptedMachine(clusters=3)
    admission, first, pair = machine.admission, Ticket([SPEC]), Ticket([SPEC] * 2, Priority.COMPARISON, 2)
    assert admission.try_admit(first)
    admission.enqueue(pair)
    assert not admission.has_room(pair)
    assert not admission.has_room(Ticket([SPEC]))
    admission.release(first)
    assert admission.await_turn(pair, lambda: False)
    assert (first.is_shared, pair.is_shared) == (False, True)
    admission.release(pair)
    assert not admission.has_room(Ticket([SPEC]))
    machine.time_s += HOLD_S
    assert admission.has_room(Ticket([SPEC]))


@pytest.mark.parametrize(
    ("priority", "has_room"), [(Priority.COMPARISON, True), (Priority.CONFIRMATION, False)]
)
def test_a_search_pauses_for_a_confirmation(priority, has_room):
    machine = ScriptedMachine(clusters=9)
    assert machine.admission.try_admit(Ticket([SPEC], priority))
    machine.time_s += 60
    assert machine.admission.has_room(Ticket([SPEC])) == has_room


@pytest.mark.parametrize(("cpu_s", "displaced_s"), [(1, 0), (5, 0), (20, 30)])
def test_a_heavy_run_takes_the_time_of_other_clusters(cpu_s, displaced_s):
    assert ScriptedMachine(2, clusters=4).admission.displaced_s(SPEC, Use(10, cpu_s, 100)) == displaced_s


@pytest.mark.parametrize(("rate", "is_lowered"), [(SPEC.rate, True), (UNLIMITED_RATE, False)])
def test_starvation_beside_a_load_run_does_not_lower_the_share(rate, is_lowered):
    machine = ScriptedMachine(4)
    admission, ticket = machine.admission, Ticket([SPEC])
    before = admission.capacity.cores_if_idle
    assert admission.try_admit(ticket)
    machine.time_s += 10
    assert admission.try_admit(Ticket([replace(SPEC, rate=rate)]))
    admission.learn(ticket, SPEC, Use(20, 5, 100, starved_s=20))
    assert (admission.capacity.cores_if_idle < before) == is_lowered


def test_long_runs_fill_the_machine_although_brief_ones_were_costly():
    machine = ScriptedMachine(4).play(30, (replace(SPEC, time_limit=5), 0.8))
    machine.play(90, (replace(SPEC, time_limit=100), 0.2))
    assert 2 < machine.loads[-1] < 3.5
