"""``--resume`` keeps no results of code that has changed since."""

from __future__ import annotations

import secrets
import shutil
import sys
from collections.abc import Callable
from contextlib import closing
from io import BytesIO
from pathlib import Path
from typing import Any

import pytest

from harness.campaigns.dask import cluster
from harness.campaigns.results import tested_code
from harness.campaigns.results.tested_code import TESTED_FILE, CodeRecord
from harness.errors import UsageError
from harness.executing import jobs
from harness.executing.planned_run import Planned
from harness.planning.spec import RunSpec
from harness.storage.provenance import made_by
from harness.storage.used_files import read_used
from tests.command_line import Call, refused

TOY = Path(__file__).parents[1] / "live" / "toy"
BRIEF = "nodes: 1, time_limit: 0.2, quiet: 0.1, recovery_s: 0.5"
PROGRAM = "bin: ./node.py, env: process, workload: echo"
RUN = ("run", "c.yaml", "--jobs", "1", "--clusters", "1", "--no-shrink")
FOLDER = Path("store/c/latest")
Begin = Callable[[str], None]


@pytest.fixture
def begin(call: Call, monkeypatch: pytest.MonkeyPatch) -> Begin:
    """Return a function that starts a campaign of two runs with these fields, and interrupts the second."""
    for name in ("node.py", "client.py", "server.py"):
        shutil.copy(TOY / name, ".")
    make = jobs.make

    def first_only(job: jobs.Job, folder: Path) -> Any:
        if job.planned.number:
            raise KeyboardInterrupt
        return make(job, folder)

    def interrupted(fields: str) -> None:
        Path("c.yaml").write_text(
            f"name: c\nbaseline: false\nseeds: {{start: 1, count: 2}}\ndefaults: {{{fields}, {BRIEF}}}\n"
        )
        with monkeypatch.context() as patch:
            patch.setattr(jobs, "make", first_only)
            called = call(*RUN)
        assert called.code == 130, called

    return interrupted


def append(name: str, text: str = "# edited\n") -> None:
    with Path(name).open("a") as file:
        file.write(text)


def assert_each_edit_is_rejected(call: Call, *names: str) -> None:
    for name in names:
        content = Path(name).read_bytes()
        append(name)
        refused(call(*RUN, "--resume"), f" {name} ", "without --resume")
        Path(name).write_bytes(content)


def assert_resumes(call: Call) -> None:
    called = call(*RUN, "--resume")
    assert called.code == 0, called
    assert "resuming" in called.out


def test_a_program_is_compared_even_if_its_runs_were_deleted(call: Call, begin: Begin) -> None:
    begin(PROGRAM)
    shutil.rmtree(FOLDER / "runs")
    assert_each_edit_is_rejected(call, "node.py")
    assert_resumes(call)


def test_a_client_file_its_server_and_their_modules_are_compared(call: Call, begin: Begin) -> None:
    Path("module.py").touch()
    Path("unused.py").touch()
    Path("server.py").write_text("import module\n" + Path("server.py").read_text())
    begin("system: client.py, env: process, workload: echo")
    assert_each_edit_is_rejected(call, "client.py", "server.py", "module.py")
    append("unused.py")
    assert_resumes(call)


def test_a_protocol_file_is_compared(call: Call, begin: Begin) -> None:
    Path("protocol.py").write_text("from nodes.raft.system import SYSTEM\n")
    begin("system: protocol.py, workload: register")
    assert_each_edit_is_rejected(call, "protocol.py")


def test_own_sources_are_compared_within_a_release(
    call: Call, begin: Begin, monkeypatch: pytest.MonkeyPatch
) -> None:
    begin("workload: register")
    edited = made_by() | {"sources": "other"}
    monkeypatch.setattr(tested_code, "made_by", lambda: edited)
    refused(call(*RUN, "--resume"), "source files")
    edited["splitbrain"] = "99.0"
    assert_resumes(call)


def test_a_file_that_runs_write_is_not_code(call: Call, begin: Begin) -> None:
    Path("start.sh").write_text(f"#!/bin/sh\necho started >>out.log\nexec {sys.executable} node.py out.log\n")
    Path("start.sh").chmod(0o755)
    begin(PROGRAM.replace("node.py", "start.sh"))
    append("out.log")
    assert_resumes(call)


def test_a_script_that_was_edited_during_a_run_is_rejected(call: Call, begin: Begin) -> None:
    Path("start.sh").write_text(f"#!/bin/sh\necho >>node.py\nexec {sys.executable} node.py\n")
    Path("start.sh").chmod(0o755)
    begin(PROGRAM.replace("node.py", "start.sh"))
    refused(call(*RUN, "--resume"), "node.py")


def test_a_campaign_of_an_earlier_release_resumes(call: Call, begin: Begin) -> None:
    begin(PROGRAM)
    for path in (FOLDER / TESTED_FILE, *FOLDER.glob("runs/*/nodes/*/used.json")):
        path.unlink()
    assert_each_edit_is_rejected(call, "node.py")
    assert_resumes(call)


@pytest.mark.usefixtures("begin")
def test_the_copies_on_a_dask_worker_stand_for_the_originals() -> None:
    spec = RunSpec(system="client.py", env="process", workload="echo", nodes=1, time_limit=0.2, quiet=0.1)
    run = Path("run")
    record = CodeRecord(Path())
    record.starting(0)
    job = jobs.Job(Planned(0, 0, "", "valid", spec), "run", "run", "all")
    cluster.write_files(run, cluster._made(cluster._request(job)).files)
    [[used]] = read_used(run).values()
    assert str(Path("server.py").absolute()) in used.files
    path = run / "nodes/n0/used.json"
    path.write_text(path.read_text().replace("/libc", "/only-on-the-worker"))
    record.add(0, spec, run)
    CodeRecord(Path()).resume([run])
    append("server.py")
    with pytest.raises(UsageError, match=r"server\.py"):
        CodeRecord(Path()).resume([run])


@pytest.mark.needs("docker")
def test_a_rebuilt_image_is_rejected(call: Call, begin: Begin) -> None:
    import docker  # noqa: PLC0415 (slow)

    tag = f"resume-test:{secrets.token_hex(4)}"
    Path("Dockerfile").write_text("FROM splitbrain-base\nCOPY server.py /server.py\n")
    with closing(docker.from_env()) as client:
        images = [client.images.build(path=".", tag=tag, rm=True)[0]]
        try:
            begin(f"system: client.py, env: docker, workload: echo, options: {{image: '{tag}'}}")
            CodeRecord(FOLDER).resume([])
            changed = BytesIO(f"FROM {tag}\nLABEL rebuilt=yes\n".encode())
            images.append(client.images.build(fileobj=changed, tag=tag, rm=True)[0])
            refused(call(*RUN, "--resume"), tag)
        finally:
            client.images.remove(images[-1].id, force=True)


@pytest.mark.nightly
@pytest.mark.needs("compose")
def test_the_sources_of_a_compose_build_are_compared(call: Call, begin: Begin) -> None:
    Path("app").mkdir()
    Path("server.py").rename("app/server.py")
    Path("app/Dockerfile").write_text("FROM splitbrain-base\nCOPY server.py /server.py\n")
    Path("compose.yaml").write_text(
        "services:\n  app:\n    build: app\n    command: [python3, /server.py, 0.0.0.0]\n    expose: [9000]\n"
        "    environment: {SPLITBRAIN_MEMBERS: app=app, SPLITBRAIN_NODE: app, SPLITBRAIN_DATA: /tmp}\n"
    )
    begin("system: compose.yaml, workload: echo, options: {compose: {client: client.py}}")
    assert_each_edit_is_rejected(call, "compose.yaml", "app/server.py", "app/Dockerfile")
    assert_resumes(call)
