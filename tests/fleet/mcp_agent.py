"""An agent that talks to the MCP server."""

from __future__ import annotations

import json
import subprocess
import sys

from tests.nodes.tcp.processes import ENVIRONMENT, PATIENCE_S


class Agent:
    def __init__(self, folder, **environment):
        self.process = subprocess.Popen(
            [sys.executable, "-c", "from fleet.mcp import main; main()"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            cwd=folder,
            env={**ENVIRONMENT, **environment},
        )
        self.number = 0

    def send(self, line):
        self.process.stdin.write(line + b"\n")
        self.process.stdin.flush()

    def receive(self):
        return json.loads(self.process.stdout.readline())

    def ask(self, method, **params):
        self.number += 1
        request = {"jsonrpc": "2.0", "id": self.number, "method": method, "params": params}
        self.send(json.dumps(request).encode())
        return self.number

    def call(self, method, **params):
        number = self.ask(method, **params)
        answer = self.receive()
        assert answer["id"] == number
        return answer

    def tool(self, tool, /, **arguments):
        result = self.call("tools/call", name=tool, arguments=arguments)["result"]
        told = json.loads(result["content"][0]["text"])
        assert result["isError"] == (not told.get("success", True) and "tasks" not in told)
        return told

    def go(self):
        """End as a client ends it: by closing its input."""
        self.process.communicate(timeout=PATIENCE_S)
        return self.process.returncode
