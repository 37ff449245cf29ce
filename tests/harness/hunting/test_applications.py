"""The hunt of an application: which faults come first, how they share runs, and what it says when time runs out."""

import io
import json
from itertools import combinations, pairwise

import pytest
from msgspec.structs import replace
from rich.console import Console

from harness.executing.jobs import Job, blank
from harness.hunting.display import HuntProgress
from harness.hunting.preparing.preparation import Prepared
from harness.hunting.recipes.real.service_runs import CALLS_MAX, grouped, service_run
from harness.hunting.scheduling.application_scheduler import ApplicationScheduler
from harness.hunting.scheduling.scheduler import Bounds
from harness.hunting.search_space.service_faults import aimed
from harness.hunting.search_space.space import SearchSpace
from harness.limitations import Effect, having
from harness.planning.plan import make_plan
from harness.planning.timeouts import allowance_s
from splitbrain._api import spec_of

pytestmark = pytest.mark.needs("compose")
QUEUE = [("api", "db"), ("worker", "db"), ("clients", "api")]
CHAIN = [("api", "worker"), ("worker", "db"), ("clients", "api")]
TYPES = {"kill", "restart", "pause", "partition", "link", "lose-reply", "resource"}
TYPES |= {"recreate", "vanish", "start-order", "second-failure"}


@pytest.fixture(scope="module")
def unaimed(tmp_path_factory):
    file = tmp_path_factory.mktemp("stack") / "compose.yaml"
    file.write_text(json.dumps({"services": {name: {"image": "any"} for name in ("api", "db", "worker")}}))
    fields = {"drivers": [lambda *_: None], "eventually": [lambda *_: None]}
    return SearchSpace(spec_of(file, (), fields, "hunt"), ["drivers"], {})


@pytest.fixture(scope="module", params=[QUEUE, CHAIN], ids=["queue", "chain"])
def space(unaimed, request):
    return aimed(unaimed, request.param)


def scheduler_of(space, seconds, **bounds):
    progress = HuntProgress(space, Console(file=io.StringIO()), seconds)
    return ApplicationScheduler(Prepared(space), 1, Bounds(seconds, **bounds), progress)


def undone(scheduler, *runs):
    return having(scheduler.summary(list(runs), is_final=True).tried.limitations, Effect.INCONCLUSIVE)


def end(scheduler, run, directory):
    job = Job(run, str(directory / "run"), "run", "all")
    scheduler.run_ended(job, replace(blank(job), verdict="valid", elapsed_s=run.spec.time_limit + 25))


@pytest.mark.nightly_except("chain")
def test_the_first_pass_has_every_type_and_a_long_outage_of_each_dependency_within_ten_minutes(space):
    scheduler = scheduler_of(space, 600)
    runs = [service_run(space, names, 1).spec for names in grouped(space, space.turns[: space.first_pass])]
    faults = [fault for run in runs for fault in make_plan(run).schedule.faults]
    assert {fault.family for fault in faults} == TYPES
    down = {
        fault.target[0]
        for fault in faults
        if fault.family == "kill" and fault.stop_ms - fault.start_ms >= 30_000
    }
    assert down == {server for client, server in space.connections if client != "clients"}
    assert sum(map(scheduler.expected_s, runs)) < 600, "even on one cluster"


@pytest.mark.nightly_except("queue")
def test_faults_share_runs_but_do_not_overlap(space):
    runs = grouped(space, space.turns)
    assert sorted(name for names in runs for name in names) == sorted(space.turns)
    assert len(runs) < len(space.turns) / 2
    for seed, names in enumerate(runs):
        spec, origins = service_run(space, names, seed)
        assert list(dict.fromkeys(origins)) == names
        assert all(one.end_ms <= after.start_ms for one, after in pairwise(spec.faults))
        assert spec.faults[-1].end_ms < 1000 * spec.time_limit
        assert spec.rate * spec.time_limit <= CALLS_MAX + 1


def test_no_restart_revives_a_client_that_an_earlier_fault_has_left_stuck(unaimed):
    space = replace(unaimed, connections=QUEUE)
    assert grouped(space, ["kill:db", "kill:worker"]) == [["kill:worker", "kill:db"]]
    assert grouped(space, ["vanish:db", "pause:db"]) == [["pause:db", "vanish:db"]]
    for pair in combinations(["vanish:db", "kill:db:35s", "recreate:db"], 2):
        assert len(grouped(space, pair)) == 2
    assert len(grouped(space, ["start-order:api/db", "start-order:worker/db"])) == 2


def test_faults_scale_with_the_recovery_time_and_fit_a_stated_time_limit(unaimed):
    slow = replace(unaimed, base=replace(unaimed.base, recovery_s=15.0))
    usual, longer = (service_run(one, ["pause:db"], 1).spec.faults[0] for one in (unaimed, slow))
    assert longer.stop_ms - longer.start_ms == pytest.approx(5 * (usual.stop_ms - usual.start_ms), abs=5)
    brief = replace(unaimed, base=replace(unaimed.base, time_limit=6.0), stated={"time_limit"})
    spec, origins = service_run(brief, ["kill:worker", "pause:db"], 1)
    assert (spec.time_limit, set(origins)) == (6, {"kill:worker", "pause:db"})


@pytest.mark.parametrize(
    ("condition", "restart", "is_tried"),
    [("service_healthy", "no", False), ("service_healthy", "always", True), ("service_started", "no", True)],
)
def test_a_service_starts_before_its_dependency_only_if_that_can_happen(
    tmp_path, condition, restart, is_tried
):
    api = {"image": "any", "restart": restart, "depends_on": {"db": {"condition": condition}}}
    (file := tmp_path / "compose.yaml").write_text(
        json.dumps({"services": {"api": api, "db": {"image": "any"}}})
    )
    space = aimed(SearchSpace(spec_of(file, (), {}, "hunt"), ["drivers"], {}), [("api", "db")])
    assert ("start-order:api/db" in space.turns) == is_tried
    assert ("start-order:api/db" in space.unfit) != is_tried


def test_a_named_type_stands_for_its_usual_faults(unaimed):
    turns = aimed(replace(unaimed, nemesis=["kill", "pause:api"]), QUEUE).turns
    assert set(turns) == {"kill:api", "kill:worker", "kill:db", "kill:db:35s", "pause:api"}


@pytest.mark.nightly_except("chain")
def test_an_unfinished_first_pass_says_how_long_it_needs(space, tmp_path):
    scheduler = scheduler_of(space, 100)
    end(scheduler, scheduler.first, tmp_path)
    assert scheduler.new_work(5) is None
    [unfinished] = undone(scheduler)
    assert f"of its {space.first_pass} faults" in unfinished.subject
    assert 2 < unfinished.minutes <= 15
    for _ in grouped(space, space.turns[: space.first_pass])[1:]:
        end(scheduler, scheduler.new_work(600), tmp_path)
    assert undone(scheduler) == []


@pytest.mark.nightly_except("chain")
def test_a_failure_hides_an_unfinished_first_pass_only_if_it_stops_the_hunt(space):
    def after_failure(**bounds):
        scheduler = scheduler_of(space, 100, **bounds)
        scheduler.has_failed = True
        job = Job(scheduler.first, "run", "run", "all")
        return undone(scheduler, replace(blank(job), verdict="invalid"))

    assert after_failure(shrink_s=120)[0].minutes > after_failure()[0].minutes
    assert after_failure(first=True) == []


@pytest.mark.nightly_except("chain")
def test_the_default_budget_grows_to_fit_the_first_pass(space, tmp_path):
    scheduler = scheduler_of(space, 1, completes_first_pass=True)
    for _ in grouped(space, space.turns[: space.first_pass]):
        end(scheduler, scheduler.next(()), tmp_path)
    assert undone(scheduler) == []


def test_drivers_get_as_long_to_recover_as_checks(unaimed):
    assert allowance_s(make_plan(unaimed.base)) == 120
    assert allowance_s(make_plan(replace(unaimed.base, options={"eventually_s": 20}))) == 20


def test_a_stand_in_and_skipped_faults_get_no_turn(unaimed):
    options = {"compose": {"stand_ins": ["db"]}}
    base = replace(unaimed.base, options=options, promises={"skip_faults": ["kill:worker:30s", "pause:api"]})
    turns = aimed(SearchSpace(base, ["drivers"], {}), CHAIN).turns
    assert {"kill:worker", "pause:worker", "partition:worker/api"} <= set(turns)
    assert [turn for turn in turns if "db" in turn or turn in ("kill:worker:35s", "pause:api")] == []
