"""An MCP server over stdio as a system under test: a file with ``server`` and ``invoke`` (docs/mcp.md).

    server = "exec mcp-server-memory"

    def invoke(op, call): ...

This module converts such a file to the form that harness/systems/user_file.py loads. Each node runs mcp_host.py,
which starts one server per client. All servers of a node share its data directory.
"""

from __future__ import annotations

import json
import select
import socket
import sys
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from harness.systems.mcp_host import INITIALIZE, rejection
from harness.systems.port import UNAVAILABLE, Place, RefusedError

PORT = 9000
CONNECT_S = 2.0
START_S = 0.5
"""How long a request waits for the server to finish starting, before it fails as unavailable."""
UNKNOWN_METHOD = -32601
USAGE_ERROR_CODES = (str(UNKNOWN_METHOD), "-32602")
"""The JSON-RPC error codes for an unknown method and for invalid parameters."""


class Agent:
    """An MCP client with its own server process. Subclasses set ``serve`` to the user's ``invoke`` function."""

    alone = True
    serve: Callable[[dict[str, Any], Callable[..., Any]], Any]

    def open(self, host: str, port: int) -> None:
        self._connection = socket.create_connection((host, port), timeout=CONNECT_S)
        self._connection.settimeout(None)
        self._stream = self._connection.makefile("rwb")
        self._initialized = False
        self._request_id = 0
        self._tools: dict[str, Any] | None = None
        self._stream.write(INITIALIZE)
        self._stream.flush()

    def invoke(self, op: dict[str, Any]) -> Any:
        if not self._initialized:
            if not select.select([self._connection], [], [], START_S)[0]:
                raise RefusedError(UNAVAILABLE, "the MCP server is still starting")
            if why := rejection(self._read_response(0)):
                raise ConnectionError(why)
            self._send({"method": "notifications/initialized"})
            self._initialized = True
        return self.serve(op, self.call)

    def call(self, tool: str, /, **arguments: Any) -> Any:
        """Call a tool and return its structured result, or else its text, parsed as JSON if possible.

        Raises LookupError for an unknown tool or invalid arguments, and ValueError for other errors of the tool.
        """
        answer = self._ask("tools/call", {"name": tool, "arguments": arguments})
        result = answer.get("result", {})
        text = "".join(part.get("text", "") for part in result.get("content", ()))
        if "error" in answer or result.get("isError"):
            error = json.dumps(answer["error"]) if "error" in answer else text
            is_usage_error = any(code in error for code in USAGE_ERROR_CODES) or self._is_misused(
                tool, arguments
            )
            raise (LookupError if is_usage_error else ValueError)(f"{tool}: {error}")
        if "structuredContent" in result:
            return result["structuredContent"]
        try:
            return json.loads(text)
        except ValueError:
            return text

    def _is_misused(self, tool: str, arguments: Mapping[str, Any]) -> bool:
        """Return whether the server lists no such tool, or requires other arguments. Some send no code for that."""
        if self._tools is None:
            page = self._ask("tools/list", {}).get("result", {})
            tools, cursors = page.get("tools", []), set()
            while (cursor := page.get("nextCursor")) and cursor not in cursors:
                cursors.add(cursor)
                page = self._ask("tools/list", {"cursor": cursor}).get("result", {})
                tools += page.get("tools", [])
            self._tools = {listed["name"]: listed.get("inputSchema", {}) for listed in tools}
        if tool not in self._tools:
            return bool(self._tools)
        return not arguments.keys() >= set(self._tools[tool].get("required", ()))

    def _ask(self, method: str, params: dict[str, Any]) -> dict[str, Any]:
        self._request_id += 1
        self._send({"id": self._request_id, "method": method, "params": params})
        return self._read_response(self._request_id)

    def _send(self, message: dict[str, Any]) -> None:
        self._stream.write(json.dumps({"jsonrpc": "2.0", **message}).encode() + b"\n")
        self._stream.flush()

    def _read_response(self, request_id: int) -> dict[str, Any]:
        """Return the response with the given id. Meanwhile respond to the server's requests, such as ``ping``."""
        while line := self._stream.readline():
            message: dict[str, Any] = json.loads(line)
            if message.get("id") == request_id and "method" not in message:
                return message
            if "id" in message and "method" in message:
                unknown = {"error": {"code": UNKNOWN_METHOD, "message": "Method not found"}}
                self._send(
                    {"id": message["id"], **({"result": {}} if message["method"] == "ping" else unknown)}
                )
        raise EOFError("the MCP server has exited")

    def close(self) -> None:
        self._connection.shutdown(socket.SHUT_RDWR)
        self._stream.close()
        self._connection.close()


def client_file(namespace: Mapping[str, Any]) -> dict[str, Any]:
    """Add ``port``, ``command`` and ``Client`` to an MCP adapter. Raises ValueError for a bad server or invoke."""
    server, invoke = namespace["server"], namespace.get("invoke")
    if not isinstance(server, str):
        raise ValueError(  # noqa: TRY004
            f"server: expected the MCP server's command line as a string, got {server!r}"
        )
    if not callable(invoke):
        raise ValueError(f"invoke: expected a function invoke(op, call), got {invoke!r}")  # noqa: TRY004

    def command(place: Place) -> list[str]:
        program = Path(__file__).with_name("mcp_host.py")
        return [sys.executable, "-I", str(program), place.address, str(PORT), server]

    return {
        **namespace,
        "port": PORT,
        "command": command,
        "Client": type("Client", (Agent,), {"serve": staticmethod(invoke)}),
    }
