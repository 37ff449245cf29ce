"""Reads a Compose project through ``docker compose config``, which resolves variables, overrides and profiles."""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import Any

import msgspec
import yaml

from harness.errors import UsageError, one_line
from harness.systems.compose import printed
from harness.user_input import decode

SUFFIXES = (".yaml", ".yml")
DEFAULT_NAMES = ("compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml")
"""the files that Compose finds by itself, in its order"""
OVERRIDE_NAMES = (
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
)
"""Compose merges the first of these into the file that it finds, whichever name that has"""
OF_POD = ("hostname", "domainname", "dns", "dns_search", "dns_opt", "extra_hosts", "mac_address")
"""keys that belong to the owner of a network namespace"""
CONFIG_S = 60.0
MISSING = (
    "testing a Compose file needs Docker Compose 2 or later. Install Docker Desktop, Docker's package "
    "docker-compose-plugin, or docker-compose from conda-forge or from Debian 13 or later"
)


class Settings(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The run option ``compose`` (docs/compose.md)."""

    files: tuple[str, ...] = ()
    profiles: tuple[str, ...] = ()
    env_files: tuple[str, ...] = ()
    allow: tuple[str, ...] = ()
    isolate: bool = False
    one_shot: tuple[str, ...] = ()
    stand_ins: tuple[str, ...] = ()
    client: str = ""

    def allows(self, what: str, service: str) -> bool:
        return what in self.allow or f"{what}:{service}" in self.allow


class Project(msgspec.Struct, frozen=True):
    """A resolved project. ``model`` is Compose's output, which contains secrets and is therefore never stored."""

    files: tuple[Path, ...]
    settings: Settings
    model: dict[str, Any]

    @property
    def services(self) -> dict[str, dict[str, Any]]:
        """The services that have at least one replica."""
        return {
            name: service for name, service in self.model.get("services", {}).items() if replicas(service)
        }

    @property
    def one_shot(self) -> frozenset[str]:
        """The services that do one job and exit, such as migrations."""
        awaited = (
            name
            for service in self.services.values()
            for name, need in service.get("depends_on", {}).items()
            if need.get("condition") == "service_completed_successfully"
        )
        return frozenset((*awaited, *self.settings.one_shot))

    @property
    def has_fixed_addresses(self) -> bool:
        """Whether a service has a static IP address, so that the project's subnets must be kept."""
        networks = (at for service in self.services.values() for at in service.get("networks", {}).values())
        return any(at and "ipv4_address" in at for at in networks)

    @property
    def is_exclusive(self) -> bool:
        """Whether two runs at once would collide, on addresses or on something that the user has allowed."""
        return self.has_fixed_addresses or any(not one.startswith("outbound") for one in self.settings.allow)


def is_compose(system: str) -> bool:
    return system.endswith(SUFFIXES)


def replicas(service: dict[str, Any]) -> int:
    return int(service.get("scale", (service.get("deploy") or {}).get("replicas", 1)))


def with_steps(service: dict[str, Any]) -> list[dict[str, Any]]:
    """Return a service and its ``pre_start`` steps, each of which is a container with mounts and privileges."""
    return [service, *service.get("pre_start", ())]


def entries_of(service: dict[str, Any], key: str) -> list[dict[str, Any]]:
    """Return the ``volumes``, ``configs`` or ``secrets`` of a service and of its steps."""
    return [entry for container in with_steps(service) for entry in container.get(key, ())]


def host_path(text: str) -> Path:
    """Return the path that a text of the model names. Compose's output has ``$$`` for each ``$``."""
    return Path(text.replace("$$", "$"))


def tcp_ports(service: dict[str, Any]) -> tuple[int, ...]:
    """Return the container's TCP ports that the service publishes or exposes."""
    published = [port["target"] for port in service.get("ports", ()) if port.get("protocol", "tcp") == "tcp"]
    exposed = [str(port).removesuffix("/tcp") for port in service.get("expose", ())]
    return tuple(dict.fromkeys([*published, *(int(port) for port in exposed if port.isdecimal())]))


def settings_of(given: object) -> Settings:
    return decode(given, Settings, "options.compose", lambda _: Settings.__struct_fields__)


def program() -> tuple[str, ...]:
    """Return the command that runs Docker Compose. Raises UsageError, which says what to install."""
    return _program(os.environ.get("PATH", ""))


@cache
def _program(path: str) -> tuple[str, ...]:
    for name, *words in (("docker", "compose"), ("docker-compose",)):
        if found := shutil.which(name, path=path):
            done = subprocess.run([found, *words, "version", "--short"], capture_output=True, check=False)
            if not done.returncode and not done.stdout.startswith(b"1."):
                return (found, *words)
    raise UsageError(f"system: {MISSING}")


def files_of(system: str, settings: Settings) -> tuple[Path, ...]:
    """Return the project's files. Unless the user lists some, that includes the override that Compose would add."""
    main = Path(system).absolute()
    overrides = [main.with_name(name) for name in OVERRIDE_NAMES if main.name in DEFAULT_NAMES]
    found = [path for path in overrides if os.path.exists(path)][:1]  # noqa: PTH110 (never raises)
    files = (main, *([Path(name).absolute() for name in settings.files] or found))
    for path in files:
        if not os.path.isfile(path):  # noqa: PTH113 (never raises)
            raise UsageError(f"system: {path} does not exist; expected a Compose file")
    return tuple(dict.fromkeys(files))


def read(files: Sequence[Path], settings: Settings) -> Project:
    """Resolve the project. Raises UsageError with Compose's own message."""
    flags = [
        *(f"--file={path}" for path in files),
        *(f"--profile={name}" for name in settings.profiles),
        *(f"--env-file={name}" for name in settings.env_files),
    ]

    def config(form: str) -> subprocess.CompletedProcess[bytes]:
        command = [*program(), *flags, "config", "--format", form]
        return subprocess.run(
            command, stdin=subprocess.DEVNULL, capture_output=True, check=False, timeout=CONFIG_S
        )

    try:
        done = config("json")
        if is_yaml := done.returncode and printed.NO_JSON in done.stderr:
            done = config("yaml")
        if done.returncode:
            raise UsageError(f"system: {files[0].name}: {complaint(done.stderr)}")
        model = printed.from_yaml(done.stdout) if is_yaml else msgspec.json.decode(done.stdout, type=dict)
        return Project(tuple(files), settings, printed.corrected(model))
    except (OSError, subprocess.TimeoutExpired, msgspec.DecodeError, yaml.YAMLError) as e:
        raise UsageError(one_line(f"system: {files[0].name}: docker compose config failed: {e}")) from e


def variable(project: Project, name: str) -> str:
    """Return the value that Compose finds for a variable, which its model may not show. Raises UsageError."""
    service = "splitbrain-variable"
    override = {"services": {service: {"image": service, "environment": [name]}}}
    with tempfile.TemporaryDirectory(prefix="splitbrain-variable-") as directory:
        file = Path(directory, "compose.yaml")
        file.write_bytes(msgspec.json.encode(override))
        model = read([*project.files, file], project.settings).model
    value = model["services"][service].get("environment", {}).get(name)
    if value is None:
        raise UsageError(f"system: {project.files[0].name}: the variable {name} is needed, but not set")
    return str(value).replace("$$", "$")


def complaint(output: bytes) -> str:
    """Return the line in which Compose says why it failed."""
    lines = [line for line in output.decode(errors="replace").splitlines() if line.strip()]
    return one_line(next((line for line in reversed(lines) if "level=warning" not in line), "no output"))
