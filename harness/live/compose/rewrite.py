"""Rewrites a resolved Compose project so that it is private to one run, with a pod for each replica.

Only what concerns names, networks, ports, volumes and built images changes. All other keys reach Compose as they are.
"""

from __future__ import annotations

import math
import re
from collections.abc import Mapping, Sequence
from copy import deepcopy
from hashlib import blake2b
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from harness.errors import UsageError
from harness.live.compose import agent
from harness.live.third_party import sdk_output
from harness.systems.compose import safety
from harness.systems.compose.project import Project, host_path, replicas

OF_POD = ("hostname", "domainname", "dns", "dns_search", "dns_opt", "extra_hosts", "mac_address")
"""keys that belong to the owner of a network namespace"""
DROPPED = (
    "ports",
    "expose",
    "links",
    "external_links",
    "container_name",
    "label_file",
    "profiles",
    "logging",
    "develop",
    "scale",
)
AGENT = "/splitbrain-agent.py"
ASSERTIONS = "/splitbrain-assertions.jsonl"
COPIES = "/copies"
"""A pod has each directory that it copies at ``COPIES/NAME/from``, and the volume for it at ``COPIES/NAME/to``."""
HEALTH_S = 2.0
"""the longest interval between health checks; with the usual 10 to 30 s, runs would mostly wait"""
UNITS_S = {"h": 3600.0, "m": 60.0, "s": 1.0, "ms": 1e-3, "us": 1e-6, "µs": 1e-6, "ns": 1e-9}


class Replica(NamedTuple):
    """One container of a service."""

    service: str
    node: str
    name: str
    """its service in the rewritten project. The first replica keeps the name, so references to it still hold"""


class Private(NamedTuple):
    """What belongs to one run."""

    name: str
    labels: Mapping[str, str]
    pod_image: str
    token: str
    nodes: Path
    """the directory that has a directory for each node"""
    needs_tun: bool = False


def replicas_of(project: Project, nodes: Mapping[str, Sequence[str]]) -> list[Replica]:
    """List all containers. ``nodes`` has the node names of each service, except the one-shot services.

    Raises UsageError if a service has the name that the copy needs for a replica or a pod.
    """
    found = []
    for service, definition in project.services.items():
        names = [service, *(f"{service}--{number + 1}" for number in range(1, replicas(definition)))]
        found += [Replica(service, *pair) for pair in zip(nodes.get(service, names), names, strict=True)]
    for replica in found:
        for name in {replica.name, pod_of(replica.name)} & project.services.keys() - {replica.service}:
            raise UsageError(
                f"system: {project.files[0].name}: the name {name!r} is needed for a container of "
                f"{replica.service}; rename that service"
            )
    return found


def pod_of(name: str) -> str:
    return f"{name}--pod"


def assertions_file(nodes: Path, node: str) -> Path:
    return nodes / node / sdk_output.FILE


def rewrite(project: Project, containers: Sequence[Replica], run: Private) -> dict[str, Any]:
    """Return the model of the run's own project."""
    model = deepcopy({key: project.model.get(key, {}) for key in ("volumes", "secrets", "configs", "models")})
    model = {"name": run.name, "services": {}, "networks": _networks(project, run), **model}
    for name, volume in model["volumes"].items():
        model["volumes"][name] = _volume(project, name, volume or {}, run)
    images, copies = _built_images(project), _copies(project)
    model["volumes"] |= {name: {"labels": dict(run.labels)} for name in copies.values()}
    for replica in containers:
        service = deepcopy(project.services[replica.service])
        if service.get("network_mode", "bridge") in ("bridge", "default"):
            model["services"][pod_of(replica.name)] = _pod(project, replica, service, run)
            service["network_mode"] = f"service:{pod_of(replica.name)}"
        _detach(project, service, run)
        _use_image(replica, service, images)
        _mount(project, replica, service, copies, run)
        _hasten(service.get("healthcheck") or {})
        needs = service.get("depends_on", {})
        service["depends_on"] = {r.name: needs[r.service] for r in containers if r.service in needs}
        model["services"][replica.name] = service
    for pod in [service for service in model["services"].values() if service["image"] == run.pod_image][:1]:
        pod["volumes"] = _copy_mounts(copies)
    return {key: value for key, value in model.items() if value}


def _networks(project: Project, run: Private) -> dict[str, Any]:
    """Make each network a new IPv4 bridge. None is internal, as pods publish a port; they block outbound traffic."""
    networks = {"default": {}, **project.model.get("networks", {})}
    keeps = project.has_fixed_addresses
    return {
        name: {"labels": dict(run.labels), "enable_ipv6": False}
        | ({"ipam": network["ipam"]} if keeps and network and "ipam" in network else {})
        for name, network in networks.items()
    }


def _volume(project: Project, name: str, volume: dict[str, Any], run: Private) -> dict[str, Any]:
    """Keep an outside volume only if it is read-only or allowed for all who mount it. Others are new and empty."""
    is_outside = safety.is_outside(volume)
    is_kept = is_outside and all(
        project.settings.allows(safety.EXTERNAL_VOLUMES, user) or safety.is_only_read(mount, volume)
        for user, service in project.services.items()
        for mount in service.get("volumes", ())
        if mount.get("source") == name
    )
    if is_kept and volume.get("external"):
        return volume
    drivers: dict[str, Any] = {key: volume[key] for key in ("driver", "driver_opts") if key in volume}
    return {"labels": dict(run.labels), **(drivers if is_kept or not is_outside else {})}


def _pod(project: Project, replica: Replica, service: dict[str, Any], run: Private) -> dict[str, Any]:
    """Move a replica's network settings from ``service`` to its pod, and return the pod."""
    pod = {key: service.pop(key) for key in OF_POD if key in service}
    sysctls = service.get("sysctls", {})
    linked = (link.partition(":") for other in project.services.values() for link in other.get("links", ()))
    names = [
        *(replica.service, replica.node, service.get("container_name"), pod.get("hostname")),
        f"{project.model['name']}-{replica.service}-{replica.name.removeprefix(replica.service)[2:] or 1}",
        *(alias for target, _, alias in linked if target == replica.service),
    ]
    for key in [key for key in sysctls if key.endswith(".disable_ipv6")]:
        del sysctls[key]  # the outbound filter is for IPv4, so the interfaces must stay without IPv6
    networks = {name: at or {} for name, at in (service.pop("networks", None) or {"default": {}}).items()}
    for at in networks.values():
        at.pop("ipv6_address", None)
        at["aliases"] = list(dict.fromkeys(filter(None, [*names, *at.get("aliases", ())])))
    if not may_leave(project, replica.service):
        pod["dns"] = [agent.NAME_SERVER]  # or the engine would look up outside names on the service's behalf
    return pod | {
        "image": run.pod_image,
        "pull_policy": "never",
        "entrypoint": ["python3", "-IS", AGENT],
        "environment": {agent.TOKEN: run.token},
        "labels": dict(run.labels),
        "networks": networks,
        "sysctls": {key: sysctls.pop(key) for key in list(sysctls) if key.startswith("net.")},
        "ports": [{"target": agent.PORT, "host_ip": "127.0.0.1"}],
        "cap_add": ["NET_ADMIN"],
        "devices": ["/dev/net/tun"] if run.needs_tun else [],
    }


def may_leave(project: Project, service: str) -> bool:
    """Return whether a service may connect to the outside. It cannot if all its networks are internal."""
    networks = project.model.get("networks", {})
    own = project.services[service].get("networks") or ("default",)
    is_routed = any(not (networks.get(name) or {}).get("internal") for name in own)
    return is_routed and project.settings.allows(safety.OUTBOUND, service)


def _detach(project: Project, service: dict[str, Any], run: Private) -> None:
    """Remove what would collide with a running copy, or make it known outside."""
    for key in DROPPED:
        service.pop(key, None)
    (service.get("deploy") or {}).pop("replicas", None)
    # A proxy such as Traefik sends real traffic to any container with its labels. Keep them for the stack's own one.
    is_read = any(map(safety.sees_engine, project.services.values()))
    service["labels"] = {**(service.get("labels", {}) if is_read else {}), **run.labels}
    if not is_read:
        service.get("build", {}).pop("labels", None)  # a container inherits those of its image
    service["logging"] = {"driver": "json-file"}
    service["environment"] = {**service.get("environment", {}), sdk_output.VARIABLE: ASSERTIONS}


def _built_images(project: Project) -> dict[str, str]:
    """Map the names of built images to tags of our own. They are the same in every run, and so is the build cache."""
    images = {}
    for name, service in project.services.items():
        if "build" in service:
            digest = blake2b(msgspec.json.encode(service["build"], order="sorted"), digest_size=8).hexdigest()
            own = _tagged(service.get("image", f"{project.model['name']}-{name}"))
            images[name] = images[own] = f"splitbrain-build:{digest}"
    return images


def _tagged(image: str) -> str:
    return image if ":" in image.rpartition("/")[2] else f"{image}:latest"


def _use_image(replica: Replica, service: dict[str, Any], images: Mapping[str, str]) -> None:
    """Use our own tag for a built image, and build it only once. Not even a pull replaces a user's image."""
    built = images.get(replica.service if "build" in service else _tagged(service.get("image", "")))
    if built is None:
        service["pull_policy"] = "never" if service.get("pull_policy") == "never" else "missing"
        return
    build = service.pop("build", None)
    service |= {"image": built, "pull_policy": "never"}
    if build and replica.name == next(name for name, image in images.items() if image == built):
        service["build"] = {
            key: value for key, value in build.items() if key not in ("tags", "cache_to", "pull")
        }


def _copies(project: Project) -> dict[str, str]:
    """Map the sources of bind mounts that are replaced by volumes to the names of these.

    They are the directories that do not exist, which Docker would create, and those that ``isolate`` copies.
    The copy of a socket leads nowhere.
    """
    sources = [
        mount["source"]
        for name, service in project.services.items()
        for mount in service.get("volumes", ())
        if mount["type"] == "bind" and not safety.is_socket(path := host_path(mount["source"]))
        if not project.settings.allows(safety.BIND_MOUNTS, name)
        if not path.exists() or (path.is_dir() and not safety.is_only_read(mount))
    ]
    return {source: f"splitbrain-copy-{number}" for number, source in enumerate(dict.fromkeys(sources))}


def _copy_mounts(copies: Mapping[str, str]) -> list[dict[str, Any]]:
    return [
        mount
        for source, name in copies.items()
        if host_path(source).exists()
        for mount in (
            {"type": "bind", "source": source, "target": f"{COPIES}/{name}/from", "read_only": True},
            {"type": "volume", "source": name, "target": f"{COPIES}/{name}/to"},
        )
    ]


def _mount(
    project: Project, replica: Replica, service: dict[str, Any], copies: Mapping[str, str], run: Private
) -> None:
    mounts = service.setdefault("volumes", [])
    for mount in mounts:
        volume = project.model.get("volumes", {}).get(mount.get("source")) or {}
        if mount.get("read_only") and safety.is_outside(volume):
            # Even for a read-only mount, the engine fills an empty volume with the image's files.
            mount["volume"] = {**mount.get("volume", {}), "nocopy": True}
        if mount["type"] != "bind" or project.settings.allows(safety.BIND_MOUNTS, replica.service):
            continue
        if mount["source"] in copies:
            mount.pop("bind", None)
            mount |= {"type": "volume", "source": copies[mount["source"]], "volume": {"nocopy": True}}
        else:
            mount["read_only"] = True
    source = str(assertions_file(run.nodes, replica.node)).replace("$", "$$")
    mounts.append({"type": "bind", "source": source, "target": ASSERTIONS})


def _hasten(check: dict[str, Any]) -> None:
    """Run a health check more often, and as many more times, so that it has the same time to succeed."""
    if "test" not in check:
        return
    parts = re.findall(r"([\d.]+)(\D+)", check.get("interval", "30s"))
    interval_s = sum(float(number) * UNITS_S[unit] for number, unit in parts)
    if interval_s > HEALTH_S:
        retries = math.ceil((check.get("retries") or 3) * interval_s / HEALTH_S)
        check |= {"interval": f"{HEALTH_S:g}s", "retries": retries}
