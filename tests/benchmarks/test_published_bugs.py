"""What the benchmark of published bugs counts as a find, as a false alarm, and as neither."""

import pytest

from benchmarks.detection.published_bugs import (
    ROOT,
    Bug,
    Hunt,
    KnownFailure,
    Version,
    _hits,
    _unexplained,
    read_bugs,
)
from splitbrain.adapters import Embedded
from splitbrain_loader import load

BUG = Bug(
    bug="loses writes",
    source="",
    system="store.py",
    symptoms=["set:lost*"],
    buggy=Version(),
    known=[KnownFailure("ignores a failed sync", "disk:failed-*", ["set:lost-element"], ["*bad log*"])],
)


@pytest.mark.parametrize(
    ("verdict", "fault", "anomaly", "error", "is_find", "counts"),
    [
        ("invalid", "kill:all", "set:lost-element", "", True, True),
        ("invalid", "kill:all", "progress:unavailable", "bad log", False, True),
        ("invalid", "disk:failed-sync", "set:lost-element", "", False, False),
        ("invalid", "disk:failed-sync", "set:duplicate", "", False, True),
        ("invalid", "disk:failed-sync", "progress:unavailable", "bad log", False, False),
        ("invalid", "disk:failed-sync", "progress:unavailable", "deadlock", False, True),
        ("unknown", "kill:all", "set:lost-element", "", False, False),
    ],
)
def test_a_find_has_a_symptom_and_no_other_cause(verdict, fault, anomaly, error, is_find, counts):
    run = {"verdict": verdict, "nemesis": [fault], "identities": [{"sign": anomaly, "error": error}]}
    assert bool(_hits([run], BUG, BUG.symptoms)) is is_find
    assert bool(_unexplained(run, BUG)) is counts


@pytest.mark.parametrize(
    ("code", "others", "defects", "has_passed"),
    [
        (0, [], [], True),
        (1, [], ["ignores a failed sync"], True),
        (1, ["set:lost-element"], ["ignores a failed sync"], False),
        (1, [], [], False),
        (2, [], ["ignores a failed sync"], False),
    ],
)
def test_another_defect_excuses_only_its_own_runs(code, others, defects, has_passed):
    assert Hunt(10, 0, None, "", others, defects, code).has_passed is has_passed


@pytest.mark.parametrize(("unknown", "has_passed"), [(4, True), (5, False)])
def test_an_unfinished_hunt_is_no_false_alarm_if_most_runs_were_checked(unknown, has_passed):
    assert Hunt(10, unknown, None, "", [], [], 2, is_unfinished=True).has_passed is has_passed


@pytest.mark.parametrize(
    ("fault", "changes", "counts"),
    [
        ("clock:jump", {}, False),
        ("clock:drift", {}, True),
        ("clock:strobe", {}, False),
        ("clock", {}, False),
        ("kill:all", {}, True),
        ("clock:jump", {"requests": ["reads"]}, True),
        ("clock:jump", {"error": "Timeout connecting to server"}, True),
        ("clock:jump", {"crash": "SIGSEGV"}, True),
        ("clock:jump", {"sign": "set-full:lost", "error": ""}, True),
    ],
)
def test_redis_is_excused_only_for_silence_after_a_clock_jump(fault, changes, counts):
    failure = {"sign": "progress:quorum-unavailable", "requests": ["writes"], "error": "no response in time"}
    run = {"verdict": "invalid", "nemesis": [fault], "identities": [failure | changes]}
    assert bool(_unexplained(run, read_bugs()["redis-7.4.0"])) is counts


def test_a_client_without_drivers_loads_without_its_library_and_says_whether_it_is_embedded():
    for bug in read_bugs().values():
        if bug.system.endswith(".py") and not bug.install.drivers:
            client = load(str(ROOT / bug.system)).settings["Client"]
            assert issubclass(client, Embedded) is bug.embedded, bug.system


def test_the_files_of_each_stack_exist():
    stacks = [bug for bug in read_bugs().values() if bug.checks]
    assert stacks
    assert all((ROOT / bug.system).is_file() and (ROOT / bug.checks).is_file() for bug in stacks)


@pytest.mark.parametrize("name", ["etcd-3.4.16", "etcd-3.4.23"])
def test_the_etcd_clients_have_the_settings_of_their_server(name):
    settings = load(str(ROOT / read_bugs()[name].system)).settings
    assert {"command", "port", "programs", "ready"} <= settings.keys()
