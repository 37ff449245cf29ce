"""The machine as a test sees it: the PATH, variables and privileges of what it has declared."""

from __future__ import annotations

import os
import shlex
import shutil
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from tests.needs import privileges
from tests.needs.catalog import ESSENTIAL, NEEDS

SYSTEM_PATH = "/usr/local/sbin:/usr/sbin:/sbin"
"""missing from an ordinary user's PATH on Debian"""


class Machine:
    """Keeps links to programs in ``directory``: a subdirectory for each need, from which a PATH is composed."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._path = f"{os.environ.get('PATH', os.defpath)}:{SYSTEM_PATH}"
        self._variables = {name: os.environ.get(name) for need in NEEDS.values() for name in need.hidden}
        self._missing: dict[str, str] = {}
        self._privileged = True
        self._essential = directory / "essential"
        self._essential.mkdir()
        (self._essential / "python3").symlink_to(Path(sys.executable).resolve())
        for name in ESSENTIAL.split():
            if found := shutil.which(name, path=self._path):
                (self._essential / name).symlink_to(Path(found).absolute())

    def missing(self, name: str) -> str:
        """Return why this machine cannot provide the need, or "". What the need includes is not checked."""
        if name not in self._missing:
            with self.unrestricted():
                self._missing[name] = self._link(name) or NEEDS[name].missing()
        return self._missing[name]

    def _link(self, name: str) -> str:
        (self._directory / name).mkdir()
        for program in NEEDS[name].programs:
            names = program.split("|")
            found = next(filter(None, map(shutil.which, names)), None)
            if found is None:
                return f"{names[0]} is not installed"
            link, target = self._directory / name / names[0], Path(found).absolute()
            if NEEDS[name].own_path:
                link.write_text(
                    f'#!/bin/sh\nPATH={shlex.quote(self._path)} exec {shlex.quote(str(target))} "$@"\n'
                )
                link.chmod(0o755)
            else:
                link.symlink_to(target)
        return ""

    def restricted(self, names: frozenset[str]):
        """Return a context in which only these needs are visible."""
        linked = [self._directory / name for name in sorted(names) if not self.missing(name)]
        variables = {**self._variables, "PATH": os.pathsep.join(map(str, (*linked, self._essential)))}
        for name in NEEDS.keys() - names:
            for variable, value in NEEDS[name].hidden.items():
                variables[variable] = value and value.format(self._directory / f"undeclared-{name}")
        return self._changed(variables, privileged=any(NEEDS[name].privileged for name in names))

    def unrestricted(self):
        return self._changed({**self._variables, "PATH": self._path}, privileged=True)

    @contextmanager
    def _changed(self, variables: Mapping[str, str | None], *, privileged: bool) -> Iterator[None]:
        before = {name: os.environ.get(name) for name in variables}, self._privileged
        self._set(variables, privileged)
        try:
            yield
        finally:
            self._set(*before)

    def _set(self, variables: Mapping[str, str | None], privileged: bool) -> None:
        for name, value in variables.items():
            if value is None:
                os.environ.pop(name, None)
            else:
                os.environ[name] = value
        if privileged != self._privileged:
            privileges.switch(privileged=privileged)
            self._privileged = privileged
