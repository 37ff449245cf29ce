"""The load that a hunt puts on a real cluster."""

import pytest
from msgspec.structs import replace

from harness.executing.capacity import Machine, saturates
from harness.hunting.search_space.load import (
    CONTENTION,
    FIRST_S,
    HEAVY_RATE,
    LATER_S,
    UNLIMITED_RATE,
    contended,
)
from harness.planning.random_streams import Streams
from harness.planning.run_options import BUSY_PERCENT
from tests.harness.campaigns.fakes import install, side_by_side
from tests.harness.hunting.scripted_hunts import BASE, SPACE, client, hunted  # noqa: F401
from workloads.keys import Keys


@pytest.fixture
def runs(call, monkeypatch):
    def run(*flags, space=SPACE, clusters=1):
        side_by_side(monkeypatch)
        made = install(monkeypatch, lambda _: "valid")
        code, out = hunted(call, monkeypatch, f"--clusters={clusters}", *flags, space=space)
        assert code == 0, out
        return made

    return run


def test_each_workload_runs_at_saturation_and_transactions_come_first(runs):
    made = runs("--runs", "40")
    assert made[0].workload == "txn-list-append"
    for workload in SPACE.workloads:
        first = next(spec for spec in made if spec.workload == workload and not spec.disturbances())
        assert first.rate == UNLIMITED_RATE
        assert first.clients() >= 8
    assert any(spec.nemesis and spec.rate == HEAVY_RATE for spec in made)
    assert sum(not spec.disturbances() for spec in made) <= 10


@pytest.mark.parametrize(("flags", "nemesis"), [(("--rate", "7"), []), ((), ["kill"])])
def test_a_rate_or_named_faults_leave_no_run_without_faults(runs, flags, nemesis):
    assert all(
        spec.disturbances() for spec in runs("--runs", "8", *flags, space=replace(SPACE, nemesis=nemesis))
    )


def test_every_run_keeps_the_users_clients_and_keys(runs):
    space = replace(SPACE, base=replace(BASE, concurrency=5, options={"workload": {"key_skew": 7}}))
    made = runs("--runs", "8", "--concurrency", "5", space=replace(space, workloads=["register"]))
    assert {(spec.clients(), spec.options["workload"]["key_skew"]) for spec in made} == {(5, 7)}


@pytest.mark.usefixtures("no_first_pass")
def test_a_hunt_without_time_finishes_one_run(runs):
    assert len(runs("--minutes", "0.01")) == 1


def test_a_few_runs_cover_every_value_of_each_option():
    spec = replace(BASE, workload="txn-list-append")
    chosen = [contended(spec, 3, turn).options["workload"] for turn in range(5)]
    for name in ("key_count", "key_skew", "max_writes_per_key", "max_txn_length"):
        assert {options[name] for options in chosen} == set(CONTENTION[name])


def test_skew_favors_the_first_keys():
    def share_of_first(skew):
        keys = Keys.begin(8, 0, skew).used(0)[0]
        stream = Streams(1).stream("keys")
        return sum(keys.pick(stream) == 0 for _ in range(1000)) / 1000

    assert share_of_first(3) > 2 * share_of_first(0)


@pytest.mark.parametrize(
    ("cores", "clusters", "busy_percent"), [(1, 2, 33), (3, 2, 50), (8, 2, 100), (1, 1, 100)]
)
def test_later_load_runs_rest_beside_others_on_a_small_machine(
    runs, monkeypatch, cores, clusters, busy_percent
):
    monkeypatch.setattr(Machine, "cores", staticmethod(lambda: cores))
    made = sorted(runs("--runs", "16", clusters=clusters), key=lambda spec: spec.seed)
    first, *later = (spec for spec in made if not spec.disturbances())
    assert saturates(first)
    assert {BUSY_PERCENT.of(spec) for spec in later} == {busy_percent}
    assert {saturates(spec) for spec in later} == {busy_percent == 100}
    assert {round(spec.time_limit * busy_percent / 100) for spec in later} <= {FIRST_S, LATER_S}
