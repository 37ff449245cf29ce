"""Looks up adapters: built in, registered under the entry point group ``splitbrain.systems``, or in a user's file.

A system name ending in ``.py`` is the path of a file that defines either a ``Client`` class
(harness/systems/user_file.py) or an ``ADAPTER`` object.
"""

from __future__ import annotations

import runpy
import sys
from functools import cache
from importlib.metadata import entry_points
from pathlib import Path

from harness.errors import UsageError, one_line
from harness.planning.spec import RunSpec
from harness.systems.etcd import ADAPTER as ETCD
from harness.systems.nats import ADAPTER as NATS
from harness.systems.port import Adapter
from harness.systems.pysyncobj import ADAPTER as PYSYNCOBJ
from harness.systems.redis import ADAPTER as REDIS
from harness.systems.user_file import adapter_of
from harness.systems.zookeeper import ADAPTER as ZOOKEEPER
from nodes.systems import GROUP, SYSTEMS, System


@cache
def adapters() -> dict[str, Adapter]:
    found: dict[str, Adapter] = {a.name: a for a in (ETCD, REDIS, PYSYNCOBJ, ZOOKEEPER, NATS)}
    for point in sorted(entry_points(group=GROUP), key=lambda p: p.name):
        loaded = point.load()
        if isinstance(loaded, Adapter):
            found[point.name] = loaded
    return found


def adapter(spec: RunSpec) -> Adapter | None:
    """Return the adapter of the run's system; None if it needs none. Raises UsageError for a bad file."""
    if spec.bin is not None:
        return None
    if spec.system.endswith(".py"):
        return _from_file(spec.system)
    return adapters().get(spec.system)


def described(spec: RunSpec) -> System | None:
    """Return the run's ``System`` definition, or None if the run tests an external binary or uses an adapter."""
    return SYSTEMS.get(spec.system) if spec.bin is None and adapter(spec) is None else None


def _from_file(name: str) -> Adapter:
    path = Path(name).absolute()
    if not path.is_file():
        raise UsageError(f"system: {name}: no such file")
    return _loaded(name, path, path.stat().st_mtime_ns)


@cache
def _loaded(name: str, path: Path, version: int) -> Adapter:
    del version  # only part of the cache's key, so that a changed file is loaded again
    # Let the user's file import sibling modules. Append, so that they cannot shadow the standard library.
    if str(path.parent) not in sys.path:
        sys.path.append(str(path.parent))
    try:
        found = adapter_of(path, runpy.run_path(str(path)))
    except Exception as e:
        raise UsageError(f"system: {name}: {type(e).__name__}: {one_line(str(e))}") from e
    if found is None:
        raise UsageError(
            f"system: {name}: expected a class Client with open, invoke and close, or an ADAPTER, an instance of "
            "harness.systems.port.Adapter"
        )
    return found
