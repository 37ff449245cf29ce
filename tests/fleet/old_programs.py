"""Programs that run on an earlier release."""

from __future__ import annotations

import os
import subprocess
import sys

CREATE = """
from pathlib import Path
from fleet.local import Local, free_port

local = Local(Path.cwd())
local.create()
first = {f"n{i + 1}": f"127.0.0.1:{free_port('127.0.0.1')}" for i in range(SIZE)}
local.save_members(first)
for name, where in first.items():
    local.start(name, where, first)
local.await_ready()
fleet = local.client()
fleet.put("plan", {"step": 1})
for name, after in (("done", []), ("failed", []), ("held", ["done"]), ("waiting", ["held"])):
    fleet.add(name, "words", after=after)
fleet.done(fleet.claim(holder="old"), "result")
fleet.fail(fleet.claim(holder="old"), again=False)
claims = [fleet.claim(name, holder="old", lease_s=3600) for name in ("held", "main")]
while SNAPSHOT and not any(local.root.glob("n1/summary.*")):
    fleet.put("large", "x" * 4_000_000)
fleet.put("large", None)
print(json.dumps([fleet.tasks().tasks, claims]))
"""
WORK = """
fleet = Fleet()
fleet.add(NAME)
fleet.done(fleet.claim(NAME, holder="old"), fleet.get("plan").value)
fleet.release(fleet.claim("lock", holder="old"))
"""


def old(release, program, **values):
    """Run a program with the release's client in the working directory, and return what it prints."""
    head = "import json; from fleet.client import Fleet\n" + "".join(
        f"{k} = {v!r}\n" for k, v in values.items()
    )
    return subprocess.check_output([sys.executable, "-c", head + program], env={**os.environ, **release})
