"""Programs with the same file name are told apart in a campaign's output."""

from __future__ import annotations

from pathlib import Path

import pytest

from harness.campaigns.defining.matrix_labels import program_names
from tests.command_line import Call
from tests.text import mentions

ECHO = """#!/usr/bin/env python3
import json, sys
for line in sys.stdin:
    m = json.loads(line)
    body = {**m["body"], "type": m["body"]["type"] + "_ok", "in_reply_to": m["body"]["msg_id"], **CHANGE}
    print(json.dumps({"src": m["dest"], "dest": m["src"], "body": body}), flush=True)
"""


def test_only_namesakes_get_their_paths() -> None:
    names = program_names(["./old/kv", "old/kv", "kv", "bin/queue", "./bin/queue"])
    assert names == {"./old/kv": "old/kv", "old/kv": "old/kv", "kv": "kv"} | dict.fromkeys(
        ("bin/queue", "./bin/queue"), "queue"
    )


@pytest.mark.nightly
def test_the_failing_build_is_named(call: Call) -> None:
    def build(name: str, change: str) -> None:
        Path(name).mkdir(exist_ok=True)
        Path(name, "node").write_text(ECHO.replace("CHANGE", change))
        Path(name, "node").chmod(0o755)

    build("one", "{}")
    build("two", "{'echo': 0}")
    Path("c.yaml").write_text(
        "name: c\nbaseline: false\nmatrix: {bin: [one/node, two/node]}\n"
        "defaults: {env: process, workload: echo, nodes: 1, time_limit: 0.3, quiet: 0.1, recovery_s: 0.5}\n"
    )
    command = ("run", "c.yaml", "--no-shrink", "--jobs", "1", "--summary", "s.md", "--junit", "j.xml")
    assert "(two/node, echo, seed 1)" in call(*command).out
    for file in ("s.md", "j.xml"):
        assert mentions(Path(file).read_text(), "one/node", "two/node")
    build("one", "{'echo': 0}")
    lines = call(*command, "-v").out.splitlines()
    assert any(mentions(line, "new:", "one/node") for line in lines)
    assert any(mentions(line, "recurred", "two/node") for line in lines)
