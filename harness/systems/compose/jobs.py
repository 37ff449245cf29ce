"""Tells which services may be one-shot jobs, although nothing awaits them and the user has not named them."""

from __future__ import annotations

import re
from typing import Any

from harness.systems.compose.project import Project, tcp_ports

NAME = re.compile(
    r"(?:^|[-_.]|db)(?:migrat(?:e|ions?|or)|seed(?:er|s)?|init|setup|bootstrap|fixtures|flyway|liquibase)(?:$|[-_.]|db)",
    re.IGNORECASE,
)
COMMAND = re.compile(r"\b(?:migrate|alembic upgrade|db upgrade|db:(?:prepare|seed|setup))\b[^&;|\n]*$")
"""a command line whose last command is a migration"""


def may_be_job(service: dict[str, Any]) -> bool:
    """Return whether a service stays down after it has succeeded, and has no ports or health check."""
    deployed = ((service.get("deploy") or {}).get("restart_policy") or {}).get("condition")
    restarts = service.get("restart") in ("always", "unless-stopped") or deployed == "any"
    check = service.get("healthcheck") or {}
    is_checked = not check.get("disable") and check.get("test", ["NONE"]) != ["NONE"]
    return not (restarts or is_checked or tcp_ports(service))


def likely_jobs(project: Project) -> list[str]:
    """Return the services that may be jobs, and whose names or commands suggest it. Only a run can confirm that."""
    return [
        name
        for name, service in project.services.items()
        if name not in project.one_shot and may_be_job(service)
        if NAME.search(name) or COMMAND.search(" ".join(service.get("command") or ()).strip())
    ]


def option(names: list[str]) -> str:
    """Return the flag that declares these services as jobs."""
    return f"--option 'compose={{one_shot: [{', '.join(names)}]}}'"
