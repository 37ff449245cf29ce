"""Loading another version of a protocol, from git or from a directory."""

from __future__ import annotations

import shutil
import sys
from pathlib import Path

import pytest
import yaml
from msgspec.structs import replace

from harness.errors import UsageError
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.planning.system_registry import described
from harness.planning.versions import SHARED, commit_of, git, repository_of, source_of, tree_of
from harness.running.run import Recording
from splitbrain_loader import instructions
from splitbrain_loader.names import ROOT
from tests.harness.planning.commits import commit

pytestmark = pytest.mark.needs("git")

PROTOCOL = """
import importlib
from msgspec.structs import replace
from nodes.raft.system import SYSTEM as RAFT
{imports}

def late(n):
    {imports}
    return words.NUMBER + importlib.import_module({module!r}).NUMBER

SYSTEM = replace(RAFT, name="mine", may_fail=lambda n: words.NUMBER, may_replace=late)
"""


@pytest.fixture
def repository(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr(sys, "path", list(sys.path))
    (path := tmp_path / "project").mkdir()
    git(path, "init", "-q")
    monkeypatch.chdir(path)
    return path


@pytest.mark.parametrize(
    ("directory", "imports", "module", "suffix"),
    [
        (".", "import words_a as words", "words_a", ""),
        ("src", "import words_b as words", "words_b", ":SYSTEM"),
        ("src/pack_c", "from . import words", "pack_c.words", ""),
        ("pack_d", "import pack_d.words; words = pack_d.words", "pack_d.words", ""),
    ],
)
def test_a_version_uses_its_own_modules(repository, directory, imports, module, suffix):
    (home := repository / directory).mkdir(parents=True, exist_ok=True)
    if "." in module:
        (home / "__init__.py").touch()
    (home / "mine.py").write_text(PROTOCOL.format(imports=imports, module=module))
    (words := home / f"{module.rpartition('.')[2]}.py").write_text("NUMBER = 1")
    (repository / ".gitattributes").write_text("*.py export-ignore")
    first = commit(repository)
    words.write_text("NUMBER = 20")
    index = (repository / ".git/index").read_bytes()
    spec = RunSpec(system=f"{directory}/mine.py{suffix}")

    old, new = described(replace(spec, version="HEAD")), described(spec)

    assert (old.may_fail(3), old.may_replace(3), new.may_fail(3), new.may_replace(3)) == (1, 2, 20, 40)
    assert Path(old.may_replace.__code__.co_filename) == tree_of(repository, first) / directory / "mine.py"
    assert repository_of(source_of(spec)) == repository
    assert (repository / ".git/index").read_bytes() == index


def test_a_stored_run_names_the_commit(repository, tmp_path):
    (repository / "plain.py").write_text("from nodes.raft.system import SYSTEM")
    first = commit(repository)
    Recording(make_plan(RunSpec(system="plain.py", version="HEAD")), tmp_path / "run")
    stored = yaml.safe_load((tmp_path / "run/run.yaml").read_text())
    assert stored["version"] == first
    assert stored["upgrade_from"] is None


@pytest.mark.nightly_except("raft")
@pytest.mark.parametrize("system", ["raft", "fleet"])
def test_a_copy_of_a_built_in_protocol_gives_the_same_run(system, tmp_path_factory):
    copy = tmp_path_factory.getbasetemp() / "copy-of-protocols"
    for package in () if copy.exists() else ("nodes", "fleet"):
        shutil.copytree(ROOT / package, copy / package, ignore=shutil.ignore_patterns("__pycache__"))
    spec = RunSpec(system=system, nodes=3, time_limit=0.3, quiet=0.2, rate=30)
    plans = [make_plan(spec), make_plan(replace(spec, version=str(copy)))]
    summaries = []
    for plan in plans:
        (recording := Recording(plan, None)).make(None)
        summaries.append(recording.summary(recording.results()))
    assert summaries[0] == summaries[1]
    core = plans[1].system.core("n0", ("n0",), (), None, {})
    assert Path(core.handle.__code__.co_filename).is_relative_to(copy)


@pytest.mark.nightly_except("raise SystemExit-HEAD-does not load", "---all-tag or commit")
@pytest.mark.parametrize(
    ("old", "version", "words"),
    [
        ("\nimport absent_module", "HEAD", r"load: ModuleNotFoundError.*broken.py:2"),
        ("def (", "HEAD", "does not load: SyntaxError"),
        ("raise SystemExit", "HEAD", "does not load"),
        ("", "HEAD", "defines no splitbrain.System"),
        (None, "HEAD", "has no file broken.py"),
        ("", "absent", "commit 'absent'"),
        ("", "--all", "tag or commit"),
        ("", "0" * 40, "tag or commit"),
        ("", "./absent", "no such directory"),
    ],
)
def test_an_unusable_version_gets_one_line(repository, old, version, words):
    (repository / ("other.py" if old is None else "broken.py")).write_text(old or "")
    commit(repository)
    (repository / "broken.py").write_text("from nodes.raft.system import SYSTEM")
    with pytest.raises(UsageError, match=f"^upgrade_from: .*{words}") as raised:
        make_plan(RunSpec(system="broken.py", upgrade_from=version))
    assert "\n" not in str(raised.value)


def test_git_errors_say_what_to_do(repository, tmp_path, monkeypatch):
    for text in "12":
        (repository / "file").write_text(text)
        commit(repository)
    git(tmp_path, "clone", "-q", "--depth=1", repository.as_uri(), "shallow")
    with pytest.raises(UsageError, match="git fetch --unshallow"):
        commit_of(tmp_path / "shallow", "HEAD~1")
    monkeypatch.setenv("GIT_CEILING_DIRECTORIES", str(tmp_path.parent))
    with pytest.raises(UsageError, match="git repository"):
        repository_of(tmp_path)
    monkeypatch.setenv("PATH", "")
    with pytest.raises(UsageError, match="cannot run git"):
        repository_of(repository)


def test_shared_modules_import_no_other_module_of_a_protocol():
    for name in SHARED:
        steps = instructions(ROOT / f"{name.replace('.', '/')}.py")
        imported = {step.argval for step in steps if step.opname == "IMPORT_NAME"}
        assert {one for one in imported if one.startswith(("nodes", "fleet"))} <= set(SHARED)


@pytest.mark.parametrize(
    ("package", "imports", "number"),
    [
        ("lazy_a", "lazy from lazy_a.words import NUMBER", "NUMBER"),
        ("lazy_b", "lazy from .words import NUMBER", "NUMBER"),
        ("lazy_c", "lazy from . import words", "words.NUMBER"),
        ("lazy_d", "lazy import lazy_d.words as words", "words.NUMBER"),
        ("lazy_e", "lazy import lazy_e.words, lazy_e.other", "lazy_e.words.NUMBER"),
        ("lazy_f", "__lazy_modules__ = ['lazy_f.words']\nfrom lazy_f.words import NUMBER", "NUMBER"),
        ("lazy_g", "lazy from importlib import import_module as load", "load('lazy_g.words').NUMBER"),  # data
        ("lazy_h", "lazy from lazy_h import exported", "exported.NUMBER"),
        ("lazy_i", "lazy import xml.dom, xml.sax\nlazy from .words import NUMBER", "xml.dom.Node and NUMBER"),
    ],
)
def test_a_lazy_import_finds_its_own_version_and_stays_lazy(repository, package, imports, number):
    (home := repository / package).mkdir()
    (home / "__init__.py").write_text("lazy from . import words as exported")
    (home / "other.py").touch()
    (home / "mine.py").write_text(
        f"lazy from absent_module import anything\n{imports}\n"
        "from msgspec.structs import replace\nfrom nodes.raft.system import SYSTEM as RAFT\n"
        f"SYSTEM = replace(RAFT, name='mine', may_fail=lambda n: {number})"
    )
    (home / "words.py").write_text("from .mine import SYSTEM\nNUMBER = 1")
    commit(repository)
    (home / "words.py").write_text("from .mine import SYSTEM\nNUMBER = 20")
    spec = RunSpec(system=f"{package}/mine.py")

    assert described(spec).may_fail(3) == 20
    assert described(replace(spec, version="HEAD")).may_fail(3) == 1
