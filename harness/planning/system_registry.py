"""Looks up adapters: built in, registered under the entry point group ``splitbrain.systems``, or in a user's file.

A system name ending in ``.py`` is the path of a file that defines either a ``Client`` class
(harness/systems/user_file.py) or an ``ADAPTER`` object.
"""

from __future__ import annotations

from functools import cache
from importlib.metadata import entry_points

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
from splitbrain_loader import OwnFileError, UserFile, load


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
    try:
        return _adapter_of(name, load(name))
    except OwnFileError as e:
        raise UsageError(f"system: {e}") from e


@cache
def _adapter_of(name: str, file: UserFile) -> Adapter:
    try:
        found = adapter_of(file)
    except Exception as e:
        raise UsageError(f"system: {name}: {type(e).__name__}: {one_line(str(e))}") from e
    if found is None:
        raise UsageError(
            f"system: {name}: expected a class Client with open, invoke and close, or an ADAPTER, an instance of "
            "harness.systems.port.Adapter"
        )
    return found
