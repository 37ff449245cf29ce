"""The starter that ``splitbrain init`` writes beside a Compose file."""

from __future__ import annotations

import json
import re
from pathlib import Path

from harness.errors import UsageError
from harness.systems.compose import advertised, builds, jobs, project, safety
from harness.systems.compose.adapter import ComposeAdapter

FILE = "test_stack.py"
NOT_HTTP = frozenset({1025, 1433, 2181, 3306, 4222, 5432, 5672, 6379, 9042, 9092, 11211, 27017})
"""the usual ports of databases and brokers"""
TOOLS = re.compile(
    r"adminer|pgadmin|phpmyadmin|mongo-express|flower|mail(hog|pit|dev)|grafana|prometheus|jaeger|kibana|minio|rabbitmq"
)
"""programs with web pages that often run beside an application"""

HTTP = (
    "from http.client import HTTPConnection, HTTPException",
    """api = HTTPConnection({address}, timeout=2)
    api.request("GET", "/")  # choose a path that your application serves
    response = api.getresponse()
    response.read()
    if response.status >= 400:  # not an assertion, because a request may fail during a fault
        raise HTTPException(f"GET returned {{response.status}} {{response.reason}}")""",
)
TCP = (
    "from select import select\nfrom socket import create_connection",
    """with create_connection({address}.split(":"), 2) as server:
        is_readable = select([server], [], [], 0.1)[0]
        if is_readable and not server.recv(1):
            raise ConnectionError("the server closed the connection")""",
)
"""the imports and the request of a starter, which fails unless the service works"""

STARTER = '''\
"""Fault injection for {name}. Replace the two functions by what your application does and promises."""

from pathlib import Path
{module}

import splitbrain

COMPOSE = Path(__file__).with_name("{name}")


def request(stack, n):
    """Do one thing, such as placing order number n. If it raises an exception, its outcome is unknown."""
    {request}


def recovered(stack, calls):
    """After the last fault, this must become true and stay true. `call.ok` says whether call `call.n` returned."""
    # For example: rows = stack["db"].exec("psql", "-U", "postgres", "-Atc", "SELECT id FROM orders").split()
    # Assert what may take time. For harm that cannot go away, raise splitbrain.Violation("paid twice").
    request(stack, len(calls))


# `splitbrain hunt` and `splitbrain gate` read these too, because splitbrain.toml names this file.
drivers = [request]
eventually = [recovered]
{options}

def test_stack():
    # Other faults: "restart:SERVICE", "pause:SERVICE", "partition:SERVICE/SERVICE", "lose-reply:SERVER/CLIENT"
    faults = ["kill", "lose-reply"]
    splitbrain.run(COMPOSE, checks=__file__, nemesis=faults).assert_valid()
'''


def compose_file(folder: Path) -> Path | None:
    return next((folder / name for name in project.DEFAULT_NAMES if (folder / name).is_file()), None)


def starter(file: Path) -> tuple[dict[str, str], list[str]]:
    """Return the starter by its path, and what the user should know before running it. Raises UsageError."""
    found = project.read(project.files_of(str(file), project.Settings()), project.Settings())
    settings = _settings(found)
    found = project.Project(found.files, settings, found.model)
    service, port = _entrance(found)
    module, request = TCP if port in NOT_HTTP else HTTP
    text = STARTER.format(
        name=file.name,
        module=module,
        request=request.format(address=f'stack["{service}"].address({port})'),
        options=_declaration(settings),
    )
    remarks = [
        f"{name} looks like a one-shot job, so it gets no faults; if it keeps running, remove it from {FILE}"
        for name in settings.one_shot
    ]
    try:
        safety.check(found)
    except UsageError as e:
        remarks.append(f"{str(e).removeprefix('system: ')}. `__splitbrain__` in {FILE} takes the same keys")
    if outer := advertised.redirects(found.services[service]).get(port):
        remarks.append(advertised.warning(service, outer))
    return {FILE: text}, remarks


def _settings(found: project.Project) -> project.Settings:
    """Return the settings that a project seems to need. Permissions are left to the user."""
    likely = jobs.likely_jobs(found)
    has_others = bool(found.services.keys() - found.one_shot - set(likely))
    return project.Settings(
        isolate=any(danger.permission in safety.ISOLATED for danger in safety.dangers(found)),
        one_shot=tuple(likely) if has_others else (),
    )


def _declaration(settings: project.Settings) -> str:
    """Return the line of a starter that states these settings."""
    keys = ['"isolate": True'] if settings.isolate else []
    keys += [f'"one_shot": {json.dumps(settings.one_shot)}'] if settings.one_shot else []
    return f'__splitbrain__ = {{"compose": {{{", ".join(keys)}}}}}\n'


def _entrance(found: project.Project) -> tuple[str, int]:
    """Return the service and port through which a request is most likely to need the user's own code.

    An administration page or a mail catcher would respond even if the application were dead.
    """

    def rank(service: str, port: int) -> tuple[bool, bool, bool]:
        one = found.services[service]
        reached = [name for name in (service, *one.get("depends_on", ())) if name in lasting]
        is_own = any(any(builds.uses(found, name, found.services[name])) for name in reached)
        return port not in NOT_HTTP, not TOOLS.search(f"{service} {one.get('image', '')}"), is_own

    lasting = [group.name for group in ComposeAdapter(found, None).groups]
    ports = [(name, port) for name in lasting for port in project.tcp_ports(found.services[name])]
    return max(ports, key=lambda pair: rank(*pair), default=(lasting[0], 80))
