"""The starter that ``splitbrain init`` writes beside a Compose file."""

from __future__ import annotations

from pathlib import Path

from harness.errors import UsageError
from harness.systems.compose import advertised, project, safety
from harness.systems.compose.adapter import ComposeAdapter

FILE = "test_stack.py"
NOT_HTTP = frozenset({1025, 1433, 2181, 3306, 4222, 5432, 5672, 6379, 9042, 9092, 11211, 27017})
"""the usual ports of databases and brokers"""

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
    request(stack, len(calls))


drivers, eventually = [request], [recovered]  # for `splitbrain hunt --checks test_stack.py`


def test_stack():
    # Other faults: "restart:SERVICE", "pause:SERVICE", "partition:SERVICE/SERVICE", "lose-reply:SERVER/CLIENT"
    faults = ["kill", "lose-reply"]
    splitbrain.run(COMPOSE, drivers=drivers, eventually=eventually, nemesis=faults{options}).assert_valid()
'''


def compose_file(folder: Path) -> Path | None:
    return next((folder / name for name in project.DEFAULT_NAMES if (folder / name).is_file()), None)


def starter(file: Path) -> tuple[dict[str, str], str]:
    """Return the starter by its path, and what stands in the way of running it. Raises UsageError."""
    settings = project.Settings()
    found = project.read(project.files_of(str(file), settings), settings)
    names = [group.name for group in ComposeAdapter(found, None).groups]
    ports = [(name, port) for name in names for port in project.tcp_ports(found.services[name])]
    service, port = next((pair for pair in ports if pair[1] not in NOT_HTTP), (*ports, (names[0], 80))[0])
    address = f'stack["{service}"].address({port})'
    module, request = TCP if port in NOT_HTTP else HTTP
    is_isolated = any(danger.permission in safety.ISOLATED for danger in safety.dangers(found))
    options = ', options={"compose": {"isolate": True}}' if is_isolated else ""
    text = STARTER.format(
        name=file.name, module=module, request=request.format(address=address), options=options
    )
    try:
        safety.check(project.Project(found.files, project.Settings(isolate=True), found.model))
    except UsageError as e:
        return {FILE: text}, str(e)
    outer = advertised.redirects(found.services[service]).get(port)
    return {FILE: text}, advertised.warning(service, outer) if outer else ""
