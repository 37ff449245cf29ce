"""Rewrites a resolved Compose project so that it is private to one run, with a pod for each replica.

Only what concerns names, networks, ports, volumes and built images changes. All other keys reach Compose as they are.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from pathlib import Path, PurePosixPath
from typing import Any, NamedTuple

from harness.errors import UsageError
from harness.live.compose.copies import copied, real_source
from harness.live.compose.images import Images
from harness.live.compose.service_pod import COPIES
from harness.live.containers.log_copy import ROTATION
from harness.live.third_party import agent, sdk_output
from harness.live.third_party.pod import ENTRYPOINT
from harness.systems.compose import safety
from harness.systems.compose.project import OF_POD, Project, entries_of, replicas, with_steps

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
ASSERTIONS = "/splitbrain-assertions.jsonl"
ENGINE_NAME_SERVER = "127.0.0.11"
HEALTH_S = 2.0
"""the longest interval between health checks; with the usual 10 to 30 s, runs would mostly wait"""
USUAL_HEALTH_S, USUAL_START_HEALTH_S = 30.0, 5.0
"""the engine's default intervals, after and within the start period"""
UNITS_S = {"h": 3600.0, "m": 60.0, "s": 1.0, "ms": 1e-3, "us": 1e-6, "µs": 1e-6, "ns": 1e-9}
RUN_MARK = "SPLITBRAIN_NODES"
"""a variable of each pod, by which the run's resource meter recognizes it"""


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
    pod_platform: str = ""
    """that of the pods' image, which DOCKER_DEFAULT_PLATFORM must not override"""
    engine_root: str = "/var/lib/docker"
    """where the engine keeps its volumes, on its own machine"""
    shared: Path | None = None
    """a directory that the engine can mount in place of ``nodes``"""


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


def rewrite(
    project: Project, containers: Sequence[Replica], run: Private, copies: Mapping[Path, str] | None = None
) -> dict[str, Any]:
    """Return the model of the run's own project. Its images must have been built, as ``Images`` describes.

    ``copies`` is what ``copied`` returns, if the project shares these with another version.
    """
    model = deepcopy({key: project.model.get(key, {}) for key in ("volumes", "secrets", "configs", "models")})
    model = {"name": run.name, "services": {}, "networks": _networks(project, run), **model}
    for name, volume in model["volumes"].items():
        model["volumes"][name] = _volume(project, name, volume or {}, run)
    images = Images(project)
    copies = copied(project) if copies is None else copies
    model["volumes"] |= {name: {"labels": dict(run.labels)} for name in copies.values()}
    for replica in containers:
        service = deepcopy(project.services[replica.service])
        if service.get("network_mode", "bridge") in ("bridge", "default"):
            model["services"][pod_of(replica.name)] = _pod(project, replica, service, run)
            service["network_mode"] = f"service:{pod_of(replica.name)}"
        _detach(project, service, run)
        images.use(replica.service, service)
        for step in service.get("pre_start", ()):
            _confine_step(project, step, service)
        for container in with_steps(service):
            _mount(project, replica, container, copies, run)
        service["volumes"] = [*service.get("volumes", ()), _assertions_mount(replica, run)]
        _hasten(service.get("healthcheck") or {})
        needs = service.get("depends_on", {})
        service["depends_on"] = {r.name: needs[r.service] for r in containers if r.service in needs}
        model["services"][replica.name] = service
    _join_pods(model["services"])
    _name_pods_of_steps(model["services"], run)
    for pod in [service for service in model["services"].values() if service["image"] == run.pod_image][:1]:
        pod["volumes"] = _copy_mounts(copies)
    return {key: value for key, value in model.items() if value}


def _join_pods(services: dict[str, Any]) -> None:
    """Make a service that shares another's network join that one's pod, which the network belongs to."""
    for container in (container for service in services.values() for container in with_steps(service)):
        mode = container.get("network_mode", "")
        while mode.startswith("service:"):
            container["network_mode"] = mode
            mode = services.get(mode.removeprefix("service:"), {}).get("network_mode", "")


def _name_pods_of_steps(services: dict[str, Any], run: Private) -> None:
    """Make a service with steps join its pod by a container's name. Compose 5.5 resolves no service for a step."""
    for service in services.values():
        kind, _, pod = service.get("network_mode", "").partition(":")
        if kind == "service" and service.get("pre_start") and pod in services:
            services[pod]["container_name"] = f"{run.name}-{pod}-1"
            service["network_mode"] = f"container:{services[pod]['container_name']}"
            service["depends_on"][pod] = {"condition": "service_started"}


def _networks(project: Project, run: Private) -> dict[str, Any]:
    """Make each network a new IPv4 bridge. None is internal, as pods publish a port; they block outbound traffic."""
    networks = {"default": {}, **project.model.get("networks", {})}
    keeps = project.has_fixed_addresses
    return {
        name: {"name": f"{run.name}-{name}", "labels": dict(run.labels), "enable_ipv6": False}
        | ({"ipam": network["ipam"]} if keeps and network and "ipam" in network else {})
        for name, network in networks.items()
    }


def _volume(project: Project, name: str, volume: dict[str, Any], run: Private) -> dict[str, Any]:
    """Keep an outside volume only if it is read-only or allowed for all who mount it. Others are new and empty."""
    is_outside = safety.is_outside(volume)
    is_kept = is_outside and all(
        project.settings.allows(safety.EXTERNAL_VOLUMES, user) or safety.is_only_read(mount, volume)
        for user, service in project.services.items()
        for mount in entries_of(service, "volumes")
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
    for network, at in networks.items():
        at.pop("ipv6_address", None)
        aliases = list(dict.fromkeys(filter(None, [*names, *at.get("aliases", ())])))
        at["aliases"] = [*aliases, *(f"{alias}.{_engine_name(project, network)}" for alias in aliases)]
    if not may_leave(project, replica.service):
        pod["dns"] = _name_servers(project, pod.get("dns", ()))
    if run.pod_platform:
        pod["platform"] = run.pod_platform
    return pod | {
        "image": run.pod_image,
        "pull_policy": "never",
        "entrypoint": list(ENTRYPOINT),
        "environment": {agent.TOKEN: run.token, RUN_MARK: _literal(run.nodes)},
        "labels": dict(run.labels),
        "networks": networks,
        "sysctls": {key: sysctls.pop(key) for key in list(sysctls) if key.startswith("net.")},
        "ports": [{"target": agent.PORT, "host_ip": "127.0.0.1"}],
        "cap_add": ["NET_ADMIN", "NET_RAW"],
        "devices": ["/dev/net/tun"] if run.needs_tun else [],
    }


def _engine_name(project: Project, network: str) -> str:
    """Return the name that Compose gives a network outside a run. Names also resolve with it as a suffix."""
    defined = project.model.get("networks", {}).get(network) or {}
    return str(defined.get("name") or f"{project.model['name']}_{network}")


def _name_servers(project: Project, given: Sequence[str]) -> list[str]:
    """Replace all name servers outside the stack by the pod's own, or the engine would look up outside names."""
    networks = (at for service in project.services.values() for at in service.get("networks", {}).values())
    inside = {at.get("ipv4_address") for at in networks if at}
    servers = [at if at in inside or _is_in_pod(at) else agent.NAME_SERVER for at in given]
    return list(dict.fromkeys(servers)) or [agent.NAME_SERVER]


def _is_in_pod(name_server: str) -> bool:
    return name_server.startswith("127.") and name_server != ENGINE_NAME_SERVER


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
    service["labels"] = {**(service.get("labels", {}) if safety.reads_labels(project) else {}), **run.labels}
    # A terminal's log is copied only when its container exits, so the engine must keep all of it.
    service["logging"] = {"driver": "json-file", "options": {} if service.get("tty") else dict(ROTATION)}
    service["environment"] = {**service.get("environment", {}), sdk_output.VARIABLE: ASSERTIONS}


def _confine_step(project: Project, step: dict[str, Any], service: dict[str, Any]) -> None:
    """Make a ``pre_start`` step inherit the network, labels and logging of its rewritten service.

    Keys are only removed or changed, because before Compose 5.6 a step may have few of them.
    """
    if step.get("network_mode", "bridge") in ("bridge", "default"):
        for key in ("network_mode", "networks", *OF_POD):
            step.pop(key, None)
        for key in [key for key in step.get("sysctls", ()) if key.startswith("net.")]:
            del step["sysctls"][key]
    for key in (*DROPPED, *([] if safety.reads_labels(project) else ["labels"])):
        step.pop(key, None)
    if step.get("pull_policy", "never") != "never":
        step["pull_policy"] = service["pull_policy"] if step.get("image") == service["image"] else "missing"


def _literal(path: object) -> str:
    """Write a path so that Compose finds no variable in it."""
    return str(path).replace("$", "$$")


def _copy_mounts(copies: Mapping[Path, str]) -> list[dict[str, Any]]:
    return [
        mount
        for source, name in copies.items()
        if not safety.is_missing(source)
        for mount in (
            {
                "type": "bind",
                "source": _literal(source),
                "target": f"{COPIES}/{name}/from",
                "read_only": True,
            },
            {"type": "volume", "source": name, "target": f"{COPIES}/{name}/to"},
        )
    ]


def _mount(
    project: Project, replica: Replica, service: dict[str, Any], copies: Mapping[Path, str], run: Private
) -> None:
    mounts = service.get("volumes", [])
    for mount in list(mounts):
        volume = project.model.get("volumes", {}).get(mount.get("source")) or {}
        if mount.get("read_only") and safety.is_outside(volume):
            # Even for a read-only mount, the engine fills an empty volume with the image's files.
            mount["volume"] = {**mount.get("volume", {}), "nocopy": True}
        if mount["type"] != "bind" or project.settings.allows(safety.BIND_MOUNTS, replica.service):
            continue
        source = real_source(mount)
        if root := next((path for path in copies if source.is_relative_to(path)), None):
            mount.pop("bind", None)
            mount.update(_part_of_copy(copies[root], source.relative_to(root), run))
        else:
            mount["read_only"] = True
            mounts += _copies_below(mount, service, copies)


def _assertions_mount(replica: Replica, run: Private) -> dict[str, Any]:
    file = _literal(assertions_file(run.shared or run.nodes, replica.node))
    return {"type": "bind", "source": file, "target": ASSERTIONS, "bind": {"create_host_path": False}}


def _part_of_copy(volume: str, part: Path, run: Private) -> dict[str, Any]:
    """Return the keys that mount a path in a volume. Engines before 26 have no ``subpath``."""
    if part == Path():
        return {"type": "volume", "source": volume, "volume": {"nocopy": True}}
    source = PurePosixPath(run.engine_root, "volumes", f"{run.name}_{volume}", "_data", part)
    # With this option the path need not exist until the container starts, which is after the copying.
    return {"type": "bind", "source": _literal(source), "bind": {"create_host_path": True}}


def _copies_below(
    mount: dict[str, Any], service: dict[str, Any], copies: Mapping[Path, str]
) -> Iterator[dict[str, Any]]:
    """Yield the mounts that show copies in their places below a read-only mount, unless other mounts hide these."""
    source, top = real_source(mount), PurePosixPath(mount["target"])
    targets = [*(one["target"] for one in service["volumes"]), *service.get("tmpfs", ())]
    inner = [at for one in targets if top in (at := PurePosixPath(one.partition(":")[0])).parents]
    for path, name in copies.items():
        if source in path.parents and not safety.is_missing(path):
            target = top / _literal(path.relative_to(source))
            if not any(map(target.is_relative_to, inner)):
                volume = {"type": "volume", "source": name, "volume": {"nocopy": True}}
                yield volume | {"target": str(target), "read_only": True}


def _hasten(check: dict[str, Any]) -> None:
    """Run a health check more often, and as many more times, so that it has the same time to succeed."""
    if "test" not in check:
        return
    parts = re.findall(r"([\d.]+)(\D+)", check.get("interval", "30s"))
    check |= _faster(sum(float(number) * UNITS_S[unit] for number, unit in parts), check.get("retries"))


def hasten_inherited(service: dict[str, Any], actual: Mapping[str, Any]) -> bool:
    """Hasten what a service's health check inherits from its image, and return whether that changed the service.

    ``actual`` is the health check of its container, in which the engine has merged the two.
    """
    if (actual.get("Test") or ["NONE"])[0] == "NONE":
        return False
    changes = _faster(actual.get("Interval", 0) / 1e9 or USUAL_HEALTH_S, actual.get("Retries"))
    if actual.get("StartPeriod") and actual.get("StartInterval", 0) / 1e9 > USUAL_START_HEALTH_S:
        changes |= {"start_interval": f"{HEALTH_S:g}s", "start_period": f"{actual['StartPeriod']}ns"}
    if changes:
        service["healthcheck"] = service.get("healthcheck", {}) | changes
    return bool(changes)


def _faster(interval_s: float, retries: int | None) -> dict[str, Any]:
    if interval_s <= HEALTH_S:
        return {}
    return {"interval": f"{HEALTH_S:g}s", "retries": math.ceil((retries or 3) * interval_s / HEALTH_S)}
