"""A node process that speaks on standard input and output."""

from __future__ import annotations

import json
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import nodes

ROOT = Path(nodes.__file__).parent.parent


class Node:
    """A node process, with one client that waits for each answer."""

    def __init__(self, *arguments: str, prefix: tuple[str, ...] = ()) -> None:
        self.process = subprocess.Popen(
            [*prefix, sys.executable, "-m", "nodes", "raft", *arguments],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            cwd=ROOT,
        )
        self.msg_id = 0

    def say(self, text: bytes) -> None:
        assert self.process.stdin is not None
        self.process.stdin.write(text + b"\n")
        self.process.stdin.flush()

    def hear(self) -> dict[str, Any]:
        assert self.process.stdout is not None
        return json.loads(self.process.stdout.readline())["body"]  # type: ignore[no-any-return]

    def request(self, **body: Any) -> dict[str, Any]:
        self.msg_id += 1
        self.say(json.dumps({"src": "c1", "dest": "n0", "body": {**body, "msg_id": self.msg_id}}).encode())
        return self.hear()

    def init(self, node_ids: tuple[str, ...] = ("n0",)) -> dict[str, Any]:
        return self.request(type="init", node_id="n0", node_ids=node_ids)

    def patient(self, **body: Any) -> dict[str, Any]:
        """Repeat a request while there is no leader yet."""
        for _ in range(3000):
            reply = self.request(**body)
            if reply.get("code") != 11:
                return reply
            time.sleep(0.02)
        raise AssertionError("no leader")

    def end(self) -> tuple[int, list[str]]:
        """Close the node's input, and return its exit status and log."""
        _, err = self.process.communicate(timeout=120)
        return self.process.returncode, err.decode().splitlines()

    def kill(self) -> None:
        self.process.kill()
        self.process.communicate()
