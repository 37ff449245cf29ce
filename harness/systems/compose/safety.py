"""Refuses the parts of a Compose project through which a test could damage the user's own data or machine."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

import yaml

from harness.errors import UsageError, nearest
from harness.systems.compose.project import Project
from nemeses.phrases import count

OUTBOUND = "outbound"
BIND_MOUNTS, EXTERNAL_VOLUMES = "bind-mounts", "external-volumes"
HOST_NETWORK, PRIVILEGED = "host-network", "privileged"
PERMISSIONS = (OUTBOUND, BIND_MOUNTS, EXTERNAL_VOLUMES, HOST_NETWORK, PRIVILEGED)
ISOLATED = (BIND_MOUNTS, EXTERNAL_VOLUMES)
"""the dangers that the setting ``isolate`` removes"""
CAPABILITIES = frozenset({"ALL", "NET_ADMIN", "SYS_ADMIN", "SYS_MODULE", "SYS_RAWIO", "SYS_TIME", "SYS_BOOT"})
"""capabilities with which a service can lift the outbound block or change the machine"""
SOCKETS = (Path("/run/docker.sock"), Path("/var/run/docker.sock"))
DEPTH = 10
"""how many ``include`` and ``extends`` are followed in search of a line"""


class Danger(NamedTuple):
    """Something that needs a permission. ``path`` leads to it in the YAML, and ``word`` finds it in a list there."""

    permission: str
    service: str
    what: str
    path: tuple[str, ...]
    word: str = ""


def check(project: Project) -> None:
    """Raise UsageError, with the first line at fault and the option that accepts all of them."""
    settings = project.settings
    for entry in settings.allow:
        permission, _, service = entry.partition(":")
        if permission not in PERMISSIONS:
            raise UsageError(
                f"options.compose.allow: unknown {permission!r}{nearest(permission, PERMISSIONS)}"
            )
        if service and service not in project.services:
            raise UsageError(
                f"options.compose.allow: unknown service {service!r}{nearest(service, project.services)}"
            )
    found = dangers(project)
    if not found:
        return
    first = found[0]
    needed = dict.fromkeys(f"{d.permission}:{d.service}" for d in found if d.permission not in ISOLATED)
    isolated = dict.fromkeys(d.permission for d in found if d.permission in ISOLATED)
    option = [f"allow: [{', '.join((*settings.allow, *needed))}]"] if needed or settings.allow else []
    option += ["isolate: true"] if isolated or settings.isolate else []
    more = f" (and {count(len(found) - 1, 'more reason')})" if found[1:] else ""
    real = f"; `isolate` uses copies and empty volumes, and allowing {', '.join(isolated)} the real data"
    raise UsageError(
        f"system: {locate(project.files, first.path, first.word)}: {first.service} {first.what}{more}. "
        f"To run it, use --option 'compose={{{', '.join(option)}}}'{real if isolated else ''}"
    )


def dangers(project: Project) -> list[Danger]:
    """Return the dangers that the project's settings neither allow nor remove."""
    settings = project.settings
    return [
        danger
        for name, service in project.services.items()
        for danger in (*_privileges(name, service), *_mounts(project, name, service))
        if not settings.allows(danger.permission, name)
        if not (settings.isolate and danger.permission in ISOLATED)
    ]


def is_outside(volume: dict[str, Any]) -> bool:
    """Return whether a top-level volume holds data that outlive the project: it is external, or a device."""
    options = volume.get("driver_opts", {})
    is_mounted = "device" in options and options.get("type") != "tmpfs"
    return bool(volume.get("external")) or is_mounted or volume.get("driver", "local") != "local"


def is_socket(source: Path) -> bool:
    """Return whether a bind mount gives access to a socket, which even a read-only mount does."""
    return source.suffix == ".sock" or source.is_socket() or any(s.is_relative_to(source) for s in SOCKETS)


def _privileges(name: str, service: dict[str, Any]) -> Iterator[Danger]:
    def danger(permission: str, key: str, what: str) -> Danger:
        return Danger(permission, name, what, ("services", name, key))

    for key in ("network_mode", "pid", "ipc", "cgroup", "userns_mode"):
        if str(value := service.get(key, "")).partition(":")[0] in ("host", "container"):
            permission = HOST_NETWORK if key == "network_mode" else PRIVILEGED
            yield danger(permission, key, f"has `{key}: {value}`, which reaches outside the test")
    for key in ("privileged", "devices", "use_api_socket", "provider", "models"):
        if service.get(key):
            yield danger(PRIVILEGED, key, f"has `{key}`, which gives it access to this machine")
    for capability in service.get("cap_add", ()):
        if capability.upper().removeprefix("CAP_") in CAPABILITIES:
            yield danger(
                PRIVILEGED, "cap_add", f"has the capability {capability}, which reaches outside the test"
            )
    for source in service.get("volumes_from", ()):
        if source.startswith("container:"):
            yield danger(PRIVILEGED, "volumes_from", f"uses the volumes of {source}")


def _mounts(project: Project, name: str, service: dict[str, Any]) -> Iterator[Danger]:
    for mount in service.get("volumes", ()):
        source, where = mount.get("source", ""), (("services", name, "volumes"), mount["target"])
        is_bind = mount["type"] == "bind"
        if is_bind and is_socket(Path(source)):
            yield Danger(PRIVILEGED, name, f"mounts {source}, which gives it access to this machine", *where)
        elif mount.get("read_only"):
            continue
        elif is_bind and Path(source).exists():
            yield Danger(BIND_MOUNTS, name, f"can write to {source}", *where)
        elif not is_bind and is_outside(project.model.get("volumes", {}).get(source) or {}):
            yield Danger(EXTERNAL_VOLUMES, name, f"can write to the external volume {source}", *where)


def locate(files: Sequence[Path], path: Sequence[str], word: str = "") -> str:
    """Return ``FILE:LINE`` of the last definition of ``path``, or of the item in it that contains ``word``."""
    for file in reversed(files):
        for source, key, value in _definitions(file, path, DEPTH):
            items = [item for item in value.value if word in yaml.serialize(item)] if word else [key]
            if items:
                return f"{source.name}:{items[0].start_mark.line + 1}"
    return files[0].name


def _definitions(file: Path, path: Sequence[str], depth: int) -> Iterator[tuple[Path, Any, Any]]:
    """Yield the file and the YAML key and value of each definition of ``services.NAME.KEY``."""
    root = None
    with suppress(OSError, ValueError, yaml.YAMLError):
        root = yaml.compose(file.read_text()) if depth else None
    section, name, key = path
    for _, service in _entries(_value(root, section), name):
        yield from ((file, *entry) for entry in _entries(service, key))
        if (base := _value(service, "extends")) is not None:
            other, parent = _value(base, "file"), _value(base, "service") or base
            there = file if other is None else file.parent / other.value
            yield from _definitions(there, (section, parent.value, key), depth - 1)
    for included in getattr(_value(root, "include"), "value", ()):
        if isinstance(place := (_value(included, "path") or included).value, str):
            yield from _definitions(file.parent / place, path, depth - 1)


def _value(node: Any, key: str) -> Any:
    return next((value for _, value in _entries(node, key)), None)


def _entries(node: Any, key: str) -> Iterator[tuple[Any, Any]]:
    """Yield the entries of a YAML mapping with this key: its own, then those that ``<<`` merges into it."""
    if isinstance(node, yaml.MappingNode):
        yield from (entry for entry in node.value if entry[0].value == key)
        for merged in (value for name, value in node.value if name.value == "<<"):
            for one in merged.value if isinstance(merged, yaml.SequenceNode) else [merged]:
                yield from _entries(one, key)
