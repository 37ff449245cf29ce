"""Plans a run that has drivers and checks (docs/drivers.md): finds the functions, and chooses defaults."""

from __future__ import annotations

import inspect
import re
from collections.abc import Callable, Container, Mapping
from functools import cache, partial
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from checkers.registry import describe
from harness.errors import UsageError, as_usage_error, one_line
from harness.planning.reach import imported
from harness.planning.spec import RunSpec
from harness.planning.system_under_test import SystemUnderTest
from harness.planning.versions import is_stack
from harness.systems.compose.project import settings_of
from harness.systems.optional_names import signature_of
from splitbrain_io.console import say_error
from splitbrain_loader import DECLARATIONS, UserFileError, instructions
from splitbrain_loader.references import module_of, resolve, split
from workloads import drivers
from workloads.port import Workload

SETUP = "setup"
PARAMETERS = {SETUP: "stack", "drivers": "stack, n", "always": "stack, calls", "eventually": "stack, calls"}
"""the fields of a specification that list functions -> the parameters of those functions"""
DEFAULTS = {"rate": 10.0, "concurrency": 10, "op_timeout": 5.0, "time_limit": 20.0}
"""for a run with drivers. An application is slower than a database, and so are its timeouts"""


def with_functions(spec: RunSpec, stated: Container[str], sut: SystemUnderTest) -> RunSpec:
    """Return ``spec`` with the functions of its ``checks`` file, and with defaults for the fields not ``stated``."""
    if spec.checks is not None:
        listed = _listed_in(spec.checks, is_client=_is_client_file(spec.checks, spec))
        spec = replace(spec, checks=None, **{kind: [*getattr(spec, kind), *listed[kind]] for kind in listed})
    is_driven = spec.drivers or (spec.functions and not sut.requests)
    defaults = {**({"workload": drivers.NAME, **DEFAULTS} if is_driven else {}), **sut.run_defaults}
    unstated = {field: value for field, value in defaults.items() if field not in stated}
    return replace(spec, **unstated) if unstated else spec


def with_compose_settings(spec: RunSpec) -> RunSpec:
    """Add the keys of the option ``compose`` that only the ``checks`` file declares. Raises UsageError."""
    given = spec.options.get("compose", {})
    if spec.checks is None or not is_stack(spec) or not isinstance(given, dict):
        return spec
    with as_usage_error(UserFileError, "checks: "):
        declared = getattr(module_of(spec.checks), DECLARATIONS, {})
    if not isinstance(declared, Mapping) or "compose" not in declared:
        return spec
    with as_usage_error(UsageError, f"checks: {spec.checks}: {DECLARATIONS}: "):
        settings = msgspec.to_builtins(settings_of(declared["compose"]))
    stated = {key: settings[key] for key in declared["compose"]}
    return replace(spec, options={**spec.options, "compose": stated | given})


def _is_client_file(file: str, spec: RunSpec) -> bool:
    compose = spec.options.get("compose")
    client = compose.get("client") if isinstance(compose, dict) else None
    return Path(file).resolve() == Path(str(client or split(spec.system)[0])).resolve()


def _declared_setup(file: str, defined: dict[str, Any]) -> object:
    """Return the file's setup functions. A top-level ``setup`` is the file's own, as older files may have one."""
    declared = defined.get(DECLARATIONS)
    if isinstance(declared, Mapping) and SETUP in declared:
        return [declared[SETUP]] if callable(declared[SETUP]) else declared[SETUP] or []
    if inspect.isfunction(own := defined.get(SETUP)) and list(signature_of(own).parameters) == ["stack"]:
        _warn_if_setup_is_unused(file)
    return []


@cache
def _warn_if_setup_is_unused(file: str) -> None:
    read = {one.argval for one in instructions(Path(file)) if one.opname in ("LOAD_GLOBAL", "LOAD_NAME")}
    if SETUP not in read:
        say_error(
            f'warning: {file}: setup is ignored; to run it first, add {DECLARATIONS} = {{"setup": setup}}'
        )


def _listed_in(file: str, *, is_client: bool) -> dict[str, list[str]]:
    """Return references to the functions that the file lists. Raises UsageError.

    In a client file, ``setup`` is the hook of that name.
    """
    with as_usage_error(UserFileError, "checks: "):
        defined = {name: imported(value) for name, value in list(vars(module_of(file)).items())}
    listed: dict[str, list[str]] = {}
    setup = [] if is_client else _declared_setup(file, defined)
    for kind in PARAMETERS:
        given = setup if kind == SETUP else defined.get(kind, [])
        functions = given if isinstance(given, list | tuple) else [None]
        names = [
            next((name for name in defined if defined[name] is f and callable(f)), "") for f in functions
        ]
        if not all(names):
            expected = "expected a list of functions that have top-level names in this file"
            raise UsageError(one_line(f"checks: {file}: {kind}: {expected}, got {given!r}"))
        listed[kind] = [f"{file}:{name}" for name in names]
    if not any(listed[kind] for kind in listed if kind != SETUP):
        raise UsageError(f"checks: {file}: expected a list named `drivers`, `always` or `eventually`")
    return listed


def name_of(reference: str) -> str:
    """Return the name that a function has in the history."""
    return re.sub(r"\W+", "_", (split(reference)[1] or reference).strip("<>"))


def functions_of(spec: RunSpec, kind: str) -> dict[str, Callable[..., Any]]:
    """Return the functions in the field ``kind`` by their names. Raises UsageError."""
    found: dict[str, Callable[..., Any]] = {}
    for reference in getattr(spec, kind):
        with as_usage_error(UserFileError, f"{kind}: "):
            function = resolve(reference)
        name = name_of(reference)
        if not _is_plain(function, PARAMETERS[kind].split(", ")):
            expected = f"expected a plain function {name}({PARAMETERS[kind]}), without `async` or `yield`"
            raise UsageError(f"{kind}: {reference}: {expected}")
        if found.setdefault(name, function) is not function:
            raise UsageError(f"{kind}: two functions are named {name}; rename one")
    return found


def _is_plain(function: Any, parameters: list[str]) -> bool:
    """Return whether a call with an argument for each of ``parameters`` would run the function's body."""
    lazy = (inspect.iscoroutinefunction, inspect.isgeneratorfunction, inspect.isasyncgenfunction)
    try:
        signature_of(function).bind(*parameters)
    except TypeError, ValueError:
        return False
    return not any(test(function) for test in lazy)


def check_functions(spec: RunSpec, sut: SystemUnderTest) -> None:
    """Raise UsageError if the run's functions do not fit its system or workload, or if it lacks some."""
    for kind in PARAMETERS:
        if functions_of(spec, kind) and (sut.adapter is None or spec.traits.has_remote_hosts):
            raise UsageError(
                f"{kind}: functions need a client file or a Compose file that runs on this machine"
            )
    if spec.setup and spec.setup == spec.functions:
        raise UsageError("setup: it prepares drivers and checks, but the run has none")
    if spec.drivers and spec.workload != drivers.NAME:
        raise UsageError(f"workload: drivers take the place of a workload; leave out {spec.workload!r}")
    if spec.workload == drivers.NAME and not (spec.functions or sut.is_application):
        raise UsageError(f"workload: {drivers.NAME!r} needs functions; pass --checks FILE.py")
    for number, asked in enumerate(spec.operations if spec.workload == drivers.NAME else ()):
        if asked.f not in map(name_of, spec.drivers) or type(asked.value) is not int:
            raise UsageError(f"operations[{number}]: expected a driver's name as `f`, and its n as `value`")


def workload_for(spec: RunSpec, workload: Workload) -> Workload:
    """Return ``workload``; or if it is that of drivers, the version that calls the run's own."""
    if workload is not drivers.WORKLOAD:
        return workload
    generator = partial(drivers.generator, names=[name_of(reference) for reference in spec.drivers])
    return replace(workload, generator=generator, checkers=workload.checkers if spec.drivers else ())


def without_requests(sut: SystemUnderTest) -> SystemUnderTest:
    """Return ``sut`` without the monitors that need requests, for a run that has checks but no drivers."""
    return replace(sut, monitors=tuple(name for name in sut.monitors if not describe(name).requires.requests))


def expected_checks(spec: RunSpec) -> list[str]:
    """Return the option ``checks`` of the checker ``assertions``."""
    return [f"{kind} {name_of(one)}" for kind in ("always", "eventually") for one in getattr(spec, kind)]
