"""Libraries for another Python, from an environment that has no pip."""

import importlib.util
import os
import subprocess
from importlib.metadata import version

import pytest

from harness.live.remote import packages

ARM = ".cpython-399-aarch64-linux-gnu.so"


@pytest.fixture(autouse=True)
def without_pip(monkeypatch):
    find = importlib.util.find_spec
    monkeypatch.setattr(importlib.util, "find_spec", lambda name: None if name == "pip" else find(name))
    monkeypatch.setattr(packages, "sources", dict)


@pytest.mark.parametrize(
    ("name", "platform"),
    [("uv", "--python-platform aarch64-manylinux2014"), ("pip3", "--platform manylinux2014_aarch64")],
)
def test_an_installer_on_the_path_downloads_for_the_target(tmp_path, monkeypatch, name, platform):
    (tmp_path / name).write_text(f'#!/bin/sh\necho "$@" >{tmp_path}/asked\n')
    (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setattr(packages.sysconfig, "get_path", lambda _: tmp_path)
    packages.vendor(tmp_path, "3.99", ARM, ["msgspec"])
    asked = (tmp_path / "asked").read_text()
    assert platform in asked
    assert f"--python-version 3.99 --target {tmp_path} msgspec=={version('msgspec')}" in asked


def test_pip_downloads_the_wheels_of_a_free_threaded_python(tmp_path, monkeypatch):
    for name in ("uv", "pip3"):
        (tmp_path / name).touch(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(packages.sysconfig, "get_path", lambda _: tmp_path)
    command = packages._installer(".cpython-314t-x86_64-linux-gnu.so")
    assert (command[0], command[-2:]) == (str(tmp_path / "pip3"), ["--abi", "cp314t"])


def test_the_wheel_in_the_standard_library_serves_as_pip(tmp_path, monkeypatch):
    bundled = tmp_path / "ensurepip" / "_bundled"
    (bundled / "pip-1.0.whl" / "pip").mkdir(parents=True)
    (bundled / "pip-1.0.whl" / "pip" / "__main__.py").write_text("import sys; print(sys.argv[1])")
    monkeypatch.setattr(packages.sysconfig, "get_path", lambda _: tmp_path)
    assert subprocess.check_output(packages._installer(ARM), text=True) == "install\n"


def test_without_any_installer_the_error_names_them(tmp_path, monkeypatch):
    monkeypatch.setattr(packages.sysconfig, "get_path", lambda _: tmp_path)
    with pytest.raises(ValueError, match="pip or uv"):
        packages.vendor(tmp_path, "3.99", ARM)
