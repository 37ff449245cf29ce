"""The ``needs`` marker: what tests see, when they are skipped, and that continuous integration installs it all."""

from __future__ import annotations

import ast
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree as ET

import docker
import docker.errors
import pytest

from tests.needs.catalog import NEEDS
from tests.needs.plugin import COLLECTED, declared
from tests.text import mentions

ROOT = Path(__file__).parents[2]

SUITE = """
import shutil, subprocess
import pytest

needs = pytest.mark.needs
AT_IMPORT = shutil.which("git")

def git():
    subprocess.run("git", shell=True, check=True)

@pytest.fixture
def own(): git()
@pytest.fixture(scope="module")
def agreed():
    git()
    yield
    git()
@pytest.fixture(scope="session")
def disputed(): git()
@pytest.fixture(scope="module", params=["plain", pytest.param("git", marks=needs("git"))])
def either(request):
    assert bool(shutil.which("git")) == (request.param == "git")
    yield
    assert bool(shutil.which("git")) == (request.param == "git")

@needs("git")
def test_declared(own, agreed): git()
def test_undeclared(): git()
def test_undeclared_in_a_fixture(own): pass
@needs("openssl")
def test_another_was_declared(): git()
@needs("git")
def test_first_user(disputed): pass
def test_second_user(disputed): pass
def test_requested_late(request): request.getfixturevalue("agreed")
def test_parameter(either): pass
@needs("git", "strace")
def test_not_installed(own): pass
@needs("strace")
@pytest.mark.external
def test_external(): pass
def test_import(): assert AT_IMPORT is None
"""


def outcomes(directory: Path, suite: str, **variables: str) -> dict[str, str]:
    """Run a suite on a machine whose only optional programs are git and openssl. Return each test's outcome."""
    (directory / "test_suite.py").write_text(suite)
    for name in ("git", "openssl"):
        (directory / name).write_text("#!/bin/sh\n")
        (directory / name).chmod(0o755)
    environment = {"PATH": str(directory), "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    command = [sys.executable, "-m", "pytest", "-p", "tests.needs.plugin", "--tb=line", "--junitxml=out.xml"]
    done = subprocess.run(
        command, cwd=directory, env=environment | variables, capture_output=True, text=True, check=False
    )
    return {"stderr": done.stderr} | {
        case.attrib["name"]: f"{case[0].tag}: {case[0].attrib['message']}" if len(case) else "passed"
        for case in ET.parse(directory / "out.xml").iter("testcase")
        if "name" in case.attrib
    }


def test_tests_and_fixtures_see_what_is_declared_and_nothing_else(tmp_path: Path) -> None:
    found = outcomes(tmp_path, SUITE)
    for name in ("declared", "parameter[plain]", "parameter[git]", "import"):
        assert found[f"test_{name}"] == "passed"
    for name in (
        "undeclared",
        "undeclared_in_a_fixture",
        "another_was_declared",
        "first_user",
        "second_user",
    ):
        assert "exit status 127" in found[f"test_{name}"]
    assert mentions(found["test_requested_late"], "fixture agreed", "git", "declare")
    assert found["test_not_installed"].startswith("skipped: needs strace")
    assert "teardown" not in str(found)


def test_continuous_integration_skips_external_tests_only(tmp_path: Path) -> None:
    found = outcomes(tmp_path, SUITE, SPLITBRAIN_NO_SKIPS="1")
    assert "may be skipped" in found["test_not_installed"]
    assert found["test_external"].startswith("skipped")


def test_an_unknown_need_is_an_error(tmp_path: Path) -> None:
    found = outcomes(tmp_path, "import pytest\n@pytest.mark.needs('dokcer')\ndef test_it(): pass")
    assert mentions(found["stderr"], "test_suite.py::test_it", "'dokcer'", "apt")


def test_nothing_optional_is_in_sight() -> None:
    programs = [name for need in NEEDS.values() for program in need.programs for name in program.split("|")]
    assert [name for name in programs if shutil.which(name)] == []
    assert os.environ["DOCKER_HOST"].endswith("/undeclared-docker")
    with pytest.raises(docker.errors.DockerException):
        docker.from_env()


@pytest.mark.parametrize("allowed", [pytest.param(True, marks=pytest.mark.needs("root")), False])
def test_only_a_test_that_declares_root_has_its_privileges(tmp_path: Path, allowed: bool) -> None:
    (tmp_path / "file").touch()
    child = subprocess.run(["chown", "4242", tmp_path / "file"], capture_output=True, check=False)
    assert (child.returncode == 0) == allowed
    try:
        os.chown(tmp_path / "file", 4243, -1)
    except PermissionError:
        assert not allowed
    else:
        assert allowed


ABSOLUTE = re.compile(r"(?<![\w/.}$-])/(?:usr/(?:local/)?)?s?bin/([\w.-]+)")


def test_no_optional_program_is_named_by_its_absolute_path() -> None:
    """That would get around the restricted PATH."""
    found = {
        (path.relative_to(ROOT).as_posix(), name)
        for package in ("fleet", "harness", "nodes", "tests")
        for path in (ROOT / package).rglob("*.py")
        if "bin/" in (text := path.read_text())
        for node in ast.walk(ast.parse(text))
        if isinstance(node, ast.Constant) and isinstance(node.value, str)
        for name in ABSOLUTE.findall(node.value)
        if not shutil.which(name)
    }
    assert found <= {
        # paths inside containers
        ("harness/live/containers/debian.py", "policy-rc.d"),
        ("harness/systems/nats.py", "nats-server"),
        ("tests/harness/live/sshd_containers.py", "sshd"),
    }


@pytest.mark.parametrize("script", ["run", "nightly"])
def test_continuous_integration_installs_what_its_tests_declare(
    pytestconfig: pytest.Config, script: str
) -> None:
    """Covers the tests that this session has collected: all of them in ``make test``."""
    text = (ROOT / ".ci" / script).read_text().replace("\\\n", "")
    (line,) = re.findall(r"^programs (.*)", text, re.MULTILINE)
    installed = {pair.partition("=")[2] for pair in line.split()}
    exempt = {"external", "nightly"} if script == "run" else {"external"}
    lacking = {
        package: item.nodeid
        for item in pytestconfig.stash[COLLECTED]
        if (needs := declared(item)) and exempt.isdisjoint(mark.name for mark in item.iter_markers())
        for name in needs
        for package in NEEDS[name].packages
        if package not in installed
    }
    assert lacking == {}
