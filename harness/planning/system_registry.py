"""Looks up systems: built in, registered under the entry point group ``splitbrain.systems``, or in a user's file.

A system name ending in ``.py`` is the path of a file that defines a ``Client`` class (harness/systems/user_file.py),
an ``ADAPTER`` object or a protocol's ``System`` (nodes/system_file.py). One that ends in ``.yaml`` or ``.yml`` is a
Compose file (harness/systems/compose).
"""

from __future__ import annotations

import os
from collections.abc import Container, Mapping
from functools import cache, lru_cache
from importlib import import_module
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from harness.errors import UsageError, as_usage_error, nearest, one_line
from harness.planning.checks import transfer
from harness.planning.promises import with_promises
from harness.planning.spec import RunSpec
from harness.planning.system_under_test import (
    SystemUnderTest,
    description_of,
    of_absent_protocol,
    of_program,
    of_protocol,
)
from harness.planning.version_loader import function_at, system_at
from harness.systems.compose import project
from harness.systems.compose.adapter import ComposeAdapter
from harness.systems.embedded import Embedded
from harness.systems.port import Adapter
from harness.systems.user_file import adapter_of
from nodes.description import Invariant, Roles, System
from nodes.system_file import loaded, system_in
from nodes.systems import BROKEN, GROUP, SYSTEMS, load_plugin
from splitbrain_loader import UserFile, UserFileError, load
from splitbrain_loader.plugins import entry_points
from splitbrain_loader.references import resolve

BUILT_IN = ("etcd", "redis", "pysyncobj", "zookeeper", "nats")
"""the adapters in harness/systems"""
SYNONYMS = {"tendermint": "bft", "byzantine": "bft", "swim": "gossip", "crdt": "gossip", "zk": "zookeeper"}
"""what people call a built-in system -> its name, for hints"""

_described: dict[tuple[str | None, ...], tuple[object, SystemUnderTest]] = {}
"""the latest source of a system with this name, versions and promises, and its description"""


def adapters() -> dict[str, Adapter]:
    """Return all adapters by name. This imports every installed system."""
    names = (*BUILT_IN, *sorted(entry_points(group=GROUP).names))
    return {name: found for name in names if (found := adapter_named(name))}


@cache
def adapter_named(name: str) -> Adapter | None:
    for point in entry_points(group=GROUP, name=name):
        if isinstance(installed := load_plugin(point), Adapter):
            return installed
    return import_module(f"harness.systems.{name}").ADAPTER if name in BUILT_IN else None


def under_test(spec: RunSpec) -> SystemUnderTest:
    """Return the run's system. Raises UsageError for an unknown name or a bad file.

    It is loaded, validated and described once, for as long as its files stay the same.
    """
    try:
        source = _source(spec) if spec.bin is None else spec.bin
        key = spec.bin, spec.system, spec.version, spec.checks_from, repr(spec.promises)
        if key not in _described or _described[key][0] != source:
            sut = of_program(source) if isinstance(source, str) else description_of(source)
            _described[key] = source, with_promises(sut, spec.promises)
    except ValueError as e:
        raise UsageError(one_line(f"system: {spec.bin or spec.system}: {e}")) from e
    return _described[key][1]


def with_groups(spec: RunSpec, stated: Container[str] = (), sut: SystemUnderTest | None = None) -> RunSpec:
    """Return ``spec`` with its system's groups. Raises UsageError if the user ``stated`` another number of nodes."""
    groups = {group.name: list(group.nodes) for group in (sut or under_test(spec)).groups}
    grouped = spec if not groups and not spec.groups else replace(spec, groups=groups)
    if "nodes" in stated and grouped.nodes != spec.nodes:
        sizes = ", ".join(f"{len(nodes)} {name}" for name, nodes in groups.items())
        raise UsageError(
            f"nodes: the groups of {spec.system} have {grouped.nodes} nodes ({sizes}), got {spec.nodes}"
        )
    if "groups" in stated and spec.groups not in ({}, groups):
        raise UsageError(f"groups: expected those that {spec.system} declares, which a run cannot change")
    return grouped


def _source(spec: RunSpec) -> System | Adapter:
    SYSTEMS.get(spec.system)  # loads a plug-in of this name, so that BROKEN knows of it
    if spec.system in BROKEN:  # also if it was to replace a built-in system
        raise ValueError(BROKEN[spec.system])
    if (found := described(spec) or adapter(spec)) is not None:
        return found
    if spec.system == "mcp":
        raise UsageError(
            "system: testing an MCP server needs a Python file that starts the server and maps "
            "requests to tool calls. Use --system ./FILE.py --env process (docs/mcp.md)"
        )
    hint = nearest(SYNONYMS.get(spec.system.lower(), spec.system), (*SYSTEMS, *adapters()))
    raise UsageError(f"system: unknown system {spec.system!r}{hint}")


def of_stored_run(spec: Mapping[str, Any], roles: Roles | None) -> SystemUnderTest:
    """Describe the system of a stored run, which may have recorded a protocol's ``roles``. No user's file is run."""
    name = str(spec.get("system", RunSpec().system))
    system = None if spec.get("bin") else SYSTEMS.get(name) or loaded(name)
    if system is not None:
        return of_protocol(system)
    return of_program(name) if roles is None else of_absent_protocol(name, roles)


def files_to_record(spec: RunSpec) -> list[str]:
    """Return the files that define a Compose system, so that a replay can tell whether they have changed."""
    if spec.bin is not None or not project.is_compose(spec.system):
        return []
    settings = project.settings_of(spec.options.get("compose", {}))
    return [spec.system, *settings.files, *filter(None, [settings.client])]


def sources(spec: RunSpec) -> tuple[project.Project | None, list[str], list[str]]:
    """Return what another machine needs to start the nodes: any Compose project, programs, and a client's files."""
    system = adapter(spec)
    if isinstance(system, ComposeAdapter):
        return system.project, [], []
    if system is None:
        return None, [], []
    files = system.files(spec.options.get("config", {})) if spec.system.endswith(".py") else {}
    return None, list(system.programs), [str(file) for file in files.values()]


def node_programs(spec: RunSpec) -> list[str]:
    """Return the programs that the nodes of a third-party system or of ``bin`` run."""
    _, programs, _ = sources(spec)
    return programs if spec.bin is None else [spec.bin]


def is_embedded(spec: RunSpec) -> bool:
    """Return whether the system is an embedded library. This works before its programs are built."""
    if spec.bin is not None or not spec.system.endswith(".py"):
        return False
    client = load(spec.system).settings.get("Client")
    return Embedded in getattr(client, "__mro__", ())


def declared_image(spec: RunSpec) -> str:
    """Return the image that a third-party system names for its nodes, or ""."""
    return str(getattr(adapter(spec), "image", None) or "")


def roles_to_record(spec: RunSpec) -> Roles | None:
    """Return the roles of a protocol from a file, with which ``of_stored_run`` does without that file."""
    system = loaded(spec.system)
    return None if system is None else system.roles


def adapter(spec: RunSpec) -> Adapter | None:
    """Return the adapter of the run's system; None if it needs none. Raises UsageError for a bad file."""
    if spec.bin is not None:
        return None
    if project.is_compose(spec.system):
        settings = project.settings_of(spec.options.get("compose", {}))
        files = project.files_of(spec.system, settings)
        inputs = (*files, files[0].with_name(".env"), *map(Path, settings.env_files))
        versions = tuple(path.stat().st_mtime_ns for path in inputs if path.exists())
        client = _from_file(settings.client) if settings.client else None
        return _compose_adapter(files, settings, client, (versions, frozenset(os.environ.items())))
    if spec.system.endswith(".py") and protocol(spec.system) is None:
        return _from_file(spec.system)
    return adapter_named(spec.system)


def described(spec: RunSpec) -> System | None:
    """Return the run's ``System`` definition, or None if the run tests an external binary or uses an adapter."""
    return _in_version(spec, "version")


def as_declared(spec: RunSpec) -> System:
    """Return the ``System`` of a run that must test a protocol, without what the harness adds. Raises UsageError."""
    system = described(spec)
    if system is None:
        raise UsageError(f"system: {spec.bin or spec.system} is not a protocol written in Python")
    return system


def upgraded_from(spec: RunSpec) -> System | None:
    """Return the ``System`` on which the nodes start, if the run has ``upgrade_from``. Raises UsageError."""
    return None if spec.upgrade_from is None else _in_version(spec, "upgrade_from")


def _in_version(spec: RunSpec, field: str) -> System | None:
    """Return the protocol in the version that a field of ``spec`` names, with the run's further invariants."""
    system = protocol(spec.system) if spec.bin is None and not adapter_named(spec.system) else None
    if system is None:
        return None
    invariants = [_invariant(reference) for reference in spec.invariants]
    if (version := getattr(spec, field)) is not None:
        with as_usage_error(UsageError, f"{field}: "):
            system = system_at(spec, version)
            # An invariant reads the state of a core, so it must be of the core's version.
            invariants = [function_at(spec, version, reference) for reference in spec.invariants]
    if spec.checks_from is not None and field == "version":
        with as_usage_error(UsageError, "checks_from: "):
            system = transfer(system_at(spec, spec.checks_from), system).system
    if not spec.invariants:
        return system
    return replace(system, invariants=(*system.invariants, *filter(None, invariants)))


def protocol(name: str) -> System | None:
    """Return the protocol of this name or in this file; None for any other system. Raises UsageError."""
    with as_usage_error(UserFileError, "system: "):
        return SYSTEMS.get(name) or system_in(name)


def _invariant(reference: str) -> Invariant:
    with as_usage_error(UserFileError, "invariants: "):
        found: Invariant = resolve(reference)
    if not callable(found):
        raise UsageError(f"invariants: {reference}: expected a function, got {type(found).__name__}")
    return found


@lru_cache(maxsize=16)
def _compose_adapter(
    files: tuple[Path, ...], settings: project.Settings, client: Adapter | None, _inputs: object
) -> ComposeAdapter:
    """Read a project once for as long as its ``_inputs`` stay the same, because planning asks for it often."""
    return ComposeAdapter(project.read(files, settings), client)


def _from_file(name: str) -> Adapter:
    with as_usage_error(UserFileError, "system: "):
        return _adapter_of(name, load(name))


@cache
def _adapter_of(name: str, file: UserFile) -> Adapter:
    try:
        found = adapter_of(file)
    except Exception as e:
        raise UsageError(f"system: {name}: {type(e).__name__}: {one_line(str(e))}") from e
    if found is None:
        raise UsageError(
            f"system: {name}: expected a class `Client`, a splitbrain.adapters.Adapter instance named "
            "`ADAPTER`, or a splitbrain.System. `Client` must define open(), invoke() and close()."
        )
    return found
