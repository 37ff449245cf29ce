"""What a deployment of the working tree over another version of a Compose project changes, and in which order."""

from __future__ import annotations

from collections.abc import Callable, Collection
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.errors import UsageError
from harness.systems.compose import old_version, safety
from harness.systems.compose.changes import ADDED, REMOVED, Comparison, Listing, changes
from harness.systems.compose.old_version import Trees
from harness.systems.compose.project import Project, entries_of, host_path, replicas
from harness.systems.compose.shared import shared_differences


class Upgrade(msgspec.Struct, frozen=True):
    """Two versions of a project that differ. ``changes`` maps each service that differs to its first difference."""

    old: Project
    new: Project
    trees: Trees
    changes: dict[str, str]
    shared: list[str] = []
    """the differences that a run on the old version does not reproduce, because it takes the working tree's"""

    @property
    def added(self) -> list[str]:
        return [name for name, what in self.changes.items() if what == ADDED]

    @property
    def removed(self) -> list[str]:
        return [name for name, what in self.changes.items() if what == REMOVED]

    @property
    def jobs(self) -> list[str]:
        """The one-shot services of the working tree that differ."""
        return [name for name in self.new.services if name in self.changes and name in self.new.one_shot]

    @property
    def replaced(self) -> list[str]:
        """The services that get new containers, one step at a time.

        If only jobs differ, a step is still needed to run them. It replaces the services that wait for them.
        """
        lasting = [name for name in self.new.services if name not in self.new.one_shot]
        differing = [name for name in lasting if name in self.changes]
        waiting = [name for name in lasting if not self.needs(name).isdisjoint(self.jobs)]
        return differing or waiting or [max(lasting, key=lambda name: len(self.needs(name)))]

    def needs(self, service: str) -> set[str]:
        """Return the services on which one depends in the working tree, directly or not."""
        direct = set(self.new.services).intersection(self.new.services[service].get("depends_on", ()))
        return direct.union(*map(self.needs, direct))

    def predecessors(self) -> dict[str, set[str]]:
        """Map each of the ``replaced`` services to those that are deployed before it.

        These are its dependencies. Added services, and the dependencies of jobs, also precede all other services.
        """
        early = set(self.added).union(*map(self.needs, (*self.added, *self.jobs)))
        replaced = self.replaced
        return {
            name: (self.needs(name) | (set() if name in early else early)).intersection(replaced)
            for name in replaced
        }


def upgrade_to(
    new: Project,
    main: Path,
    trees: Trees,
    listing: Listing,
    withheld: Callable[[Path], Collection[Path]] = lambda _: (),
) -> Upgrade:
    """Compare a project with the version whose Compose file is ``main``. Raises UsageError if that cannot run."""
    files = Comparison(trees, listing)
    in_place = old_version.read(new, main, trees, withheld)
    old = old_version.relocated(in_place, trees, files.differing)
    found = changes(new, in_place, old, files)
    shared = shared_differences(new, old, found, trees, files)
    for name in old.services.keys() & new.services.keys():
        service = old.services[name]
        service["scale"] = replicas(new.services[name])
        if service.get("network_mode") != new.services[name].get("network_mode"):
            raise UsageError(f"the `network_mode` of {name} differs, but a service must keep its network")
    # The versions share their volumes, so the old containers mount them as the working tree defines them.
    old.model["volumes"] = old.model.get("volumes", {}) | new.model.get("volumes", {})
    _check_safety(old, trees)
    return Upgrade(old, new, trees, found, shared)


def _check_safety(old: Project, trees: Trees) -> None:
    """Raise UsageError if the old version needs a further permission, or could write to its own files."""
    settings = old.settings
    allowed = tuple(one for one in settings.allow if one.partition(":")[2] in ("", *old.model["services"]))
    try:
        safety.check(replace(old, settings=replace(settings, allow=allowed)))
    except UsageError as e:
        raise UsageError(str(e).removeprefix("system: ")) from e
    for name, service in old.services.items():
        for mount in entries_of(service, "volumes") if settings.allows(safety.BIND_MOUNTS, name) else ():
            is_written = mount["type"] == "bind" and not mount.get("read_only")
            if is_written and (path := host_path(mount["source"])).is_relative_to(trees.old):
                raise UsageError(
                    f"{name} could write to the old version of {trees.in_new(path)}; "
                    f"use `isolate` in place of allowing {safety.BIND_MOUNTS}"
                )
