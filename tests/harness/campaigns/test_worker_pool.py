"""Runs whose processes die are made again, a few times."""

from __future__ import annotations

import os
from collections.abc import Iterator
from concurrent.futures import Future
from pathlib import Path
from typing import Any

import pytest

from harness.executing.executor import Executor
from harness.executing.jobs import DiedError, Job, JobError, blank
from harness.executing.planned_run import Planned
from harness.executing.worker_pool import TRIES, Processes
from harness.planning.spec import RunSpec


@pytest.fixture
def processes() -> Iterator[Processes]:
    made = Processes()
    yield made
    made.end()


@pytest.mark.nightly
def test_a_process_serves_until_it_dies(processes: Processes) -> None:
    first = processes.call(_pid, None)
    assert processes.call(_pid, None) == first != os.getpid()
    with pytest.raises(DiedError, match="died with exit status 3"):
        processes.call(os._exit, 3)
    assert processes.call(_pid, None) != first


@pytest.mark.nightly
def test_a_process_that_retires_as_it_is_called_is_replaced(processes: Processes) -> None:
    first = processes.call(_pid, None)
    processes._idle[0]._pipe.send((os._exit, 0))
    assert processes.call(_pid, None) != first


def _pid(_: None) -> int:
    return os.getpid()


class Deadly:
    """A place in which the processes of some runs die so many times."""

    def __init__(self, deaths: dict[int, int]) -> None:
        self.left = deaths
        self.begun: list[int] = []

    def __enter__(self) -> Any:
        return self

    def __exit__(self, *_: object) -> None: ...

    def capacity(self) -> int:
        return 2

    def begin(self, job: Job) -> Future[Any]:
        self.begun.append(job.planned.number)
        future: Future[Any] = Future()
        future.set_result(None)
        return future

    def result_of(self, job: Job, future: Future[Any]) -> Any:
        del future
        number = job.planned.number
        if self.left.get(number, 0):
            self.left[number] -= 1
            raise DiedError("it died")
        return blank(job)


def test_no_run_is_lost_or_counted_twice(tmp_path: Path) -> None:
    jobs = [Job(Planned(n, 1, "", "valid", RunSpec()), str(tmp_path), "", "all") for n in range(5)]
    left, place = iter(jobs), Deadly({1: TRIES - 1, 3: TRIES})
    with Executor(remote=place) as executor:
        made = {ended.job.planned.number: ended.result for ended in executor.each(left)}
    assert sorted(made) == [0, 1, 2, 3, 4]
    assert sorted(place.begun) == [0, 1, 1, 1, 2, 3, 3, 3, 4]
    assert [n for n, result in made.items() if isinstance(result, JobError)] == [3]


def test_what_a_worker_starts_gets_the_users_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTHONPATH", "/theirs")
    processes = Processes()
    try:
        assert processes.call(os.getenv, "PYTHONPATH") == "/theirs"
    finally:
        processes.end()
