"""A user's protocol runs in containers and on hosts, with the modules of its project."""

from __future__ import annotations

import io
import tarfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from harness.errors import UsageError
from harness.live.protocol_files import pack
from harness.planning.spec import RunSpec
from tests.docs import pages
from tests.harness.live.engines import held_engine
from tests.harness.live.played import bites, fault, played, valid
from tests.harness.live.ssh_hosts import Hosts

FAULTS = [fault(300, 800, "kill:one", ("n0",)), fault(1500, 2000, "power-loss:one", ("n1",))]


def project(folder: Path) -> str:
    """Write the manual's protocol into a package that imports a module beside it. Return its reference."""
    pages.write("your-protocol.md", folder)
    package = folder / "store"
    package.mkdir()
    (package / "__init__.py").touch()
    (folder / "primary.py").rename(package / "core.py")
    (package / "system.py").write_text("import settings\nfrom .core import SYSTEM as STORE\n")
    (folder / "settings.py").write_text("import limits\n")
    (folder / "limits.py").write_text("".join(f"# {hash(str(n)):x}\n" for n in range(30_000)))  # a large file
    (folder / "unrelated.py").touch()
    return f"{package}/system.py:STORE"


@pytest.fixture(scope="module")
def engine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    with held_engine(tmp_path_factory) as client:
        yield client


def test_only_the_modules_that_a_protocol_imports_are_packed(tmp_path: Path) -> None:
    spec = RunSpec(system=project(tmp_path))
    files = pack(spec)
    with tarfile.open(fileobj=io.BytesIO(files.archive)) as tar:
        names = {name.removeprefix("protocol/") for name in tar.getnames()}
    assert names == {"store/__init__.py", "store/core.py", "store/system.py", "settings.py", "limits.py"}
    assert files.spec_at(spec, "/run").system == "/run/protocol/store/system.py:STORE"


def test_a_built_in_protocol_needs_no_files() -> None:
    spec = RunSpec(system="raft")
    assert pack(spec).spec_at(spec, "/run") == spec


@pytest.mark.nightly
@pytest.mark.needs("docker")
@pytest.mark.usefixtures("engine")
def test_a_protocol_file_runs_in_containers(tmp_path: Path) -> None:
    outcome = valid("docker", tmp_path / "run", FAULTS, system=project(tmp_path), nodes=2, time_limit=4)
    assert bites(outcome)["kill"] == (1, 1)


@pytest.mark.nightly
@pytest.mark.needs("docker")
@pytest.mark.usefixtures("engine")
def test_a_library_that_the_image_lacks_is_named(tmp_path: Path) -> None:
    system = project(tmp_path)
    (tmp_path / "limits.py").write_text("import jinja2\n")
    with pytest.raises(UsageError, match=r"n0 .*jinja2"):
        played("docker", tmp_path / "run", [], system=system, nodes=1)


@pytest.mark.nightly
@pytest.mark.needs("namespaces", "sshd")
def test_a_protocol_file_runs_on_hosts(tmp_path: Path, tmp_path_factory: pytest.TempPathFactory) -> None:
    hosts = Hosts(tmp_path_factory.mktemp("hosts"), 2)
    try:
        fields = {"system": project(tmp_path), "hosts": str(hosts.file), "nodes": 2, "time_limit": 4}
        outcome = valid("ssh", tmp_path / "run", FAULTS, **fields)
    finally:
        hosts.end()
    assert bites(outcome)["kill"] == (1, 1)
