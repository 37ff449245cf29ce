"""When a hunt of real nodes reuses the last hunt's preparation."""

from __future__ import annotations

import subprocess
import time

import pytest
from msgspec.structs import replace

from harness.campaigns.calibration.observed_failures import ObservedFailure
from harness.hunting.preparing import preparation, stored_preparation
from harness.hunting.preparing.workload_trials import Trials
from harness.hunting.search_space.space import SearchSpace
from harness.planning.spec import RunSpec
from harness.running.recording.resource_use import Use
from harness.storage.store import Store

pytestmark = pytest.mark.needs("git")
CLIENT = """
port = 9000
def command(place):
    return ["true"]
class Client:
    def open(self, host, port): ...
    def invoke(self, op): ...
    def close(self): ...
"""
FAILURE = ObservedFailure(why="a stale read", spec=RunSpec(workload="register"), history=[])


class Hunts:
    """Prepares hunts of a client file, whose clusters show what ``space``, ``trials`` and ``use`` say."""

    def __init__(self, project):
        self.project = project
        self.store = Store(project / "store").root
        self.spec = RunSpec(name="mine", system="./client.py", env="process", nodes=3)
        self.space, self.trials, self.use = {}, {}, {}
        self.measured = 0

    def measure(self, space, *_, **__):
        self.measured += 1
        fields = {"base": replace(space.base, recovery_s=1.5), "may_lose": 1, "writers": ("n0",)}
        trials = Trials(pending=["g-set"], served=["register"], start_s=2.0, **self.trials)
        return replace(space, **fields | self.space), trials, Use(10.0, 1.0, 50, **self.use)

    def prepare(self):
        return preparation.prepare(self.spec, store=self.store, defers=True)


@pytest.fixture
def hunts(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    subprocess.run(["git", "init", "-q"], check=True)
    (tmp_path / "client.py").write_text(CLIENT)
    (tmp_path / ".gitignore").write_text("*.jar\n__pycache__\n")
    hunts = Hunts(tmp_path)
    faults = {"kill": ["kill:one"], "pause": ["pause:one"]}
    monkeypatch.setattr(
        preparation, "search_space", lambda base, *_: SearchSpace(base, ["register"], faults, 0)
    )
    monkeypatch.setattr(preparation, "_try_and_measure", hunts.measure)
    return hunts


def test_it_is_reused_until_the_test_or_the_build_changes(hunts, monkeypatch):
    first = hunts.prepare()
    Store(hunts.store).new("mine", 1).joinpath("run.yaml").touch()
    assert (hunts.prepare(), hunts.measured) == (first, 1)
    tomorrow = time.time() + stored_preparation.KEPT_S + 60
    changes = [
        (hunts.project / "server.c").touch,
        (hunts.project / "server.jar").touch,
        lambda: monkeypatch.setenv("SERVER_MODE", "fast"),
        lambda: setattr(hunts, "spec", replace(hunts.spec, options={"config": {"sync": False}})),
        lambda: (hunts.store / stored_preparation.DIRECTORY / "mine.json").write_text("{"),
        lambda: monkeypatch.setattr(time, "time", lambda: tomorrow),
    ]
    for measured, change in enumerate(changes, 2):
        change()
        hunts.prepare()
        assert hunts.measured == measured


def test_it_is_not_reused_outside_a_repository(hunts):
    (hunts.project / ".git").rename(hunts.project / "old")
    hunts.prepare()
    hunts.prepare()
    assert hunts.measured == 2


def test_nothing_is_kept_of_one_that_found_something_against_the_system(hunts):
    for space, trials, use in [
        ({}, {"observed_failures": [FAILURE]}, {}),
        ({"observed_failures": [FAILURE]}, {}, {}),
        ({}, {"left_out": {"g-counter": "rejected"}}, {}),
        ({"faults": {"kill": ["kill:one"]}}, {}, {}),
        ({"may_lose": 0}, {}, {}),
        ({"base": replace(hunts.spec, recovery_s=8.0)}, {}, {}),
        ({}, {}, {"starved_s": 9.0}),
    ]:
        hunts.space, hunts.trials, hunts.use = space, trials, use
        hunts.prepare()
        assert not (hunts.store / stored_preparation.DIRECTORY).exists(), (space, trials, use)
