"""``splitbrain-mcp``: a Model Context Protocol server, over stdio, for a fleet's notes, locks and tasks.

Each agent's MCP client starts its own server, which finds the fleet as described in fleet/folder.py. The server
renews the agent's leases and releases them on exit. It imports only the standard library, to stay small.
"""

from __future__ import annotations

import json
import os
import signal
import sys
import threading
from typing import Any, BinaryIO

from fleet.agent import TOOLS, Agent, Json, Tool, check_arguments
from fleet.errors import Refused, Unknown
from fleet.folder import FORMAT

VERSIONS = ("2025-11-25", "2025-06-18", "2025-03-26", "2024-11-05")
PARSE_ERROR, INVALID_REQUEST, NO_METHOD, INVALID_PARAMS, INTERNAL_ERROR = (
    -32700,
    -32600,
    -32601,
    -32602,
    -32603,
)

INSTRUCTIONS = (
    "A board that all agents of this project share. Take work with task_claim, and report it with task_complete. "
    "What you claim or lock is yours until you finish it, unlock it or exit. If a result is refused, another agent "
    "has taken over: drop that work. Notes (memory_*) are there for all agents."
)


class RpcError(Exception):
    def __init__(self, code: int, message: str) -> None:
        super().__init__(message)
        self.code = code


class Server:
    """A JSON-RPC server for one MCP client. Each tool call runs in its own thread, because it may block."""

    def __init__(self, output: BinaryIO) -> None:
        self.agent = Agent()
        self._output = output
        self._lock = threading.Lock()
        self._cancelled: set[Any] = set()

    def handle(self, line: bytes) -> None:
        """Parse and dispatch one JSON-RPC message."""
        try:
            message = json.loads(line)
        except (ValueError, RecursionError) as e:
            self._send_error(None, RpcError(PARSE_ERROR, f"not JSON: {e}"))
            return
        if not isinstance(message, dict) or not isinstance(message.get("method"), str):
            if not isinstance(message, dict) or not message.keys() & {"result", "error"}:
                self._send_error(None, RpcError(INVALID_REQUEST, "expected an object with a method"))
            return
        method, params = message["method"], message.get("params") or {}
        if "id" not in message:
            if method == "notifications/cancelled" and isinstance(params, dict):
                self._cancelled.add(str(params.get("requestId")))
            return
        try:
            if not isinstance(params, dict):
                raise RpcError(INVALID_PARAMS, "expected params: an object")  # noqa: TRY301
            if method == "tools/call":
                self._start_tool(message["id"], params)
            else:
                self._send(message["id"], {"result": self._handle_method(method, params)})
        except RpcError as e:
            self._send_error(message["id"], e)

    def _handle_method(self, method: str, params: Json) -> Json:
        if method == "initialize":
            client = params.get("clientInfo")
            self.agent.set_name(str(client.get("name")) if isinstance(client, dict) else "agent")
            version = params.get("protocolVersion")
            return {
                "protocolVersion": version if version in VERSIONS else VERSIONS[0],
                "capabilities": {"tools": {}},
                "serverInfo": {"name": "splitbrain", "version": str(FORMAT)},
                "instructions": INSTRUCTIONS,
            }
        if method == "tools/list":
            return {"tools": [describe(name, tool) for name, tool in TOOLS.items()]}
        if method == "ping":
            return {}
        raise RpcError(NO_METHOD, f"no method {method!r}: this server has tools only")

    def _start_tool(self, request_id: Any, params: Json) -> None:
        name, arguments = params.get("name"), params.get("arguments") or {}
        tool = TOOLS.get(name) if isinstance(name, str) else None
        if tool is None:
            raise RpcError(INVALID_PARAMS, f"unknown tool {name!r:.80}; there are {', '.join(TOOLS)}")
        if not isinstance(arguments, dict):
            raise RpcError(INVALID_PARAMS, "expected arguments: an object")
        threading.Thread(target=self._run_tool, args=(request_id, name, tool, arguments), daemon=True).start()

    def _run_tool(self, request_id: Any, name: str, tool: Tool, arguments: Json) -> None:
        failed = True
        try:
            check_arguments(name, tool, arguments)
            known = {argument: value for argument, value in arguments.items() if argument in tool.arguments}
            result = tool.call(self.agent, **known)
            if len(known) < len(arguments):
                result["ignored"] = sorted(arguments.keys() - known)
            failed = False
        except Refused as e:
            result = {"success": False, "error": e.text}
            result.update((field, e.body[field]) for field in ("holder", "revision") if field in e.body)
        except Unknown as e:
            result = {"success": False, "error": str(e), "unknown": True}
        except Exception as e:  # noqa: BLE001  every request must get a response
            self._send_error(request_id, RpcError(INTERNAL_ERROR, f"{type(e).__name__}: {e}"))
            return
        if str(request_id) in self._cancelled:
            if "token" in result:  # the call was cancelled, so release the lock that it got
                self.agent.unlock(result["name"])
            return
        text = json.dumps(result, ensure_ascii=False)
        self._send(request_id, {"result": {"content": [{"type": "text", "text": text}], "isError": failed}})

    def _send_error(self, request_id: Any, error: RpcError) -> None:
        self._send(request_id, {"error": {"code": error.code, "message": str(error)}})

    def _send(self, request_id: Any, answer: Json) -> None:
        data = (
            json.dumps({"jsonrpc": "2.0", "id": request_id, **answer}, separators=(",", ":")).encode() + b"\n"
        )
        with self._lock:
            self._output.write(data)
            self._output.flush()


def describe(name: str, tool: Tool) -> Json:
    schema: Json = {"type": "object", "properties": tool.arguments}
    if tool.required:
        schema["required"] = list(tool.required)
    return {"name": name, "description": tool.description, "inputSchema": schema}


def main() -> None:
    """Handle messages from standard input until EOF, SIGINT or SIGTERM."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    server = Server(sys.stdout.buffer)
    try:
        for line in sys.stdin.buffer:
            if line.strip():
                server.handle(line)
    except KeyboardInterrupt:
        pass
    finally:
        server.agent.close()
        os._exit(0)  # do not wait for pending tool calls: the client is gone
