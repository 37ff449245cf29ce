"""Lists the differences between two versions of a Compose project in which the old one runs like the working tree.

A run has the working tree's nodes, pods, networks and volumes, whichever version its containers have.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping

from harness.systems.compose import safety
from harness.systems.compose.changes import ADDED, REMOVED, Comparison
from harness.systems.compose.old_version import Trees, mounted, named_files
from harness.systems.compose.project import OF_POD, Project, host_path, replicas, tcp_ports

KEYS = (*OF_POD, "networks", "sysctls", "links", "container_name", "depends_on")
"""the keys of a service that shape its pod, or tie it to other nodes"""
SECTIONS = {"volumes": "volume", "networks": "network", "models": "model"}


def shared_differences(
    new: Project, old: Project, changes: Mapping[str, str], trees: Trees, files: Comparison
) -> list[str]:
    """Name each difference in a few words. ``old`` has its own paths, and ``changes`` the services that differ."""
    found = [f"the {what} service {name}" for name, what in changes.items() if what in (ADDED, REMOVED)]
    for name in filter(old.services.__contains__, new.services):
        found += (f"{what} of {name}" for what in _of_service(new, old, name))
    for section, word in SECTIONS.items():
        before, after = old.model.get(section, {}), new.model.get(section, {})
        found += (f"the {word} {name}" for name in before if after.get(name, before[name]) != before[name])
    mounts = (one for service in old.services.values() for one in mounted(old.model, service))
    for path in (*named_files(new), *(host_path(mapping[key]) for mapping, key in mounts)):
        is_borrowed = not path.is_relative_to(trees.old) and not os.path.lexists(trees.in_old(path))
        if is_borrowed and files.differing(path):
            found.append(f"the file {files.name(path)}")
    return list(dict.fromkeys(found))


def _of_service(new: Project, old: Project, name: str) -> Iterator[str]:
    after, before = new.services[name], old.services[name]
    if replicas(after) != replicas(before):
        yield "the replicas"
    if tcp_ports(after) != tcp_ports(before):
        yield "the ports"
    keys = (*KEYS, "labels") if safety.reads_labels(new) else KEYS
    yield from (f"`{key}`" for key in keys if after.get(key) != before.get(key))
