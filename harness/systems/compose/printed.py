"""Corrects the output of ``docker compose config`` where Compose would not read it back."""

from __future__ import annotations

from typing import Any

import yaml

NO_JSON = b"SSHKey"
"""in Compose's complaint if a build has an ``ssh`` key with a path, which it can print only as YAML"""
NUMBERS = ("memswap_limit", "mem_swappiness")
"""keys that are printed as strings, although some versions accept their values only as numbers"""


class _Loader(yaml.SafeLoader):
    """Reads as strings the values that Compose does not quote, and to which only YAML 1.1 gives a meaning."""


for _tag in ("value", "merge", "timestamp"):
    _Loader.add_constructor(f"tag:yaml.org,2002:{_tag}", lambda _, node: node.value)


def from_yaml(output: bytes) -> dict[str, Any]:
    """Return the model that Compose has printed as YAML. Raises YAMLError."""
    return dict(yaml.load(output, _Loader))  # noqa: S506 (a SafeLoader)


def corrected(model: dict[str, Any]) -> dict[str, Any]:
    """Make ``model`` valid input with the same meaning, and return it."""
    for service in model.get("services", {}).values():
        build = service.get("build", {})
        for limits in (service.get("ulimits", {}), build.get("ulimits", {})):
            for name, limit in limits.items():
                if isinstance(limit, dict):  # zeros are left out
                    limits[name] = {"soft": 0, "hard": 0} | limit
        service |= {key: int(service[key]) for key in NUMBERS if key in service}
        for devices in service.get("blkio_config", {}).values():
            if isinstance(devices, list):
                devices[:] = [{key.lower(): value for key, value in one.items()} for one in devices]
        if "ssh" in build:  # sorted, because their order changes from call to call
            build["ssh"] = sorted(map(_ssh_key, build["ssh"]))
    return model


def _ssh_key(printed: str) -> str:
    """Turn ``ID: PATH`` into ``ID=PATH``. Compose accepts a bare ID only if it is ``default``."""
    key = printed.replace(": ", "=", 1)
    return key if "=" in key or key == "default" else f"{key}="
