"""A cluster that does not start beside others is tried again from nothing, and its first error is reported."""

from pathlib import Path
from threading import Barrier
from unittest.mock import Mock

import pytest

from harness.doctor import checkup
from harness.executing import executor, jobs
from harness.executing.jobs import JobError
from harness.live.errors import StartError
from harness.planning.spec import RunSpec
from tests.harness.campaigns import fakes

SPEC = RunSpec(env="process", time_limit=1)


def failed(message):
    return JobError(message, "", usage=True, at_start=True)


@pytest.mark.parametrize(
    ("second", "is_shown"),
    [
        (failed("port 18 refuses"), False),
        (failed("setup hangs"), True),
        (JobError("too late", "", cut_off=True), False),
    ],
)
def test_the_first_error_is_reported(tmp_path, monkeypatch, second, is_shown):
    folders, both = [], Barrier(2, timeout=30)

    def attempt(job):
        folders.append(job.folder)
        return second if job.is_alone or both.wait() < 0 else failed("port 7 refuses")

    fakes.side_by_side(monkeypatch)
    monkeypatch.setattr(fakes, "attempt", attempt)
    monkeypatch.setattr(executor, "attempt", attempt)
    doctor = checkup.Checkup(Mock(choices=Mock(clusters=2)), Mock(), tmp_path, Mock(), Mock())
    ended = dict(doctor._execute({"kill": SPEC, "pause": SPEC}))
    texts = [result.message for result in ended.values()] + [row.text for row in doctor.rows]
    assert len(set(folders)) == 4
    assert ["port 7" in text for text in texts] == [True, True]
    assert (second.message in texts[0]) == is_shown


def test_a_run_does_not_start_on_the_data_of_an_earlier_try(tmp_path, monkeypatch):
    job = jobs.standalone_job(SPEC, tmp_path, "run")
    (data := Path(job.folder, "nodes", "n0", "data")).mkdir(parents=True)
    (data / "members").touch()

    def execute(*_, **__):
        raise StartError(f"files: {len(list(data.glob('*')))}")

    monkeypatch.setattr("harness.running.run.execute", execute)
    assert jobs.attempt(job).message == "files: 0"
