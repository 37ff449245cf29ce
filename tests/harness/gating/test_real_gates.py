"""Whole gates on real nodes, with each kind of base."""

import sys
from pathlib import Path
from uuid import uuid4

import pytest

from harness.live.containers.base import BASE
from tests.command_line import refused
from tests.harness.gating import projects
from tests.harness.live.engines import held_engine
from tests.text import mentions

pytestmark = [pytest.mark.nightly, pytest.mark.needs("git")]
project = projects.project
TOY = Path(__file__).parents[1] / "live/toy"
NODE, SERVER, CLIENT = ((TOY / f"{name}.py").read_text() for name in ("node", "server", "client"))
WRONG_SERVER = SERVER.replace('{"echo": request["echo"]}', '{"echo": "wrong"}')
BRIEF = ("--workload=echo", "--nodes=1", "--time-limit=0.5", "--recovery-s=0.2", "--minutes=1")


def assert_stopped(project, called):
    assert called.code == 1, called
    assert mentions(project.result("summary.md"), "New failure")
    assert mentions(project.result("junit.xml"), "echo")


def test_a_bug_in_a_program_is_stopped(project, call):
    project.commit(NODE)
    project.edit(NODE.replace('body.get("echo")', '"wrong"'))
    assert_stopped(
        project, call("gate", "--base=main", f"--bin={sys.executable}", "--arg=protocol.py", *BRIEF)
    )
    project.edit(NODE)
    replayed = call("replay", next(finding["run"] for finding in project.findings() if finding["run"]))
    assert replayed.code == 1
    assert mentions(replayed.out, "recorded version")


def test_a_change_with_which_no_node_starts_is_told_why(project, call):
    Path("start").write_text(f'#!/bin/sh\nexec {sys.executable} server.py "$@"\n')
    Path("start").chmod(0o755)
    client = f'{CLIENT}\n\ndef command(place):\n    return ["./start", place.address]\n'
    project.commit("", **{"server.py": SERVER, "client.py": client})
    Path("start").chmod(0o644)
    called = call("gate", "--base=main", "--system=client.py", *BRIEF)
    assert called.code == 1, called
    assert mentions(called.out, "/start", "Permission denied")


def test_the_repair_of_a_base_that_fails_without_faults_passes_with_a_warning(project, call):
    project.commit(NODE.replace('body.get("echo")', '"wrong"'))
    project.edit(NODE)
    flags = (*BRIEF, "--minutes=0.3", "--nemesis=pause", "--time-limit=2")
    called = call("gate", "--base=main", f"--bin={sys.executable}", "--arg=protocol.py", *flags)
    assert called.code == 0, called
    assert mentions(project.result("summary.md"), "with a warning", "without faults")


def test_a_directory_whose_program_needs_another_command(project, call, tmp_path_factory):
    old = tmp_path_factory.mktemp("old")
    (old / "server.py").write_text(SERVER)
    Path("server.py").write_text(WRONG_SERVER.replace("sys.argv[1]", "sys.argv[2]"))
    # The old version would take the new argument for its address, which it cannot even encode.
    Path("client.py").write_text(
        CLIENT.replace("SERVER, place", 'SERVER, *([] if place.old_version else ["é" * 99]), place')
    )
    assert_stopped(project, call("gate", f"--base={old}", "--system=client.py", *BRIEF))
    assert mentions(project.result("gate.json"), "workloads", "left out")


@pytest.fixture
def images(project, tmp_path_factory):
    """Yield the tags of an image with the toy server, and of one with a bug."""
    tags = {f"splitbrain-test:{uuid4().hex}": source for source in (SERVER, WRONG_SERVER)}
    (project.root / "Dockerfile").write_text(f"FROM {BASE}\nCOPY server.py /\n")
    with held_engine(tmp_path_factory) as client:
        for tag, source in tags.items():
            (project.root / "server.py").write_text(source)
            client.images.build(path=str(project.root), tag=tag, rm=True)
        yield list(tags)
        for tag in tags:
            client.images.remove(tag)


@pytest.mark.needs("docker")
def test_an_image_as_the_base(project, call, images):
    def gate(base, image):
        return call(
            "gate", f"--base={base}", "--system=client.py", "--env=docker", f"--option=image={image}", *BRIEF
        )

    Path("client.py").write_text(CLIENT)
    old, new = images
    missing = "splitbrain-test:missing"
    refused(gate(missing, new), "--base", missing)
    refused(gate(old, missing), "under test", missing)
    assert_stopped(project, gate(old, new))
