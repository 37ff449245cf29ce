"""Records which of a few chosen statements the simulated runs execute, in this process and in its workers.

A tracer would slow down every line of a protocol. Instead, each function with a chosen statement gets new code, with
a call in front of that statement. Line numbers and behaviour stay the same. Workers learn of the statements from an
environment variable, and all processes mark them in one file, so no run is missed. The same code reports the
triggers (triggers.py), and the values that guide a hunt (value_profile.py).
"""

from __future__ import annotations

import ast
import gc
import mmap
import os
import sys
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory
from types import CodeType, FunctionType
from typing import Any

import msgspec

from harness.planning.spec import RunSpec
from harness.sim import triggers, value_profile

VARIABLE = "SPLITBRAIN_PROBES"
PROBE = "__splitbrain_probe__"
STATEMENTS_FILE, MARKS_FILE, SITES_FILE = "statements.json", "marks", "sites.json"
Statement = tuple[str, int]
"""the real path of a file, and the first line of a statement in one of its functions"""

recent: set[int] = set()
"""the positions, among the chosen statements, of those that this process has executed since it cleared this set"""


class Probes:
    """The probes of one process."""

    def __init__(self, directory: Path) -> None:
        self.statements = msgspec.json.decode(
            (directory / STATEMENTS_FILE).read_bytes(), type=list[Statement]
        )
        with (directory / MARKS_FILE).open("r+b") as file:
            self._marks = mmap.mmap(file.fileno(), 0)
        self._codes: dict[tuple[str, str, int], CodeType] = {}
        self.triggers = triggers.Triggers(directory)
        self._sites_file = directory / SITES_FILE
        sites = msgspec.json.decode(self._sites_file.read_bytes(), type=list[value_profile.Site])
        self._profile = value_profile.Profile(sites)
        paths = {one.file for one in self.triggers.all} | {site.file for site in sites}
        for path in paths.union(path for path, _ in self.statements):
            numbers = {line: n for n, (file, line) in enumerate(self.statements) if file == path}
            tree = ast.parse(Path(path).read_bytes(), path)
            self._profile.rewrite(path, tree)
            self.triggers.rewrite(path, tree)
            self._codes |= {(path, c.co_qualname, c.co_firstlineno): c for c in _probed(path, tree, numbers)}
        self._originals: list[tuple[FunctionType, CodeType]] = []
        self._modules = 0

    def executed(self) -> set[Statement]:
        """Return the statements that any process has executed."""
        return {statement for n, statement in enumerate(self.statements) if self._marks[n]}

    def profile(self, sites: Sequence[value_profile.Site]) -> None:
        """Have the workers that are started from now on record the values at these sites."""
        self._sites_file.write_bytes(msgspec.json.encode(sites))

    def _mark(self, number: int) -> None:
        if number not in recent:
            recent.add(number)
            self._marks[number] = 1

    def attach(self) -> None:
        """Put the probes into all functions that exist by now."""
        if self._modules == len(sys.modules):
            return
        self._modules = len(sys.modules)
        real_path = cache(os.path.realpath)
        for function in _functions():
            code = function.__code__
            probed = self._codes.get((real_path(code.co_filename), code.co_qualname, code.co_firstlineno))
            if probed is not None and probed.co_freevars == code.co_freevars and not _has_probe(code):
                self._originals.append((function, code))
                function.__globals__[PROBE] = self._mark
                function.__globals__[triggers.NAME] = self.triggers
                function.__globals__[value_profile.NAME] = self._profile
                function.__code__ = probed.replace(co_filename=code.co_filename)

    def close(self) -> None:
        for function, code in self._originals:
            function.__code__ = code
            function.__globals__[PROBE] = lambda _: None  # for closures that were made meanwhile
        self._marks.close()
        self.triggers.close()
        recent.clear()


_of_directory = cache(Probes)


def attach() -> None:
    """Prepare this process for a run, if it or its parent is probing."""
    if directory := os.environ.get(VARIABLE):
        _of_directory(Path(directory)).attach()


def run_ended(spec: RunSpec, steps: int) -> None:
    """Report a run that can be repeated, if this process or its parent is probing."""
    if directory := os.environ.get(VARIABLE):
        _of_directory(Path(directory)).triggers.run_ended(triggers.Witness(spec, steps))


@contextmanager
def probing(statements: Sequence[Statement], watched: Sequence[triggers.Trigger] = ()) -> Iterator[Probes]:
    """Probe the simulated runs in the block, and those of the workers that are started in it."""
    with TemporaryDirectory(prefix="splitbrain-probes-") as name:
        directory = Path(name)
        (directory / STATEMENTS_FILE).write_bytes(msgspec.json.encode(statements))
        (directory / MARKS_FILE).write_bytes(bytes(len(statements) + 1))  # an empty file cannot be mapped
        (directory / SITES_FILE).write_bytes(b"[]")
        triggers.announce(directory, watched)
        probes = _of_directory(directory)
        os.environ[VARIABLE] = name
        try:
            yield probes
        finally:
            del os.environ[VARIABLE]
            _of_directory.cache_clear()
            probes.close()


def _functions() -> list[FunctionType]:
    """Return all functions of this process, including those that ``gc.freeze`` hides from ``gc.get_objects``."""
    is_frozen = gc.get_freeze_count() > 0
    gc.unfreeze()
    found = [one for one in gc.get_objects() if type(one) is FunctionType]
    if is_frozen:
        gc.freeze()
    return found


def _probed(path: str, tree: ast.Module, numbers: Mapping[int, int]) -> Iterator[CodeType]:
    """Compile a file with probes at these lines, and yield the code of each function that contains one."""
    for node in list(ast.walk(tree)):
        for name in ("body", "orelse", "finalbody"):
            if isinstance(block := getattr(node, name, None), list):
                setattr(node, name, list(_with_probes(block, numbers)))
        # A signature, an ``except`` or a ``case`` counts as executed when its block is entered.
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ExceptHandler | ast.match_case):
            head = node.pattern if isinstance(node, ast.match_case) else node
            if head.lineno in numbers:
                node.body.insert(0, _probe(head, numbers))
    pending = [compile(tree, path, "exec", dont_inherit=True)]
    for code in pending:  # grows while it is read
        pending += _inner(code)
    # Two lambdas on one line cannot be told apart, so one would get the code of the other.
    uses = Counter((code.co_qualname, code.co_firstlineno) for code in pending)
    yield from (
        code for code in pending if uses[code.co_qualname, code.co_firstlineno] == 1 and _has_probe(code)
    )


def _with_probes(block: list[ast.stmt], numbers: Mapping[int, int]) -> Iterator[ast.stmt]:
    for statement in block:
        if statement.lineno in numbers and not isinstance(statement, ast.FunctionDef | ast.AsyncFunctionDef):
            yield _probe(statement, numbers)
        yield statement


def _probe(at: Any, numbers: Mapping[int, int]) -> ast.stmt:
    probe = ast.parse(f"{PROBE}({numbers[at.lineno]})").body[0]
    for part in ast.walk(probe):
        ast.copy_location(part, at)
    return probe


def _inner(code: CodeType) -> list[CodeType]:
    return [constant for constant in code.co_consts if isinstance(constant, CodeType)]


def _has_probe(code: CodeType) -> bool:
    names = PROBE, triggers.NAME, value_profile.NAME
    return any(name in code.co_names for name in names) or any(map(_has_probe, _inner(code)))
