"""A documented top-level name of a client file is a setting, unless ``__splitbrain__`` says otherwise."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any

import pytest

from harness.errors import UsageError
from harness.systems.optional_names import settings_of
from harness.systems.port import Place
from splitbrain_loader import load
from tests.harness.systems.client_files import WHOLE, of

DOCUMENTED = {
    "setup": "def setup(members, config): pass",
    "ready": "def ready(host, port): pass",
    "leads": "def leads(host, port, workload): pass",
    "settings": "settings = {'sync': 'what is synced'}",
    "clock": "def clock(host, port): pass",
    "repair": "def repair(members, folders): pass",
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
@pytest.mark.parametrize("use", ["", "def f(): return {}"])
def test_a_documented_name_is_a_setting(tmp_path: Path, capsys: Any, name: str, use: str) -> None:
    assert is_setting(tmp_path, name, DOCUMENTED[name], use.format(name))
    assert not capsys.readouterr().err


@pytest.mark.parametrize("name", DOCUMENTED)
@pytest.mark.parametrize("own", ["def {}(): pass", "import os as {}", "{} = 'text'"])
def test_another_form_is_an_error_that_says_how_to_keep_the_name(tmp_path: Path, name: str, own: str) -> None:
    with pytest.raises(ValueError, match=f"^{name}: expected") as raised:
        is_setting(tmp_path, name, own.format(name), f"def f(): return {name}")
    remedy = str(raised.value).rpartition(" add ")[2]
    (tmp_path / "mended").mkdir()
    assert not is_setting(tmp_path / "mended", name, own.format(name), remedy)


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("restart_sec = 2", "did you mean 'restart_s'?"),
        ("def lead(host, port): pass", "did you mean 'leads'?"),
        ("may_fail = 1", '{"may_fail": may_fail}'),
    ],
)
def test_a_lookalike_gets_one_line(tmp_path: Path, capsys: Any, text: str, words: str) -> None:
    of(tmp_path, WHOLE + text)
    (line,) = capsys.readouterr().err.splitlines()
    assert line.startswith("splitbrain: warning: mine.py: ")
    assert words in line


@pytest.mark.parametrize(
    "text", ["def read(db, key): pass", "nodes = ['a']", "nodes = 3\n__splitbrain__ = {'nodes': None}"]
)
def test_a_name_of_the_files_own_gets_no_warning(tmp_path: Path, capsys: Any, text: str) -> None:
    of(tmp_path, WHOLE + text)
    assert not capsys.readouterr().err


@pytest.mark.parametrize(("default", "seen"), [(None, "lock"), ("heavy", "heavy")])
def test_a_hook_keeps_a_default_that_is_not_empty(tmp_path: Path, default: Any, seen: Any) -> None:
    found = of(tmp_path, f"{WHOLE}def ready(host, port, workload={default!r}): return workload == {seen!r}")
    place = Place("n0", {"n0": "127.0.0.1"}, tmp_path, {}, workload="lock")
    assert asyncio.run(found.probe(place, None))[0].data == {"ready": True}


def test_a_hooks_annotations_are_not_evaluated(tmp_path: Path) -> None:
    assert is_setting(tmp_path, "ready", "def ready(host: Unknown, port) -> unknown.Type: pass")
    (tmp_path / "other").mkdir()
    with pytest.raises(UsageError, match=r"got async def leads\(host: .?Unknown"):
        of(tmp_path / "other", WHOLE + "async def leads(host: Unknown, port): pass")
