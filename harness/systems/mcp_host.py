"""A TCP listener that starts an MCP server for each connection, like inetd.

Usage: ``python mcp_host.py ADDRESS PORT COMMAND``. The shell runs COMMAND in ``$SPLITBRAIN_DATA``, with the
connection as its standard input and output. This script imports nothing from the project.
"""

import json
import os
import socketserver
import subprocess
import sys
from contextlib import suppress
from typing import Any

INITIALIZE = (
    b'{"jsonrpc": "2.0", "id": 0, "method": "initialize", "params": {"protocolVersion": "2025-06-18", '
    b'"capabilities": {}, "clientInfo": {"name": "splitbrain", "version": "1"}}}\n'
)
EXIT_TIMEOUT_S = 5


def rejection(response: dict[str, Any]) -> str:
    """Describe an error response to ``initialize``; return "" for any other response."""
    if "error" not in response:
        return ""
    revision = json.loads(INITIALIZE)["params"]["protocolVersion"]
    return (
        f"the MCP server rejected `initialize`: {json.dumps(response['error'])}; check that it supports MCP "
        f"{revision}"
    )


def _response(line: bytes) -> dict[str, Any] | None:
    """Return the message in ``line``; None if it is not a JSON object."""
    with suppress(ValueError):
        if isinstance(message := json.loads(line), dict):
            return message
    return None


def check_server_starts(command: list[str], folder: str) -> None:
    """Start the server once, and exit this process with an error unless it accepts ``initialize``."""
    with subprocess.Popen(command, cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as server:
        assert server.stdin is not None
        assert server.stdout is not None
        with suppress(BrokenPipeError):  # the server has exited already
            os.write(server.stdin.fileno(), INITIALIZE)
        answer = server.stdout.readline()
        while "method" in (_response(answer) or ()):  # a notification may come first
            answer = server.stdout.readline()
        server.stdin.close()
        try:
            server.wait(EXIT_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            server.kill()
    if not answer:
        sys.exit(1)  # the server's own error message is in the log
    response = _response(answer)
    if response is None:
        sys.exit(f"expected a response to `initialize`, got {answer[:200]!r}")
    if why := rejection(response):
        sys.exit(why)


def main() -> None:
    address, port, line = sys.argv[1:]
    command = ["/bin/sh", "-c", line]
    folder = os.environ["SPLITBRAIN_DATA"]

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            subprocess.run(command, cwd=folder, stdin=self.request, stdout=self.request, check=False)

    check_server_starts(command, folder)
    socketserver.ThreadingTCPServer.allow_reuse_address = True
    socketserver.ThreadingTCPServer.request_queue_size = 128
    with socketserver.ThreadingTCPServer((address, int(port)), Handler) as host:
        host.serve_forever()


if __name__ == "__main__":
    main()
