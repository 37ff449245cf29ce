"""Records what produced a run (``made_by`` in ``run.yaml``): the build, the user's files and the checker options."""

from __future__ import annotations

import os
import platform
import re
import shlex
import shutil
import sys
from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from hashlib import blake2b
from importlib.metadata import version
from pathlib import Path
from typing import Any, NamedTuple

import msgspec
from msgspec.structs import replace

from checkers.options import declared
from harness.errors import UsageError
from harness.planning.spec import RunSpec
from harness.storage.store import file_sha256
from nodes.description import LED, Roles
from splitbrain_loader import instructions, modules_beside, names
from splitbrain_loader.references import is_local
lazy from harness.planning.system_registry import files_to_record, of_stored_run, roles_to_record
lazy from harness.planning.system_under_test import SystemUnderTest
lazy from harness.systems.libraries import libraries_of

PACKAGES = tuple(sorted((*names.PACKAGES, "splitbrain", "splitbrain_io", "splitbrain_loader")))
"""the packages whose code can affect a run"""
CHECKER_OPTIONS = "checker_options"
PYTEST = "pytest"
RELATIVE_FILE = re.compile(r"\w[\w.-]{0,99}(/\w[\w.-]{0,99}){0,9}")


@cache
def made_by() -> dict[str, str]:
    """Return the versions of Splitbrain and Python, and a hash of Splitbrain's source files."""
    root = Path(__file__).resolve().parents[2]
    digest = blake2b(digest_size=12)
    for package in PACKAGES:
        for name in _sources(root, package):
            with open(f"{root}/{name}", "rb", buffering=0) as file:  # noqa: PTH123 (pathlib takes most of the time)
                digest.update(name.encode() + b"\0" + file.readall() + b"\0")
    return {
        "splitbrain": version("splitbrain"),
        "python": platform.python_version(),
        "sources": digest.hexdigest(),
    }


def _sources(root: Path, package: str) -> list[str]:
    """Return the paths of a package's Python files, relative to ``root``, in the order in which paths sort."""
    found = []
    for directory, directories, files in os.walk(root / package):
        directories[:] = [name for name in directories if name != "__pycache__"]
        parts = Path(directory).relative_to(root).parts
        found += [(*parts, name) for name in files if name.endswith(".py")]
    return list(map(os.sep.join, sorted(found)))


def own_files(spec: RunSpec) -> list[str]:
    """Return the paths of the user's Python files in ``spec``, and of the neighbouring modules that they import."""
    given = spec.options.get("checker")
    model = given.get("model") if isinstance(given, dict) else None
    references = (
        spec.system,
        spec.workload,
        *spec.checkers,
        *spec.invariants,
        *spec.functions,
        *spec.histories.values(),
        *spec.disturbances(),
        *([model] if isinstance(model, str) else []),
    )
    paths = dict.fromkeys(name.partition(":")[0] for name in references)
    named = [path for path in paths if path.endswith(".py")]
    beside = [str(file) for path in named for file in modules_beside(Path(path), PACKAGES)]
    return list(dict.fromkeys((*named, *beside)))


def program_files(spec: RunSpec) -> list[str]:
    """Return the files that nodes may run: a relative ``bin``, and neighbours that user files name in strings."""
    named = [Path(spec.bin)] if spec.bin and not Path(spec.bin).is_absolute() else []
    for source in map(Path, own_files(spec)):
        texts = {
            step.argval
            for step in instructions(source)
            if step.opname == "LOAD_CONST" and type(step.argval) is str
        }
        named += [source.parent / text for text in sorted(texts) if RELATIVE_FILE.fullmatch(text)]
    return [str(path) for path in named if path.is_file()]


def inputs_of(specs: Iterable[RunSpec]) -> Iterator[str]:
    """Yield the paths of the user's files that these runs read, among words that name no file."""
    for spec in {msgspec.json.encode(replace(spec, seed=0)): spec for spec in specs}.values():
        yield from (*files_to_record(spec), *own_files(spec), *program_files(spec))
        yield from filter(None, (spec.bin, spec.hosts))
        yield from (word.rpartition("=")[2] for word in spec.args)


def named_files(spec: RunSpec) -> dict[str, Any]:
    """Return the SHA-256 of each user file that ``spec`` refers to, and the working directory, for ``run.yaml``.

    The roles of a protocol from a file are added, so that nothing must run that file to read the run.
    """
    files = {name: file_sha256(Path(name)) for name in (*files_to_record(spec), *own_files(spec))}
    roles = {"roles": msgspec.to_builtins(found)} if (found := roles_to_record(spec)) else {}
    entries = roles | _test_entry(spec)
    return (
        {"folder": str(Path.cwd()), "files": files, **entries}
        if files or spec.bin or spec.build or entries
        else {}
    )


def local_objects(spec: RunSpec) -> list[str]:
    """Return the references to objects that only the process which began a run had, such as closures."""
    return [name for name in (spec.system, *spec.invariants, *spec.functions) if is_local(name)]


def _test_entry(spec: RunSpec) -> dict[str, list[str]]:
    """Return the entry that names the running pytest test, if nothing but that test can repeat the run."""
    test = getattr(sys.modules.get("pytest_splitbrain"), "current", None)
    return {PYTEST: test.arguments} if test is not None and local_objects(spec) else {}


class RecordedTest(NamedTuple):
    """A pytest test: its file, the rest of its id, and the flags that give it the same seed."""

    file: Path
    name: str
    flags: list[str]

    def command(self, path: str) -> str:
        """Return the command that runs the test, given a path of its file."""
        return shlex.join([PYTEST, path + self.name, *self.flags])


def recorded_test(made_by: Mapping[str, Any]) -> RecordedTest | None:
    """Return the test that ``named_files`` recorded, if there is one."""
    arguments = made_by.get(PYTEST)
    if not isinstance(arguments, list) or not arguments:
        return None
    file, colons, name = str(arguments[0]).partition("::")
    return RecordedTest(Path(file), colons + name, [str(flag) for flag in arguments[1:]])


def system_identity(spec: RunSpec, sut: SystemUnderTest) -> dict[str, Any]:
    """Return the entries of ``made_by`` with a declared version and embedded libraries, or a ``bin``'s SHA-256."""
    if spec.bin:
        return {"program": file_sha256(Path(shutil.which(spec.bin) or spec.bin))}
    identity: dict[str, Any] = {"system_version": sut.version} if sut.version else {}
    if sut.embedded_file is not None:
        identity["libraries"] = libraries_of(sut.embedded_file, spec.options.get("config"))
    return identity


def recorded_system(spec: Mapping[str, Any], made_by: Mapping[str, Any]) -> SystemUnderTest:
    """Describe the system of a stored run, even if it is not installed."""
    return of_stored_run(spec, recorded_roles(made_by) if "roles" in made_by else None)


def recorded_roles(made_by: Mapping[str, Any]) -> Roles:
    """Return the roles that ``named_files`` recorded, or else the default ones."""
    try:
        return msgspec.convert(made_by.get("roles", {}), Roles)
    except msgspec.ValidationError:
        return LED


def options_entry(options: Mapping[str, Any], *, is_built_in: bool = False) -> dict[str, Any]:
    """Return the entry of ``made_by`` that lets ``check`` use these checker options without loading the system.

    A system may pass any object to its own checkers. Values that could not be read back are left out.
    """
    known = {} if is_built_in else declared()  # which imports every checker
    return {
        CHECKER_OPTIONS: {
            name: value
            for name, value in options.items()
            if _is_plain(value) and (name not in known or known[name].type.fits(value))
        }
    }


def _is_plain(value: Any, depth: int = 8) -> bool:
    """Return whether ``value`` is plain data, nested at most ``depth`` levels deep."""
    if type(value) is dict:
        return all(type(key) is str for key in value) and _is_plain([*value, *value.values()], depth)
    if type(value) in (list, tuple):
        return depth > 0 and all(_is_plain(item, depth - 1) for item in value)
    if type(value) is str:
        return value.isprintable()
    return value is None or type(value) in (bool, int, float)


def recorded_options(made_by: Mapping[str, Any], path: Path) -> dict[str, Any]:
    """Return the options that ``options_entry`` recorded in ``path``. Raises UsageError if they are malformed."""
    options, where = made_by.get(CHECKER_OPTIONS, {}), f"{path}: made_by.{CHECKER_OPTIONS}"
    if not isinstance(options, dict):
        raise UsageError(f"{where}: expected a mapping, got {options!r}")
    for name, option in declared().items() if options else ():
        if name in options and not option.type.fits(options[name]):
            raise UsageError(f"{where}.{name}: expected {option.type.what}, got {options[name]!r}")
    return options
