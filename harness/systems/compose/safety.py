"""Refuses the parts of a Compose project through which a test could damage the user's own data or machine."""

from __future__ import annotations

import os
import stat
from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import Any, NamedTuple

import yaml

from harness.errors import UsageError, nearest
from harness.systems.compose import builds
from harness.systems.compose.known_keys import unknown_keys
from harness.systems.compose.project import Project, host_path
from splitbrain_io.english import count

OUTBOUND = "outbound"
BIND_MOUNTS, EXTERNAL_VOLUMES = "bind-mounts", "external-volumes"
HOST_NETWORK, PRIVILEGED = "host-network", "privileged"
PERMISSIONS = (OUTBOUND, BIND_MOUNTS, EXTERNAL_VOLUMES, HOST_NETWORK, PRIVILEGED)
ISOLATED = (BIND_MOUNTS, EXTERNAL_VOLUMES)
"""the dangers that the setting ``isolate`` removes"""
CAPABILITIES = frozenset(
    {"ALL", "NET_ADMIN", "SYS_ADMIN", "SYS_MODULE", "SYS_RAWIO", "SYS_TIME", "SYS_BOOT", "DAC_READ_SEARCH"}
)
"""capabilities with which a service can lift the outbound block or change the machine"""
SOCKETS = (Path("/run/docker.sock"), Path("/var/run/docker.sock"))
PRIVATE_MODES = ("", "bridge", "default", "none", "service")
"""the kinds of ``network_mode`` that stay inside the test. Any other word names a network of the engine"""
ENTRIES = 5000
"""how many entries of a mounted directory are searched for a socket, beginning with the shallowest"""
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
        if service and service not in project.model["services"]:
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
    services, needed = project.services, builds.needed(project)
    only_built = {name: {"build": needed[name].section} for name in needed if name not in services}
    return [
        danger
        for name, service in (services | only_built).items()
        for danger in _of_service(project, name, service)
        if not settings.allows(danger.permission, name)
        if not (settings.isolate and danger.permission in ISOLATED)
    ]


def is_outside(volume: dict[str, Any]) -> bool:
    """Return whether a top-level volume holds data that outlive the project: it is external, or a device."""
    options = volume.get("driver_opts", {})
    is_mounted = "device" in options and (options.get("type") != "tmpfs" or "bind" in options.get("o", ""))
    return bool(volume.get("external")) or is_mounted or volume.get("driver", "local") != "local"


def is_socket(source: Path) -> bool:
    """Return whether a bind mount gives access to a socket, which even a read-only mount does."""
    is_named_so = source.suffix == ".sock" or any(socket.is_relative_to(source) for socket in SOCKETS)
    return is_named_so or stat.S_ISSOCK(_mode(source))


def is_missing(source: Path) -> bool:
    """Return whether the source of a bind mount is known not to exist."""
    return not _mode(source)


def may_be_directory(source: Path) -> bool:
    return stat.S_ISDIR(_mode(source))


def _mode(source: Path) -> int:
    """Return a path's mode; 0 if it does not exist. One that only the engine can reach counts as a directory."""
    try:
        return source.stat().st_mode
    except PermissionError:
        return stat.S_IFDIR
    except OSError:
        return 0


def socket_in(directory: Path) -> Path | None:
    """Return a socket below a directory, such as that of the user's own database in ``/run/postgresql``."""
    return next((path for path in islice(_walk(directory), ENTRIES) if _is_own_socket(path)), None)


def _is_own_socket(path: Path) -> bool:
    with suppress(OSError):
        return stat.S_ISSOCK(path.lstat().st_mode)
    return False


def _walk(directory: Path) -> Iterator[Path]:
    """Yield what is below a directory, level by level, without following links."""
    waiting = deque([directory])
    while waiting:
        with suppress(OSError), os.scandir(waiting.popleft()) as entries:
            for entry in entries:
                yield Path(entry.path)
                if entry.is_dir(follow_symlinks=False):
                    waiting.append(Path(entry.path))


def is_only_read(mount: dict[str, Any], volume: dict[str, Any] | None = None) -> bool:
    """Return whether a mount, of a path or of this volume, is read-only and has no socket to write through."""
    source = mount["source"] if volume is None else volume.get("driver_opts", {}).get("device", "")
    path = host_path(source)
    return bool(mount.get("read_only")) and not (path.is_absolute() and (is_socket(path) or socket_in(path)))


def sees_engine(service: dict[str, Any]) -> bool:
    """Return whether a service may be talking to the Docker engine, and so reading containers' labels."""
    binds = (mount["source"] for mount in service.get("volumes", ()) if mount["type"] == "bind")
    return bool(service.get("use_api_socket")) or any(is_socket(host_path(source)) for source in binds)


def reads_labels(project: Project) -> bool:
    """Return whether the stack needs its labels. Otherwise a proxy such as Traefik would send it real traffic."""
    return any(map(sees_engine, project.services.values()))


def _of_service(project: Project, name: str, service: dict[str, Any]) -> Iterator[Danger]:
    own = [*_privileges(name, service), *_mounts(project, name, service)]
    yield from own
    for step in service.get("pre_start", ()):
        for danger in (*_privileges(name, step), *_mounts(project, name, step)):
            if danger not in own:  # a step inherits most keys from its service
                what, word = f"has a `pre_start` step that {danger.what}", danger.word or danger.path[-1]
                yield Danger(danger.permission, name, what, ("services", name, "pre_start"), word)
    for key, *inner in unknown_keys(service):
        what = f"has the key `{'.'.join((key, *inner))}`, which Splitbrain does not know and so cannot check"
        word = "" if key == "build" else "".join(inner)
        yield Danger(PRIVILEGED, name, what, ("services", name, key), word)


def _privileges(name: str, service: dict[str, Any]) -> Iterator[Danger]:
    def danger(permission: str, key: str, what: str) -> Danger:
        return Danger(permission, name, what, ("services", name, key))

    if (mode := service.get("network_mode", "")).partition(":")[0] not in PRIVATE_MODES:
        what = f"has `network_mode: {mode}`, which reaches outside the test"
        yield danger(HOST_NETWORK, "network_mode", what)
    for key in ("pid", "ipc", "cgroup", "userns_mode"):
        if str(value := service.get(key, "")).partition(":")[0] in ("host", "container"):
            yield danger(PRIVILEGED, key, f"has `{key}: {value}`, which reaches outside the test")
    for key in ("privileged", "devices", "device_cgroup_rules", "use_api_socket", "provider", "models"):
        if service.get(key):
            yield danger(PRIVILEGED, key, f"has `{key}`, which gives it access to this machine")
    for key in ("build", "post_start"):
        steps = [service.get(key, {})] if key == "build" else service.get(key, ())
        if any(
            step.get("privileged") or "security.insecure" in step.get("entitlements", ()) for step in steps
        ):
            yield danger(PRIVILEGED, key, f"has a privileged `{key}`, which gives it access to this machine")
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
        verb = "can connect to a socket in" if mount.get("read_only") else "can write to"
        if mount["type"] != "bind":
            volume = project.model.get("volumes", {}).get(source) or {}
            if is_outside(volume) and not is_only_read(mount, volume):
                yield Danger(EXTERNAL_VOLUMES, name, f"{verb} the external volume {source}", *where)
        elif is_socket(path := host_path(source)):
            yield Danger(PRIVILEGED, name, f"mounts {path}, which gives it access to this machine", *where)
        elif not is_missing(path) and not is_only_read(mount):
            yield Danger(BIND_MOUNTS, name, f"{verb} {path}", *where)
    for kind in ("secrets", "configs"):  # their files are bind mounts too
        for source in (used["source"] for used in service.get(kind, ())):
            file = project.model.get(kind, {}).get(source, {}).get("file")
            if file and (is_socket(path := host_path(file)) or socket_in(path)):
                what = f"mounts {path}, which gives it access to this machine"
                yield Danger(PRIVILEGED, name, what, ("services", name, kind), source)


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
        root = yaml.compose(file.read_bytes()) if depth else None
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
