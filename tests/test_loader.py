"""All kinds of users' files are loaded alike, and no further top-level name gets a meaning."""

from __future__ import annotations

import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

import splitbrain_loader
from checkers import create
from checkers.models.user_file import from_file as model
from harness.errors import UsageError
from harness.planning import functions
from harness.planning.spec import RunSpec
from harness.planning.system_registry import adapter
from harness.storage.provenance import own_files
from harness.systems.user_client import reply
from nemeses import registry as nemeses
from nodes.system_file import system_in
from splitbrain_loader import BARE_NAMES, UserFileError, load
from workloads import registry as workloads


def system(path: str) -> Any:
    return adapter(RunSpec(system=path))


KINDS: dict[str, tuple[Callable[[str], Any], str]] = {
    "client": (system, "port = 1\nclass Client: open = invoke = close = print"),
    "adapter": (system, "from harness.systems.redis import ADAPTER"),
    "mcp": (system, "server, invoke = 'true', print"),
    "workload": (workloads.get, "requests, request = {'read'}, print"),
    "checker": (create, "check = print"),
    "model": (model, "from checkers.models import MODELS\nMODEL = MODELS['register']"),
    "fault": (nemeses.get, "begin = print"),
}


def write(path: Path, text: str) -> str:
    path.write_text(text)
    return str(path)


@pytest.fixture(autouse=True)
def own_path(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "path", [*sys.path])


@pytest.mark.parametrize("kind", KINDS)
def test_a_file_may_import_a_module_beside_it(tmp_path: Path, kind: str) -> None:
    use, text = KINDS[kind]
    write(tmp_path / f"beside_the_{kind}.py", text)
    assert use(write(tmp_path / "mine.py", f"from beside_the_{kind} import *"))


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("text", ["1 / 0", "raise SystemExit(1)"])
def test_an_error_names_the_file_and_the_line(tmp_path: Path, kind: str, text: str) -> None:
    with pytest.raises((ValueError, UsageError), match=r"mine\.py: \w+: .* \(line 2\)$"):
        KINDS[kind][0](write(tmp_path / "mine.py", f"\n{text}"))


def test_the_top_level_names_are_closed() -> None:
    """Do not extend this list. Add a new setting to ``SETTINGS``, which ``__splitbrain__`` takes."""
    assert " ".join(sorted(BARE_NAMES)) == (
        "ADAPTER CHECKER Client FAMILY WORKLOAD begin check checkers clock command end files final helpers image "
        "invoke leads packages port programs reads ready repair request requests restart_s server settings "
        "setup"  # data
    )


def test_a_new_setting_is_read_only_where_it_is_declared(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(splitbrain_loader, "SETTINGS", BARE_NAMES | {"warmup_s"})
    assert load(write(tmp_path / "old.py", "warmup_s, port = 1, 2")).settings == {"port": 2}
    new = "warmup_s, port = 1, 2\n__splitbrain__ = {'warmup_s': 3, 'port': None}"
    assert load(write(tmp_path / "new.py", new)).settings == {"warmup_s": 3}


@pytest.mark.parametrize(
    ("value", "words"),
    [("{'restart': 2}", "mean 'restart_s'"), ("2", "expected a mapping")],
)
def test_a_mistyped_declaration_is_rejected(tmp_path: Path, value: str, words: str) -> None:
    with pytest.raises(UserFileError, match=words):
        load(write(tmp_path / "mine.py", f"__splitbrain__ = {value}"))


def test_the_files_of_a_run_include_the_modules_that_they_import(tmp_path: Path) -> None:
    (tmp_path / "package").mkdir()
    texts = {
        "mine.py": "import json, first",
        "first.py": "def f():\n import package.a, mine",
        "package/__init__.py": "",
        "package/a.py": "",
    }
    paths = [write(tmp_path / name, text) for name, text in texts.items()]
    write(tmp_path / "unused.py", "")
    assert own_files(RunSpec(checkers=[paths[0]])) == paths


def test_a_setting_may_be_imported_lazily(tmp_path: Path) -> None:
    write(tmp_path / "lazy_settings.py", "port, __splitbrain__ = 1, {'recovery_s': 2}")
    text = "lazy from lazy_settings import port, __splitbrain__\nlazy import absent_module"
    assert load(write(tmp_path / "mine.py", text)).settings == {"port": 1, "recovery_s": 2}
    with pytest.raises(UserFileError, match="absent_module"):
        load(write(tmp_path / "broken.py", "lazy from absent_module import Client"))


def test_a_system_may_be_imported_lazily(tmp_path):
    write(tmp_path / "lazy_protocol.py", "from examples.caspaxos import SYSTEM")
    assert system_in(write(tmp_path / "entry.py", "lazy from lazy_protocol import SYSTEM")) is not None


def test_checks_may_be_imported_lazily_and_declared_in_a_frozendict(tmp_path):
    write(tmp_path / "lazy_checks.py", "def ok(calls, log): pass\nalways = [ok]")
    text = "lazy from lazy_checks import always, ok\ndef prepare(stack): pass\n"
    file = write(tmp_path / "checks.py", text + "__splitbrain__ = frozendict(setup=prepare)")
    listed = functions._listed_in(file, is_client=False)
    assert (listed["always"], listed["setup"]) == ([f"{file}:ok"], [f"{file}:prepare"])


def test_a_client_may_reply_with_a_frozendict():
    assert reply("read", frozendict(value=1)) == {"value": 1}
    assert reply("add", frozendict()) == {}
