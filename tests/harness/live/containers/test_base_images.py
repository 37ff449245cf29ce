"""Base images, and the two routes by which Debian packages get into them. The engine and apt are mocks.

The nightly step ``stranger`` takes both routes with a real engine.
"""

import os
import subprocess
from pathlib import Path
from unittest.mock import Mock

import docker.errors
import pytest

from harness.errors import UsageError
from harness.live.containers import debian
from harness.live.containers.base import BASE, PUBLIC_BASE, image_contents, resolve, with_python
from tests.text import mentions

RECIPE = Path(__file__).parents[4] / "compose" / "base-image.sh"
OURS, OTHER = "debian bookworm amd64", "debian bookworm arm64"
PLAN = """\
Inst python3.11-minimal (3.11.2-6 Debian:12.11/stable [amd64])
Conf python3.11-minimal (3.11.2-6 Debian:12.11/stable [amd64])
Inst python3-minimal (3.11.2-1+b1 Debian:12.11/stable [amd64])
Inst libffi8:amd64 [3.4.3] (3.4.4-1 Debian:12.11/stable [amd64])
Conf python3-minimal (3.11.2-1+b1 Debian:12.11/stable [amd64])
"""


@pytest.fixture
def program(tmp_path, monkeypatch):
    """Return a function that puts a shell script on the PATH of a Debian 12 machine."""
    monkeypatch.setattr(debian, "RELEASE", f"echo {OURS}")
    monkeypatch.setenv("PATH", f"{tmp_path / 'bin'}:{os.environ['PATH']}")
    (tmp_path / "bin").mkdir()

    def add(name, script):
        (tmp_path / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / "bin" / name).chmod(0o755)

    return add


def described(release=OURS, apt="apt-get", status="Package: dpkg\n"):
    return f"{release}\n{apt}\n{status}".encode()


def installation(context, **image):
    client = Mock()
    client.containers.run.return_value = described(**image)
    return debian.installation(client, "slim", ["python3"], context)


def test_a_pre_dependency_is_configured_before_its_dependent_is_unpacked(program, tmp_path):
    program("apt-get", f"echo '{PLAN}'")
    steps = [step.split() for step in installation(tmp_path, apt="").split(" && ") if step.startswith("dpkg")]
    assert [(step[1], [word for word in step[1:] if word[0] != "-"]) for step in steps] == [
        ("--unpack", ["/debs/python3.11-minimal_*.deb"]),
        ("--configure", ["python3.11-minimal"]),
        ("--unpack", ["/debs/python3-minimal_*.deb", "/debs/libffi8_*.deb"]),
        ("--configure", ["python3-minimal"]),
    ]


def test_an_image_that_has_the_packages_needs_no_step(program, tmp_path):
    program("apt-get", "true")
    assert installation(tmp_path, apt="") == ""


@pytest.mark.parametrize(
    ("apt", "release"),
    [(None, OURS), (f"echo '{PLAN}'", OTHER), ("exit 100", OURS)],
    ids=["no apt here", "another processor", "stale lists"],
)
def test_apt_runs_in_the_image_if_this_machine_cannot_download(program, tmp_path, apt, release):
    if apt:
        program("apt-get", apt)
    lines = installation(tmp_path, release=release)
    assert mentions(lines, "apt-get update", "python3")
    assert "dpkg" not in lines


@pytest.mark.parametrize(
    ("image", "words"),
    [({"apt": ""}, ("no apt-get", "404", "apt-get update")), ({"status": ""}, ("slim", "Debian"))],
)
def test_the_error_says_why_neither_route_is_open(program, tmp_path, image, words):
    program("apt-get", "echo 'E: 404' >&2; exit 100")
    with pytest.raises(ValueError, match="python3") as error:
        installation(tmp_path, **image)
    assert mentions(str(error.value), *words)


def test_a_failed_build_is_explained_by_its_error_and_not_by_a_package_name():
    log = [{"stream": "Unpacking libgpg-error0\n"}, {"stream": "\x1b[91mE: No such package\n\x1b[0m"}]
    assert debian.reason(docker.errors.BuildError("code 100", log)) == "E: No such package"


def engine_with(*names):
    """Return a mock of an engine with these images, none of which has Python."""
    images, client = set(names), Mock()

    def get(name):
        if name not in images:
            raise docker.errors.ImageNotFound(name)
        return Mock(id="sha256:0123456789abcdef")

    client.images.get.side_effect = get
    client.images.pull.side_effect = images.add
    client.images.build.side_effect = lambda tag, **_: images.add(tag)
    client.containers.run.side_effect = lambda _, command, **__: described() if "dpkg" in command[0] else b""
    return client


def test_without_our_base_the_public_one_is_pulled_and_gets_python_once():
    client = engine_with()
    assert resolve(client, BASE) == resolve(client, BASE) == client.images.build.call_args.kwargs["tag"]
    client.images.pull.assert_called_once_with(PUBLIC_BASE)
    client.images.build.assert_called_once()


@pytest.mark.parametrize("base", [BASE, "own"])
def test_a_base_that_is_there_or_was_named_is_not_replaced(base):
    client = engine_with(BASE)
    assert resolve(client, base) == base
    client.images.pull.assert_not_called()


def test_a_base_with_python_is_used_as_it_is():
    client = engine_with("own")
    client.containers.run.side_effect = [b"/opt/python3\n"]
    assert with_python(client, "own") == "own"


def test_without_a_registry_the_error_names_both_ways_out():
    client = engine_with()
    client.images.pull.side_effect = docker.errors.APIError("no such host")
    with pytest.raises(UsageError) as error:
        resolve(client, BASE)
    assert mentions(str(error.value), PUBLIC_BASE, "base-image.sh", "base_image")


DOCKER_SOURCES = "Types: deb\nURIs: http://docker.invalid/debian\nSuites: {}\nComponents: stable\n"
ONE_LINE = "deb http://archive.invalid/debian {} main contrib\n"


@pytest.mark.needs("apt")
@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("sources.list", ONE_LINE),
        ("sources.list", ONE_LINE.format("stable")),
        ("sources.list.d/mirror.list", ONE_LINE),
        (
            "sources.list.d/debian.sources",
            DOCKER_SOURCES.replace("docker", "archive").replace("stable", "main"),
        ),
        ("sources.list", ""),
    ],
)
def test_the_recipe_finds_the_archive_beside_other_sources(program, tmp_path, name, text):
    release = subprocess.check_output(
        ["sh", "-c", ". /etc/os-release; echo $VERSION_CODENAME"], text=True
    ).strip()
    (tmp_path / "sources.list.d").mkdir()
    (tmp_path / "sources.list.d" / "docker.sources").write_text(DOCKER_SOURCES.format(release))
    (tmp_path / name).write_text(text.format(release))
    (tmp_path / "apt.conf").write_text(f'Dir::Etc "{tmp_path}";\nDir::Cache "{tmp_path}";\n')
    program("mmdebstrap", "printf '%s\\n' \"$@\"")
    program("docker", "true")
    program("apt-config", "true")
    variables = {**os.environ, "APT_CONFIG": str(tmp_path / "apt.conf")}
    done = subprocess.run([RECIPE], env=variables, capture_output=True, text=True, check=False)
    sources = done.stdout.partition("root.tar\n")[2].splitlines()
    assert (done.returncode, sources) == ((0, [str(tmp_path / name)]) if text else (1, [])), done.stderr


@pytest.mark.parametrize(
    ("change", "is_same"),
    [
        ({"Id": "2", "Config": {"Cmd": ["serve"], "Image": "2"}}, True),
        ({"RootFS": {"Layers": ["a", "c"]}}, False),
        ({"Config": {"Cmd": ["serve", "--fast"], "Image": "1"}}, False),
    ],
)
def test_images_are_compared_by_their_layers_and_settings(change, is_same):
    old = {"Id": "1", "RootFS": {"Layers": ["a", "b"]}, "Config": {"Cmd": ["serve"], "Image": "1"}}
    client = Mock(api=Mock(inspect_image={"old": old, "new": old | change}.get))
    assert (image_contents(client, "old") == image_contents(client, "new")) == is_same
