"""Observes which changed lines of a compiled program run, with breakpoints from the program's own line tables.

Each line ran, never ran, or was not measured. It never ran only if nodes had its breakpoints, and none was refused.
Nor did a Go function that the linker has left out, because nothing calls it.
"""

from __future__ import annotations

import os
import platform
import re
import time
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import chain
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from harness.gating.real.changed_lines import line_tables
from harness.gating.real.changed_lines.source_lines import go_functions, language_of, opening_braces
from harness.gating.versions.builds import Build
from harness.gating.versions.file_comparison import content
from harness.live.processes import tracer
from harness.live.processes.breakpoints import write_plan
from harness.planning.run_options import BREAKPOINTS
from harness.planning.spec import RunSpec
from harness.sim.probes import Statement

READING_S, SPARE_READING_S = 300.0, 10.0
"""the time for the line tables of the programs that nodes have run, and for those of a build's other programs"""
GO_MODULE = re.compile(r'^module\s+"?([^\s"]+)', re.MULTILINE)


class MeasuringObstacle(NamedTuple):
    """Why lines were not measured, and what would help. Both are clauses."""

    reason: str
    remedy: str = ""


class Observed(NamedTuple):
    """The changed lines by their result, with the files' names in the repository."""

    ran: set[Statement]
    never_ran: set[Statement]
    unmeasured: set[Statement]
    obstacles: list[MeasuringObstacle]
    """empty if the only lines that were not measured have no instructions of their own"""


class LineBreakpoints:
    """Watches the ``changed`` lines of each file, by its name in the repository, in the programs of a ``build``."""

    def __init__(self, changed: Mapping[str, Sequence[int]] = {}, build: Build | None = None) -> None:
        self.lines = [(name, line) for name, lines in changed.items() for line in lines]
        self._build = build
        self._directory = ""
        """the value of the option ``breakpoints``; empty without any"""
        self._obstacles: list[MeasuringObstacle] = []
        self._unlinked: set[Statement] = set()
        self._unnamed: list[str] = []
        """the files that no line table names"""

    @property
    def is_active(self) -> bool:
        return bool(self._directory) and not self._obstacles

    def prepare(self, spec: RunSpec, used: Collection[Path], directory: Path) -> None:
        """Write the breakpoints for runs like ``spec`` into ``directory``. Nodes have ``used`` some files."""
        if not (self.lines and self._build):
            return
        if not spec.traits.has_native_processes or platform.machine() != "x86_64":
            self.give_up("compiled code is observed only in local processes on x86-64")
            return
        if spec.version:  # the observed runs may have another copy of it, with marks in its Python files
            used = {_in_copy(path, Path(spec.version), self._build.directory) for path in used}
        tables = list(self._tables(self._build, used))
        if not (tables or self._obstacles):
            self.give_up("--build made no compiled program or library")
        if self._obstacles:
            return
        named = {name for table in tables for name in table.sources}
        tree, files = self._build.directory, {name for name, _ in self.lines}
        linked = _go_files(
            tree, (name for table in tables if table.program in used for name in table.sources)
        )
        for name in files & linked:
            self._unlinked |= self._without_code(tree, name, tables)
        self._unnamed = sorted(files - named - linked)
        tables = [table for table in tables if table.breakpoints]
        breakpoints = [one for table in tables for one in table.breakpoints]
        if any(table.is_library for table in tables):
            loaders = {os.path.realpath(table.loader or line_tables.LOADER) for table in tables}
            breakpoints += (one for loader in loaders for one in line_tables.loader_breakpoints(loader))
        if breakpoints:
            write_plan(directory, breakpoints)
            self._directory = str(directory.absolute())

    def give_up(self, reason: str, remedy: str = "") -> None:
        """Observe no further run. The lines that have not run so far count as not measured."""
        self._obstacles.append(MeasuringObstacle(reason, remedy))

    def added_to(self, run: RunSpec) -> RunSpec:
        if not self.is_active:
            return run
        return replace(run, options={**run.options, BREAKPOINTS.name: self._directory})

    def removed_from(self, run: RunSpec) -> RunSpec:
        options = {name: value for name, value in run.options.items() if name != BREAKPOINTS.name}
        return replace(run, options=options)

    def observed(self) -> Observed:
        """Return what the runs have shown so far."""
        ran: set[Statement] = set()
        never_ran: set[Statement] = set()
        obstacles: list[MeasuringObstacle] = []
        if self._directory:
            ran = {self.lines[int(number)] for number in tracer.read_log(self._directory, tracer.RAN)}
            armed = set(tracer.read_log(self._directory, tracer.ARMED))
            waiting = [
                (self.lines[number], one.path)
                for one in tracer.read_plan(self._directory)
                for number in one.lines
                if self.lines[number] not in ran
            ]
            if waiting and not (obstacles := [*self._refusals(), *self._obstacles]):
                never_ran = {line for line, path in waiting if path in armed}
                unloaded = sorted({Path(path).name for line, path in waiting if line not in never_ran})
                obstacles = [MeasuringObstacle(f"no observed node loaded {name}") for name in unloaded[:1]]
        else:
            obstacles += self._obstacles
        obstacles += self._without_tables()
        never_ran |= self._unlinked
        return Observed(ran, never_ran, set(self.lines) - ran - never_ran, obstacles)

    def _without_code(self, tree: Path, name: str, tables: Sequence[line_tables.Table]) -> set[Statement]:
        """Return the changed lines in those functions of a Go file of which no program has any instruction."""
        functions = ({(name, line) for line in lines} for lines in go_functions(content(tree / name)))
        absent = [lines for lines in functions if all(lines.isdisjoint(table.lines) for table in tables)]
        return set(self.lines).intersection(chain.from_iterable(absent))

    def _refusals(self) -> Iterator[MeasuringObstacle]:
        for reason in tracer.read_log(self._directory, tracer.REFUSED)[:1]:
            yield MeasuringObstacle(f"tracing was refused ({reason})", "run the gate where ptrace is allowed")

    def _without_tables(self) -> Iterator[MeasuringObstacle]:
        for name in self._unnamed:
            if (language := language_of(name)) and language.remedy:
                remedy = f"if one is made from that file, {language.remedy}"
                yield MeasuringObstacle(f"no program has a line table for {name}", remedy)

    def _tables(self, build: Build, used: Collection[Path]) -> Iterator[line_tables.Table]:
        """Read the programs that the build has made, beginning with the ``used`` ones."""
        numbers = {line: number for number, line in enumerate(self.lines)}
        files = {name for name, _ in self.lines}
        for name in files:
            braces = opening_braces(content(build.directory / name)).items()
            numbers |= {
                (name, brace): numbers[name, line] for line, brace in braces if (name, line) in numbers
            }
        files |= _go_files(build.directory, files)
        names = {path: name for name in files for path in _paths_in_tables(build.directory, name)}
        products = {Path(os.path.realpath(build.directory / name)) for name in build.products}
        began = time.monotonic()
        for program in sorted(products, key=lambda path: (path not in used, path)):
            until = began + (READING_S if program in used else SPARE_READING_S)
            if program not in used and time.monotonic() > until:
                return
            if not (program.is_file() and line_tables.is_loadable(program)):
                continue
            try:
                yield line_tables.read(program, names, numbers, until)
            except Exception as e:  # noqa: BLE001 (pyelftools raises errors of many types)
                if program in used:
                    why = "take too long to read" if isinstance(e, TimeoutError) else "cannot be read"
                    self.give_up(f"the line tables of {program.name} {why}")


def _in_copy(path: Path, tree: Path, copy: Path) -> Path:
    """Return the real path that a file of ``tree`` has in its ``copy``. Other files keep their paths."""
    real = tree.resolve()
    return copy.resolve() / path.relative_to(real) if path.is_relative_to(real) else path


def _go_files(tree: Path, names: Iterable[str]) -> set[str]:
    """Return all files of the Go packages to which some of these belong."""
    packages = {Path(name).parent for name in names if name.endswith(".go")}
    return {
        (package / file.name).as_posix() for package in packages for file in (tree / package).glob("*.go")
    }


def _paths_in_tables(tree: Path, name: str) -> Iterator[str]:
    """Yield the paths that a line table may have for a file of a build. They are relative if the build trims them."""
    file = tree / name
    yield os.path.realpath(file)
    for directory in Path(name).parents if file.suffix == ".go" else ():
        with suppress(OSError):
            if module := GO_MODULE.search((tree / directory / "go.mod").read_text("utf-8", "replace")):
                yield f"{module[1]}/{Path(name).relative_to(directory)}"
                return
    yield name
