"""Loads users' Python files by path: clients, adapters, MCP servers, workloads, checkers, models and faults.

``checkers`` and ``nemeses`` both load such files and may not import each other, so this package lies below both. This
module imports only the standard library, and its slow modules only when needed: `splitbrain-mcp` starts through it.

A file's top-level names belong to its author, except for those in ``BARE_NAMES``, which is closed. Any setting may be
given in the mapping ``__splitbrain__``, and new settings only there (docs/extending.md).
"""

from __future__ import annotations

import sys
from collections.abc import Iterator, Mapping
from functools import cache
from pathlib import Path
from types import CodeType, ModuleType
from typing import TYPE_CHECKING, Any

from splitbrain_loader import routing
from splitbrain_loader.names import importing_from, namesakes, own_packages
from splitbrain_loader.names import package_of as package_of

if TYPE_CHECKING:
    import dis

PREFIX = "splitbrain_own_"
"""how the module names of loaded files begin"""
DECLARATIONS = "__splitbrain__"

BARE_NAMES = frozenset(
    {"ADAPTER", "Client", "command", "image", "port", "programs", "requests", "server", "invoke"}
    | {"leads", "ready", "settings", "setup"}
    | {"clock", "files", "helpers", "packages", "repair", "restart_s"}
    | {"WORKLOAD", "checkers", "final", "reads", "request"}
    | {"CHECKER", "check"}
    | {"FAMILY", "begin", "end"}
)
"""The settings that a file may define as top-level names. Never add one: existing files may use it for themselves."""

SETTINGS = (
    BARE_NAMES
    | {"summary", "guarantee", "severity", "accepts", "anomalies", "requires", "detects", "topic"}
    | {"max_clusters", "unknown_errors", "groups", "needs", "promises", "may_fail", "recovery_s", "tolerates"}
    | {"workloads", "version", "membership", "maintenance", "compose", "open_once", "nodes"}
)
"""All settings. Add new ones here."""


class UserFileError(ValueError):
    """A user's Python file is unusable or raised an exception. The message names the file and, if known, the line."""


class UserFile:
    """A user's file after it has run."""

    def __init__(
        self, path: Path, settings: Mapping[str, Any], declared: frozenset[str], module: ModuleType
    ) -> None:
        self.path = path
        self.settings = settings
        """what the file says to Splitbrain, by top-level names and in ``__splitbrain__``"""
        self.declared = declared
        """the keys of ``__splitbrain__``"""
        self.module = module
        """for names that the user chooses, such as a model's; settings are never read from it"""


def load(name: str, *, is_only_file: bool = False) -> UserFile:
    """Run a Python file, unless it has run and not changed since. Raises UserFileError.

    If it ``is_only_file`` that this process loads, its module has the same name in every version of the file.
    """
    path = Path(name).absolute()
    if not path.is_file():
        raise UserFileError(f"{name}: no such file; expected a Python file")
    return _run(name, path, 0 if is_only_file else path.stat().st_mtime_ns)


@cache
def _run(name: str, path: Path, version: int) -> UserFile:
    # Append, so that the modules beside the file cannot shadow installed ones.
    root, package = package_of(path)
    sys.path += [place for place in dict.fromkeys((str(path.parent), str(root))) if place not in sys.path]
    module = ModuleType(f"{PREFIX}{path.stem}_{version}")
    module.__file__, module.__package__ = str(path), ".".join(package)
    del module.__spec__  # If it is None, Python warns whenever it formats a traceback through the file.
    sys.modules[module.__name__] = module  # dataclasses look it up there
    try:
        _execute(module, path)
        # Unlike ``vars``, ``getattr`` resolves a lazy import.
        for key in ("SYSTEM", "MODEL"):
            getattr(module, key, None)
        named = {
            key: getattr(module, key) for key in list(vars(module)) if key in {*BARE_NAMES, DECLARATIONS}
        }
    except (Exception, SystemExit) as e:
        raise UserFileError(f"{name}: {failure(name, e)}") from e
    declared = _declared(name, named.pop(DECLARATIONS, {}))
    bare = {key: value for key, value in named.items() if key not in declared}
    given = {key: value for key, value in declared.items() if value is not None}
    return UserFile(path, bare | given, frozenset(declared), module)


def _execute(module: ModuleType, path: Path) -> None:
    """Run a file. A name that both the user and Splitbrain have is the user's, unless only Splitbrain's will do."""
    code, theirs = _compile(path), namesakes(path)
    try:
        with importing_from({name: place.parent for name, place in theirs.items()}):
            exec(code, vars(module))  # noqa: S102  running the file is the purpose
    except ImportError as e:
        name = (e.name or "").partition(".")[0]
        if name not in theirs:
            raise
        try:
            with own_packages(), routing.suspended():
                exec(code, vars(module))  # noqa: S102
        except ImportError:
            remedy = (
                f"{theirs[name]} has the same name as one of Splitbrain's packages: rename it, or import "
                "only `splitbrain`"
            )
            raise ImportError(f"{e}; {remedy}").with_traceback(e.__traceback__) from e


def _declared(name: str, given: Any) -> Mapping[str, Any]:
    if not isinstance(given, Mapping):
        raise UserFileError(f"{name}: {DECLARATIONS}: expected a mapping of settings, got {given!r}")
    for key in given:
        if key not in SETTINGS:
            from difflib import get_close_matches  # noqa: PLC0415

            close = get_close_matches(str(key), SETTINGS, n=1)
            hint = f"did you mean {close[0]!r}?" if close else f"available: {', '.join(sorted(SETTINGS))}"
            raise UserFileError(f"{name}: {DECLARATIONS}: unknown setting {key!r}; {hint}")
    return given


def _compile(path: Path) -> CodeType:
    return compile(path.read_bytes(), str(path), "exec", dont_inherit=True)


def instructions(path: Path) -> Iterator[dis.Instruction]:
    """Yield the bytecode of a file and of all that it defines; nothing if it cannot be read or compiled."""
    import dis  # noqa: PLC0415

    for code in _codes(path):
        yield from dis.get_instructions(code)


def _codes(path: Path) -> Iterator[CodeType]:
    try:
        pending = [_compile(path)]
    except (OSError, SyntaxError, ValueError):
        return
    while pending:
        code = pending.pop()
        pending += [constant for constant in code.co_consts if isinstance(constant, CodeType)]
        yield code


def modules_beside(path: Path, besides: tuple[str, ...] = ()) -> list[Path]:
    """Return the source files beside ``path`` that it imports, directly or not, except the packages ``besides``."""
    found = [path]
    for source in found:  # grows while it is read
        imported = {i.argval.partition(".")[0] for i in instructions(source) if i.opname == "IMPORT_NAME"}
        for name in sorted(imported - {"", *besides}):
            package = path.parent / name
            is_package = (package / "__init__.py").is_file()
            files = sorted(package.rglob("*.py")) if is_package else [package.with_suffix(".py")]
            found += [file for file in files if file.is_file() and file not in found]
    return found[1:]


def with_modules_beside(name: str) -> Iterator[Path]:
    """Yield the file ``name``, and then the source files beside it that it imports."""
    yield Path(name)
    yield from modules_beside(Path(name))


def failure(name: str, error: BaseException) -> str:
    """Format an exception as one line, with its line number in the file ``name`` if the traceback has one."""
    from traceback import extract_tb  # noqa: PLC0415

    lines = [
        frame.lineno
        for frame in extract_tb(error.__traceback__)
        if Path(frame.filename).name == Path(name).name
    ]
    text = f"{type(error).__name__}: {error}"
    return " ".join(f"{text} (line {lines[-1]})".split()) if lines else " ".join(text.split())
