"""Rewrites two versions of a project as one, in which each service can have either version's container.

The versions share the networks, the volumes and the definitions of the pods.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from msgspec.structs import replace

from harness.live.compose import rewrite
from harness.live.compose.copies import copied
from harness.live.compose.rewrite import Private, pod_of
from harness.systems.compose import safety
from harness.systems.compose.project import Project, entries_of
from harness.systems.compose.upgrade import Upgrade
from nemeses.types.upgrade import NEW, OLD

DEFAULT_TARGETS = {"configs": "/", "secrets": "/run/secrets/"}


class TwoVersions:
    """The models of a run with ``upgrade_from``. The constructor raises UsageError.

    ``model`` is the stack as it starts. Its services in ``added`` get containers, but must not be started.
    ``definitions`` has the services that differ, by version and by their name in the model.
    """

    def __init__(self, upgrade: Upgrade, nodes: Mapping[str, Sequence[str]], run: Private) -> None:
        self.upgrade = upgrade
        self.project = _with_removed(upgrade)
        self.replicas = rewrite.replicas_of(self.project, nodes)
        copies = copied(upgrade.new, upgrade.old)
        new = rewrite.rewrite(upgrade.new, rewrite.replicas_of(upgrade.new, nodes), run, copies)
        old = rewrite.rewrite(upgrade.old, rewrite.replicas_of(upgrade.old, nodes), run, copies)
        _rename_files(old, new)
        sections = ("networks", "volumes", *DEFAULT_TARGETS)
        merged = {key: old.get(key, {}) | new.get(key, {}) for key in sections}
        merged["volumes"] |= _private_volumes(old)
        self.model = new | {key: section for key, section in merged.items() if section}
        self.definitions: dict[str, dict[str, dict[str, Any]]] = {OLD: {}, NEW: {}}
        self.added = [replica.name for replica in self.replicas if replica.service in upgrade.added]
        for replica in self.replicas:
            self._add_pod(old["services"], pod_of(replica.name))
            self._add_service(old["services"], replica.name, differs=replica.service in upgrade.changes)

    def _add_pod(self, old: dict[str, Any], name: str) -> None:
        """Give a pod the networks and names of both versions."""
        if name not in old:
            return
        # Only one pod has volumes, in order to fill the copies.
        pod = self.model["services"].setdefault(name, old[name] | {"volumes": []})
        for network, attached in old[name]["networks"].items():
            own = pod["networks"].setdefault(network, attached)
            own["aliases"] = list(dict.fromkeys([*own["aliases"], *attached["aliases"]]))

    def _add_service(self, old: dict[str, Any], name: str, *, differs: bool) -> None:
        """Make a service start on the old version. Only the first start follows ``depends_on``."""
        services = self.model["services"]
        if name in services:
            needs = services[name]["depends_on"]
            own_pod = {pod: needs[pod] for pod in needs if pod == pod_of(name)}
            others = old[name]["depends_on"] if name in old and not differs else {}
            services[name]["depends_on"] = others | own_pod
        if differs and name in services:
            self.definitions[NEW][name] = services[name]
        if differs and name in old:
            self.definitions[OLD][name] = services[name] = old[name]

    @property
    def old_builds(self) -> Project:
        """The old version, with replicas only of the services that run on it."""
        old = self.upgrade.old
        services = {
            name: service if name in self.upgrade.changes else service | {"scale": 0}
            for name, service in old.model["services"].items()
        }
        return replace(old, model=old.model | {"services": services})


def _with_removed(upgrade: Upgrade) -> Project:
    """Return the working tree's project with the services that only the old version has."""
    model = upgrade.new.model
    removed = {name: upgrade.old.services[name] for name in upgrade.removed}
    networks = upgrade.old.model.get("networks", {}) | model.get("networks", {})
    return replace(upgrade.new, model=model | {"services": model["services"] | removed, "networks": networks})


def _private_volumes(model: dict[str, Any]) -> dict[str, Any]:
    """Return the volumes that belong to the run. One that ``isolate`` replaces for either version must stay so."""
    return {name: one for name, one in model.get("volumes", {}).items() if not safety.is_outside(one)}


def _rename_files(old: dict[str, Any], new: dict[str, Any]) -> None:
    """Give other names to the old version's configs and secrets that the new version defines differently."""
    for kind, directory in DEFAULT_TARGETS.items():
        defined = old.get(kind, {})
        differing = [name for name, one in defined.items() if new.get(kind, {}).get(name, one) != one]
        defined |= {f"{name}--old": defined.pop(name) for name in differing}
        for used in (used for service in old["services"].values() for used in entries_of(service, kind)):
            if used["source"] in differing:
                used.setdefault("target", directory + used["source"])
                used["source"] += "--old"
