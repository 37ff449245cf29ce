"""A client file may use the names of later settings for itself, and a file that means them as settings still can."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any

import pytest

from harness.systems.optional_names import settings_of
from harness.systems.port import Place
from splitbrain_loader import load
from tests.harness.systems.client_files import WHOLE, of
from tests.text import mentions

DOCUMENTED = {
    "setup": "def setup(members, config): pass",
    "ready": "def ready(host, port): pass",
    "leads": "def leads(host, port, workload): pass",
    "settings": "settings = {'sync': 'what is synced'}",
    "clock": "def clock(host, port): pass",
    "repair": "def repair(members, folders): pass",
    "unsure": "unsure = (KeyError,)",
    "packages": "packages = ['curl']",
    "files": "files = {'/srv/app.py': 'app.py'}",
    "helpers": "helpers = 1",
    "restart_s": "restart_s = 2",
}


def is_setting(folder: Path, name: str, *lines: str) -> bool:
    path = folder / "mine.py"
    path.write_text("\n".join((WHOLE, *lines)))
    return name in settings_of(load(str(path)))


@pytest.mark.parametrize("name", DOCUMENTED)
@pytest.mark.parametrize(
    "use",
    ["", "def f({0}): return {0}", "def f(place): return {0}, place.helper, place.starts, place.config"],
)
def test_a_documented_use_is_a_setting(tmp_path: Path, capsys: Any, name: str, use: str) -> None:
    assert is_setting(tmp_path, name, DOCUMENTED[name], use.format(name))
    assert not capsys.readouterr().err


@pytest.mark.parametrize("name", DOCUMENTED)
@pytest.mark.parametrize(
    "own",
    ["def {}(): pass", "import os as {}", "{} = 'text'", "from time import time as {}"],  # data
)
def test_another_form_is_the_files_own(tmp_path: Path, capsys: Any, name: str, own: str) -> None:
    assert not is_setting(tmp_path, name, own.format(name), f"def f(): return {name}")
    assert not capsys.readouterr().err


@pytest.mark.parametrize(
    ("name", "own"),
    [
        ("helpers", "helpers = 4"),
        ("restart_s", "restart_s = 5"),
        ("repair", "def repair(connection): pass"),
        ("setup", "def setup(connection): pass"),
        ("clock", "def clock(start, stop): pass"),
        ("settings", "settings = {'timeout': 3}"),
    ],
)
@pytest.mark.parametrize(
    ("more", "taken", "warned"),
    [
        ("", False, True),
        ("__splitbrain__ = dict({0}=None)", False, False),
        ("__splitbrain__ = dict({0}={0})", True, False),
        ("unsure = KeyError", True, False),
    ],
)
def test_a_name_that_fits_and_that_the_file_uses(
    tmp_path: Path, capsys: Any, name: str, own: str, more: str, taken: bool, warned: bool
) -> None:
    assert is_setting(tmp_path, name, own, f"def f(): return {name}", more.format(name)) == taken
    assert mentions(capsys.readouterr().err, name, "setting") == warned


def test_a_name_that_an_imported_client_uses_is_its_own(tmp_path: Path) -> None:
    (tmp_path / "base_of_the_client.py").write_text(WHOLE.replace("None", "helpers") + "helpers = 4")
    assert of(tmp_path, "from base_of_the_client import *").helpers == 0


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("restart_s = '2'", "restart_s: expected seconds, got '2'"),
        ("def unsure(error): pass", "unsure: expected exception classes"),
        (
            "async def ready(host, port): pass",
            "got async def ready(host, port)",
        ),
        ("restart_sec = 2", "did you mean 'restart_s'?"),
    ],
)
def test_a_mistyped_setting_gets_one_line(tmp_path: Path, capsys: Any, text: str, words: str) -> None:
    assert of(tmp_path, WHOLE + text).restart_s is None
    (line,) = capsys.readouterr().err.splitlines()
    assert line.startswith("splitbrain: warning: mine.py: ")
    assert words in line


@pytest.mark.parametrize(
    ("default", "seen"), [(None, "lock"), ("register", "lock"), ("heavy", "heavy"), (7, 7)]
)
def test_a_default_of_the_files_own_is_kept(tmp_path: Path, default: Any, seen: Any) -> None:
    text = WHOLE.replace("return None", "return self.workload") + f"    workload = {default!r}\n"
    found = of(tmp_path, f"{text}def ready(host, port, workload={default!r}): return workload == {seen!r}")
    place = Place("n0", {"n0": "127.0.0.1"}, tmp_path, {}, workload="lock")

    async def main() -> None:
        assert await found.client(place).request({"type": "read"}) == {"value": seen}
        assert (await found.probe(place, None))[0].data == {"ready": True}

    asyncio.run(main())


@pytest.mark.parametrize(("parameters", "taken"), [("host: Unknown, port", True), ("host: Unknown", False)])
def test_a_hooks_annotations_are_not_evaluated(tmp_path: Path, parameters: str, taken: bool) -> None:
    assert is_setting(tmp_path, "ready", f"def ready({parameters}) -> unknown.Type: pass") == taken
