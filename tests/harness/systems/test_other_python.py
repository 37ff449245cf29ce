"""An embedded node runs on the Python that the run names, and takes nothing but Splitbrain from the harness's."""

import json
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from harness.systems import other_python
from harness.systems.libraries import libraries_of
from splitbrain_loader.names import ROOT
from tests.command_line import refused
from tests.needs.catalog import SYSTEM_PYTHON
from tests.text import mentions

CLIENT = """
import sqlite3
from splitbrain import Promises
from splitbrain.adapters import Embedded, SqlClient

def open_database(directory, workload, config=None):
    import only_for_the_node
    assert config and workload == "register"
    return directory / "db"

__splitbrain__ = {"open_once": open_database, "promises": Promises()}

class Client(SqlClient, Embedded):
    def connect(self, path):
        return sqlite3.connect(path)
"""
OWN_SETTING = """
from splitbrain.adapters import Embedded
settings = {"python": "a kind of snake"}
__splitbrain__ = {"workloads": ["echo"]}
class Client(Embedded):
    def open(self, directory): assert self.config == {"python": "royal"}
    def close(self): pass
    def invoke(self, op): return {"echo": op["echo"]}
"""
older = pytest.mark.needs("older-python")


def environment(directory, *flags):
    subprocess.run([SYSTEM_PYTHON, "-m", "venv", *flags, directory], check=True)
    return directory / "bin" / "python"


@pytest.fixture(scope="module")
def python(tmp_path_factory):
    """Return an older Python with msgspec, and with a library that the harness's Python lacks."""
    directory = tmp_path_factory.mktemp("older")
    python = environment(directory)
    subprocess.run([python, "-m", "pip", "install", "--quiet", "msgspec"], check=True)
    [packages] = directory.glob("lib/python*/site-packages")
    (packages / "only_for_the_node.py").touch()
    return python


def run(call, python, *flags, client=CLIENT):
    Path("db.py").write_text(client)
    config = json.dumps({"python": python}, default=str)
    return call("test", "--system", "./db.py", "--time-limit", "1", "--option", f"config={config}", *flags)


def script(text):
    path = Path("fake-python")
    path.write_text(text)
    path.chmod(0o755)
    return "./fake-python"


@older
def test_a_node_runs_on_an_older_python(call, python):
    Path("old").symlink_to(python.parents[1])
    client = CLIENT.replace("import only_for_the_node", "import only_for_the_node, pip")
    called = run(call, "old/bin/python", "--workload", "register", "--store", "store", client=client)
    assert called.code == 0, called
    pip_version = subprocess.check_output([python, "-m", "pip", "--version"], text=True).split()[1]
    assert f"pip {pip_version}" in Path("store/latest/run.yaml").read_text()


@older
@pytest.mark.parametrize("imported", ["import only_for_the_node", "import sqlite3"])
def test_a_library_that_the_node_lacks_is_named(call, python, imported):
    called = run(call, python, "--workload", "register", client=CLIENT.replace(imported, "import yaml"))
    assert called.code not in (0, 1), called
    assert mentions(called.err, "yaml", "db.py")
    assert "Traceback" not in called.err


@older
def test_the_packages_beside_an_installed_splitbrain_are_hidden(python, tmp_path, monkeypatch):
    installed = tmp_path / "site-packages"
    for package in other_python.OWN_PACKAGES:
        shutil.copytree(ROOT / package, installed / package, ignore=shutil.ignore_patterns("kernel", "*.so"))
    for module in ("msgspec", "beside"):
        (installed / f"{module}.py").write_text("raise SystemExit('built for another Python')")
    monkeypatch.delenv("PYTHONPATH", raising=False)
    program = [
        other_python.PRELUDE.replace(str(ROOT), str(installed)),
        "import importlib.util, harness.systems.embedded",
        "from splitbrain import Promises",
        "print(harness.__file__, importlib.util.find_spec('beside'), sep='\\n')",
    ]
    printed = other_python.output_of(str(python), "\n".join(program))
    assert printed == [str(installed / "harness" / "__init__.py"), "None"]


@older
def test_the_formatter_keeps_the_syntax_of_all_that_a_node_imports(python):
    program = [
        other_python.PRELUDE,
        "import harness.systems.embedded, harness.systems.libraries",
        "for module in list(sys.modules.values()): print(getattr(module, '__file__', ''))",
    ]
    files = map(Path, other_python.output_of(str(python), "\n".join(program)))
    imported = {file for file in files if file.is_relative_to(ROOT / "harness")}
    patterns = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["ruff"]["per-file-target-version"]
    listing = ["bash", "-c", f"printf '%s\\n' {' '.join(patterns)}"]  # it expands the braces
    listed = subprocess.check_output(listing, cwd=ROOT, text=True).splitlines()
    assert imported
    assert imported <= {ROOT / name for name in listed}


@older
def test_the_versions_of_libraries_are_those_of_the_node(python, tmp_path):
    (tmp_path / "db.py").write_text("def connect():\n    import pip, pytest")
    pip_version = subprocess.check_output([python, "-m", "pip", "--version"], text=True).split()[1]
    assert libraries_of(tmp_path / "db.py", {"python": str(python)}) == [f"pip {pip_version}"]


@older
def test_a_python_without_msgspec_is_rejected(call, tmp_path):
    refused(run(call, environment(tmp_path / "bare", "--without-pip")), "pip install msgspec")


def test_a_python_that_is_too_old_is_rejected(call):
    pretend = "import sys; sys.version_info = (3, 9); exec(sys.argv[2])"
    refused(run(call, script(f'#!/bin/sh\nexec {sys.executable} -c "{pretend}" "$@"')), "3.9", "3.11")


@pytest.mark.parametrize("name", ["missing/python", ".", "", 3.11, "true", "false"])
def test_what_is_no_python_is_rejected(call, name):
    refused(run(call, name), "config.python")


def test_a_hunt_names_a_wrong_path_although_the_client_has_no_registers(call):
    Path("db.py").write_text(OWN_SETTING.replace('"python"', '"snake"'))
    refused(call("hunt", "--system", "./db.py", "--option", "config={python: missing}"), "config.python")


@pytest.mark.needs("clocks")
def test_a_wrong_path_is_rejected_before_its_clock_is_examined(call):
    refused(run(call, "missing/python", "--nemesis", "clock"), "config.python")


def test_a_file_that_cannot_be_executed_is_rejected(call):
    refused(run(call, script("no program")), "config.python", "fake-python")


def test_a_setting_that_the_file_declares_keeps_its_meaning(call):
    called = run(call, "royal", client=OWN_SETTING)
    assert called.code == 0, called
