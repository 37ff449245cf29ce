"""``splitbrain-mcp``: a Model Context Protocol server, over stdio, for a fleet's notes, locks and tasks.

Each agent's MCP client starts its own server, which finds the fleet as described in fleet/folder.py. The server
renews the agent's leases and releases them on exit. It imports only the standard library, to stay small.

``task_fail``, ``task_update`` and ``task_list`` reject unknown arguments. The other tools ignore unknown arguments
and report them under ``ignored``, so prompts written for similar servers still work. However, ``task_create`` and
``lock`` reject misspellings of valid arguments, such as ``timeout``. ``depends_on``, ``dependsOn`` and
``dependencies`` are aliases for ``after``. The priorities ``low``, ``normal``, ``high`` and ``critical`` stand for
-1, 0, 1 and 2; ``task_create`` ignores other priority names.
"""

from __future__ import annotations

import json
import os
import signal
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from itertools import pairwise
from typing import Any, BinaryIO

from fleet import tools
from fleet.agent import Agent, Json, UnconfirmedError
from fleet.errors import UNREACHABLE, Refused, Unknown
from fleet.folder import FORMAT, IDENTITY_VARIABLE

VERSIONS = ("2025-11-25", "2025-06-18", "2025-03-26", "2024-11-05")
"""the revisions that begin with ``initialize``, the latest first"""
STATELESS = "2026-07-28"
"""the revision in which each request names its version and its client"""
META = "io.modelcontextprotocol/"
SERVER = {"name": "splitbrain", "version": str(FORMAT)}
CACHEABLE = {"cacheScope": "public", "ttlMs": 0}
WITHDRAW_S, WITHDRAW_STEPS = 0.01, 200
"""how long a cancellation waits for its call to end: so many steps of this length"""
UNSUPPORTED_VERSION = -32022
PARSE_ERROR, INVALID_REQUEST, NO_METHOD, INVALID_PARAMS, INTERNAL_ERROR = (
    -32700,
    -32600,
    -32601,
    -32602,
    -32603,
)

INSTRUCTIONS = (
    "All agents in this project share this board. Take work with task_claim, and report the result with "
    "task_complete or task_fail. If your task needs other work first, add that work with task_create and set "
    "`postpone` to your task's name. You hold a task or lock until you finish it, unlock it or exit. "
    "If an error has `retry`, the board is unavailable: repeat the call. If a result is rejected without it, "
    "the task was cancelled or taken over: drop that work. "
    "Notes (memory_*) are visible to all agents. To update a note that others also write, set `consistent` in "
    "every call for that note, and pass the revision that you read as `if_revision`."
)


Respond = Callable[[Json | None], None]
"""takes the response to one message; None if it gets none"""


class RpcError(Exception):
    def __init__(self, code: int, message: str, **data: Any) -> None:
        super().__init__(message)
        self.error = {"code": code, "message": message, **({"data": data} if data else {})}


class Call(threading.Thread):
    """A tool call. Each runs in its own thread, because it may block."""

    cancelled = False


class Server:
    """A JSON-RPC server for one MCP client."""

    def __init__(self, output: BinaryIO) -> None:
        self.agent = Agent()
        self._output = output
        self._lock = threading.RLock()
        self._calls: dict[str, Call] = {}
        """the calls in progress, by the ``repr`` of their id"""

    def handle(self, line: bytes) -> None:
        """Parse and dispatch a message, or a batch of them."""
        try:
            parsed = json.loads(line)
        except (ValueError, RecursionError) as e:
            self._send(_response(None, RpcError(PARSE_ERROR, f"not JSON: {e}")))
            return
        if not isinstance(parsed, list) or not parsed:
            self._dispatch(parsed, self._send)
            return
        responses: list[Json | None] = []

        def collect(response: Json | None) -> None:
            with self._lock:
                responses.append(response)
                if len(responses) == len(parsed):
                    self._send([each for each in responses if each is not None] or None)

        for message in parsed:
            self._dispatch(message, collect)

    def _dispatch(self, message: Any, respond: Respond) -> None:
        if not isinstance(message, dict) or not isinstance(message.get("method"), str):
            is_response = isinstance(message, dict) and message.keys() & {"result", "error"}
            invalid = RpcError(INVALID_REQUEST, "expected an object with a `method` field")
            respond(None if is_response else _response(None, invalid))
            return
        method, params = message["method"], message.get("params") or {}
        if "id" not in message:
            if method == "notifications/cancelled" and isinstance(params, dict):
                self._cancel(params.get("requestId"))
            respond(None)
            return
        try:
            envelope = self._envelope(method, params)
            if method == "tools/call":
                self._start_tool(message["id"], params, envelope, respond)
            else:
                respond(_response(message["id"], self._handle_method(method, params, envelope) | envelope))
        except RpcError as e:
            respond(_response(message["id"], e))

    def _envelope(self, method: str, params: Any) -> Json:
        """Check a request's version, and return the fields that this version adds to the result."""
        if not isinstance(params, dict):
            raise RpcError(INVALID_PARAMS, "expected `params` to be an object")
        meta = params["_meta"] if isinstance(params.get("_meta"), dict) else {}
        version = meta.get(
            f"{META}protocolVersion", STATELESS if method == "server/discover" else VERSIONS[0]
        )
        if method == "initialize" or version in VERSIONS:
            return {}
        if version != STATELESS:
            supported = [STATELESS, *VERSIONS]
            raise RpcError(
                UNSUPPORTED_VERSION, "unsupported protocol version", supported=supported, requested=version
            )
        if isinstance(client := meta.get(f"{META}clientInfo"), dict):
            self.agent.set_name(str(client.get("name")))
        return {"resultType": "complete", "_meta": {f"{META}serverInfo": SERVER}}

    def _handle_method(self, method: str, params: Json, envelope: Json) -> Json:
        about = {"capabilities": {"tools": {}}, "instructions": INSTRUCTIONS}
        if method == "initialize":
            client, version = params.get("clientInfo"), params.get("protocolVersion")
            self.agent.set_name(str(client.get("name")) if isinstance(client, dict) else "agent")
            return {
                "protocolVersion": version if version in VERSIONS else VERSIONS[0],
                "serverInfo": SERVER,
                **about,
            }
        if method == "server/discover":
            return {"supportedVersions": [STATELESS, *VERSIONS], **about, **CACHEABLE}
        if method == "tools/list":
            listed = [tools.describe(name, tool) for name, tool in tools.TOOLS.items()]
            return {"tools": listed, **(CACHEABLE if envelope else {})}
        if method == "ping":
            return {}
        raise RpcError(NO_METHOD, f"unknown method {method!r}: this server provides only tools")

    def _start_tool(self, request_id: Any, params: Json, envelope: Json, respond: Respond) -> None:
        name, arguments = params.get("name"), params.get("arguments") or {}
        if not isinstance(name, str) or name not in tools.TOOLS:
            raise RpcError(
                INVALID_PARAMS, f"unknown tool {name!r:.80}; expected one of {', '.join(tools.TOOLS)}"
            )
        if not isinstance(arguments, dict):
            raise RpcError(INVALID_PARAMS, "expected `arguments` to be an object")

        def run() -> None:
            try:
                result, failed = self._run_tool(name, arguments)
                content = [{"type": "text", "text": json.dumps(result, ensure_ascii=False)}]
                response = _response(request_id, {"content": content, "isError": failed, **envelope})
            except Exception as e:  # noqa: BLE001  every request must get a response
                result, response = (
                    {},
                    _response(request_id, RpcError(INTERNAL_ERROR, f"{type(e).__name__}: {e}")),
                )
            with self._lock:
                self._calls.pop(repr(request_id), None)
            if call.cancelled and name in ("task_claim", "lock") and "token" in result:
                with suppress(Refused, Unknown):
                    self.agent.unlock(result["name"], result["token"])
            respond(None if call.cancelled else response)

        self._calls[repr(request_id)] = call = Call(target=run, daemon=True)
        call.start()

    def _run_tool(self, name: str, arguments: Json) -> tuple[Json, bool]:
        """Return a tool's result, and whether that is an error."""
        try:
            return tools.run(self.agent, name, arguments), False
        except Refused as e:
            more: Json = {
                field: e.body[field] for field in ("holder", "revision", "cut_off") if field in e.body
            }
            more |= {"retry": True} if e.code == UNREACHABLE else {}
            return {"success": False, "error": e.text, **more}, True
        except Unknown as e:
            more = {"retry": True} if isinstance(e, UnconfirmedError) else {}
            return {"success": False, "error": str(e), "unknown": True, **more}, True

    def _cancel(self, request_id: Any) -> None:
        """Stop a call before the next message is read, so that it cannot take a task that is added later."""
        with self._lock:
            if (call := self._calls.get(repr(request_id))) is None:
                return
            call.cancelled = True
        for _ in range(WITHDRAW_STEPS):  # the call may not have begun to wait yet
            if call.is_alive():
                self.agent.withdraw(call)
                call.join(WITHDRAW_S)

    def _send(self, response: Json | list[Json] | None) -> None:
        if response is not None:
            data = json.dumps(response, separators=(",", ":")).encode() + b"\n"
            with self._lock:
                self._output.write(data)
                self._output.flush()


def _response(request_id: Any, outcome: Json | RpcError) -> Json:
    content = {"error": outcome.error} if isinstance(outcome, RpcError) else {"result": outcome}
    return {"jsonrpc": "2.0", "id": request_id, **content}


USAGE = """Usage: splitbrain-mcp [--identity FILE]

  Serve the board's notes, locks and tasks to an MCP client, on standard input and output.

Options:
  --identity FILE  The agent's key file, from `splitbrain fleet agents`.
"""


def main() -> None:
    """Handle messages from standard input until EOF, SIGINT or SIGTERM. The only option is ``--identity FILE``."""
    for word, following in pairwise([*sys.argv[1:], ""]):
        option, equals, value = word.partition("=")
        if option in ("-h", "--help"):
            sys.stdout.write(USAGE)
            return
        if option == "--identity":
            path = value if equals else following
            os.environ[IDENTITY_VARIABLE] = path or sys.exit("splitbrain-mcp: --identity needs a key file")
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
