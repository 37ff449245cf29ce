"""The cells of the table: each is a repository with one change, and the exit codes that its gate may have."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from uuid import uuid4

from harness.planning.versions import without_repository
from tests.harness.gating.layouts import compiled_kinds, difficult_kinds, kinds
from tests.harness.gating.layouts.compiled_kinds import REACHED, UNREACHED
from tests.harness.gating.layouts.kinds import SUBMODULE, Kind

KINDS = kinds.KINDS | difficult_kinds.KINDS | compiled_kinds.KINDS
SWITCHES = ("source", "configuration", "dependency", "build", "submodule", "client")
NEW, DELETED, UNIT_TESTS = "new-file", "deleted-file", "unit-tests"
TOOL = "tool"
"""the switch of a development tool, which no server adds to its sum"""
PLUGINS = {"first": 1, "second": 1, "spare": 2}
"""of the base; their sum is even"""
STOPPED = (1, 2, 254)
"""rejected, inconclusive, or ended with a line that says why"""
RUN = uuid4().hex
"""the value of the label on this process's images"""
GIT = "git -c user.name=Test -c user.email=test@example.org -c protocol.file.allow=always"
COMMIT = f"git add -A && {GIT} commit -q -m"


@dataclass(frozen=True)
class Cell:
    kind_name: str
    place: str
    is_broken: bool

    @property
    def name(self) -> str:
        return f"{self.kind_name}/{self.place}/{'broken' if self.is_broken else 'harmless'}"

    @property
    def kind(self) -> Kind:
        return KINDS[self.kind_name]

    @property
    def expected(self) -> tuple[int, ...]:
        if self.kind.is_refused:
            return (254,)
        if self.place == UNREACHED:
            return (1,)
        return STOPPED if self.is_broken else (0,)

    @property
    def flags(self) -> tuple[str, ...]:
        return ("--require-tested",) if self.place in (REACHED, UNREACHED) else ()

    @property
    def expected_text(self) -> str:
        """What its gate must print: the place of a line that never ran."""
        if self.place != UNREACHED:
            return ""
        files = self.kind.files.items()
        lines = ((name, *line) for name, text in files for line in enumerate(text.splitlines(), 1))
        return next(f"{name}:{number}" for name, number, line in lines if f"@{UNREACHED}@" in line)


def _places(kind: Kind) -> list[str]:
    if kind.places:
        return list(kind.places)
    named = [name for name in SWITCHES if any(f"@{name}@" in text for text in kind.files.values())]
    return [*named, NEW, DELETED, UNIT_TESTS]


CELLS = {
    cell.name: cell
    for name, kind in KINDS.items()
    for place in _places(kind)
    for cell in (Cell(name, place, is_broken=True), Cell(name, place, is_broken=False))
    if not (cell.is_broken and place in (UNIT_TESTS, TOOL, REACHED, UNREACHED))
}


def filled(template: str, values: Mapping[str, object]) -> str:
    return re.sub(r"@([a-z]+)@", lambda found: str(values[found[1]]), template)


class Project:
    """A cell's repository in the empty directory ``top``. The base is the branch main."""

    def __init__(self, cell: Cell, top: Path) -> None:
        self.cell = cell
        self.top = top
        self.root = top / "project"
        self.image = f"splitbrain-layouts:{uuid4().hex}"
        self._number = 1 if cell.is_broken else 2
        self._base: dict[str, object] = dict.fromkeys((*SWITCHES, TOOL, REACHED, UNREACHED), 0) | {
            "top": top,
            "python": Path(sys.executable).resolve(),
            "path": os.environ["PATH"],
            "run": RUN,
            "image": self.image,
        }
        self._change = self._base | {cell.place: self._number}
        inherited = {
            name: value
            for name, value in os.environ.items()
            if not name.startswith(("GIT_", "KV_SWITCH_")) and name != "PYTHONDONTWRITEBYTECODE"
        }
        go_cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "go-build")
        self.variables = {
            "GOCACHE": str(go_cache),  # shared, because the standard library takes long to compile
            **inherited,
            "XDG_CACHE_HOME": str(top / "cache"),
            "GIT_CONFIG_GLOBAL": os.devnull,
            **{name: filled(value, self._base) for name, value in cell.kind.variables.items()},
        }

    def create(self) -> None:
        base, change = self._base_files(), self._changed_files()
        self._write(base)
        self.shell("git init -q -b main")
        if self.cell.place == "submodule":
            self.shell(f"cd {SUBMODULE} && git init -q -b main && {COMMIT} base")
            self.shell(f"mv {SUBMODULE} ../upstream && {GIT} submodule -q add ../upstream {SUBMODULE}")
        self.shell(f"{COMMIT} base && git checkout -q -b change")
        for path in base.keys() - change.keys():
            (self.root / path).unlink()
        self._write({path: text for path, text in change.items() if text != base.get(path)})
        if self.cell.place == "submodule":
            self.shell(f"cd {SUBMODULE} && {COMMIT} change && git push -q origin HEAD:refs/heads/change")
        if self.cell.kind.is_committed:
            self.shell(f"{COMMIT} change")
        if self.cell.kind.install:
            self.shell(filled(self.cell.kind.install, self._change))

    def shell(self, command: str, **variables: str) -> None:
        done = subprocess.run(
            command,
            shell=True,
            cwd=self.root,
            env=without_repository(self.variables | variables),
            capture_output=True,
            text=True,
            check=False,
        )
        if done.returncode:
            raise RuntimeError(f"{self.cell.name}: `{command}` failed: {done.stdout}{done.stderr}")

    def _files(self, values: Mapping[str, object], plugins: Mapping[str, int], tested: int) -> dict[str, str]:
        kind = self.cell.kind
        files = {path: filled(text, values) for path, text in kind.files.items()}
        files[".gitignore"] = f"__pycache__/\n{kind.ignored}\n"
        for name, number in plugins.items():
            files |= _file(kind.plugin, name, number)
        return files | _file(kind.unit_test, "", tested)

    def _base_files(self) -> dict[str, str]:
        return self._files(self._base, PLUGINS, 0)

    def _changed_files(self) -> dict[str, str]:
        kind, place = self.cell.kind, self.cell.place
        plugins = dict(PLUGINS)
        if place == DELETED:
            del plugins["second" if self.cell.is_broken else "spare"]
        added = _file(kind.new_file or kind.plugin, "added", self._number) if place == NEW else {}
        return self._files(self._change, plugins, self._number if place == UNIT_TESTS else 0) | added

    def _write(self, files: Mapping[str, str]) -> None:
        for name, text in files.items():
            path = Path(os.path.normpath(self.root / name))
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
            path.chmod(0o755 if text.startswith("#!") else 0o644)


def _file(template: tuple[str, str], name: str, number: int) -> dict[str, str]:
    path, text = (filled(part, {"name": name, "number": number}) for part in template)
    return {path: text}
