"""Finds Kafka brokers that send their clients on to a port of this machine, which a run does not publish."""

from __future__ import annotations

import re
from typing import Any

SETTING = re.compile(r"(?:advertised[._]listeners|advertise-kafka-addr)[=\s]+((?:,\s+|\S)+)", re.IGNORECASE)
LOOPBACK = re.compile(r"(?<![\w.-])(?:localhost|127\.0\.0\.1):(\d+)")


def redirects(service: dict[str, Any]) -> dict[int, int]:
    """Map a broker's ports to those of this machine that it advertises for them."""
    variables = (f"{name}={value}" for name, value in service.get("environment", {}).items())
    text = " ".join((*variables, *(service.get("entrypoint") or ()), *(service.get("command") or ())))
    advertised = {port for value in SETTING.findall(text) for port in LOOPBACK.findall(value)}
    published = ((port["target"], str(port.get("published"))) for port in service.get("ports", ()))
    return {inner: int(outer) for inner, outer in published if outer in advertised}


def warning(name: str, port: int) -> str:
    return (
        f"{name} sends Kafka clients on to localhost:{port}, which is not the run's broker; "
        f'run the client inside the stack, with stack["{name}"].exec(...)'
    )
