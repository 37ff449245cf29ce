"""Makes each fault of a container with plain Compose and with Splitbrain, and compares what the services see.

The fault is aimed at ``store``. ``front`` calls it, and ``sidecar`` shares its network.
"""

import asyncio
import json
import os
import re
import shutil
import subprocess
import time
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import pytest

from harness.planning.random_streams import Streams
from harness.systems.compose.project import program
from nemeses.fault import Fault
from nemeses.types import kill, pause, recreate, restart, start_order, vanish
from tests.harness.live.compose.stacks import engine, play

__all__ = ["engine"]  # a fixture

pytestmark = [pytest.mark.needs("compose", "apt"), pytest.mark.nightly]

STACK = Path(__file__).parent / "like_docker"
SETTLE_S = 40
CRASH = ["python3", "-c", "import urllib.request as r; r.urlopen('http://localhost:8000/exit')"]


class Case(NamedTuple):
    """A fault, and the commands of Compose that begin and end the same."""

    family: object
    begin: list[str]
    end: list[str]
    target: str = "store"
    parameters: dict | None = None
    differs: tuple[str, ...] = ()
    """what the fault is meant to do otherwise, as the manual says"""


REPLACE = "up --no-start --no-deps --force-recreate"
CASES = {
    "kill": Case(kill.FAMILY, ["kill store"], ["start store"]),
    "kill-sidecar": Case(kill.FAMILY, ["kill sidecar"], ["start sidecar"], "sidecar"),
    "restart": Case(restart.FAMILY, ["stop store"], ["start store"]),
    "pause": Case(pause.FAMILY, ["pause store"], ["unpause store"]),
    "recreate": Case(
        recreate.FAMILY,
        ["stop sidecar store", f"{REPLACE} store"],
        ["start store", f"{REPLACE} sidecar", "start sidecar"],
        differs=("after/front/address", "after/sidecar/address"),
    ),
    "start-order": Case(
        start_order.FAMILY,
        ["stop front store", "up --detach --no-deps --no-recreate front"],
        ["start store"],
        "front",
        differs=("after/front/address",),  # whichever starts first gets the lower one
    ),
    "vanish": Case(
        vanish.FAMILY, ["kill store"], ["start store"], parameters={"hang_ms": 0}, differs=("during/",)
    ),
    "crash": Case(None, [], []),
}


def flat(found, path):
    if not isinstance(found, dict):
        return {path: found}
    return {at: leaf for key, value in found.items() for at, leaf in flat(value, f"{path}/{key}").items()}


class Views:
    """What the services see at each step. A value that differs between runs only says whether it has changed."""

    def __init__(self, execute, case):
        self._execute = execute
        self._case = case
        self._first = {}

    def _look(self, service):
        try:
            return json.loads(
                self._execute(service, ["python3", "/server.py", "look", os.environ["NETWORK"]])
            )
        except ConnectionError, subprocess.CalledProcessError:
            return "down"

    def _once(self, step):
        seen = {}
        for service in ("front", "sidecar"):
            for at, value in flat(self._look(service), service).items():
                is_generated = re.fullmatch(r"[0-9a-f.]{7,}", str(value))
                is_same = is_generated and self._first.setdefault(at, value) == value
                seen[f"{step}/{at}"] = ("same" if is_same else "changed") if is_generated else value
        return {at: value for at, value in seen.items() if not at.startswith(self._case.differs)}

    def settled(self, step, expected=None):
        """Look until the view is as ``expected``, or without that until it stays the same."""
        deadline, seen = time.monotonic() + SETTLE_S, None
        while time.monotonic() < deadline:
            earlier, seen = seen, self._once(step)
            if seen == (earlier if expected is None else expected[step]):
                break
            time.sleep(1)
        return seen

    def crash(self):
        with suppress(ConnectionError, subprocess.CalledProcessError):
            self._execute("store", CRASH)


def with_plain_compose(file, case):
    def compose(*words):
        command = [*program(), f"--project-name=like-docker-{os.getpid()}", f"--file={file}", *words]
        return subprocess.run(command, capture_output=True, text=True, check=True).stdout

    views, seen = Views(lambda service, argv: compose("exec", "-T", service, *argv), case), {}
    try:
        for step, commands in {"before": ["up --detach"], "during": case.begin, "after": case.end}.items():
            for command in commands:
                compose(*command.split())
            if step == "after" and case.family is None:
                views.crash()
            seen[step] = views.settled(step)
    finally:
        compose("down", "--volumes", "--timeout", "0")
    return seen


def with_splitbrain(file, case, expected):
    seen = {}

    async def main(cluster):
        views = Views(cluster.exec, case)

        async def look(step):
            seen[step] = await asyncio.to_thread(views.settled, step, expected)

        await look("before")
        if case.family is None:
            await look("during")
            await asyncio.to_thread(views.crash)
        else:
            fault = Fault(
                start_ms=0,
                stop_ms=1,
                family=case.family.name,
                shape="one",
                target=(case.target,),
                parameters=case.parameters or {},
            )
            async with case.family.applied(fault, cluster, Streams(1).stream("test")):
                await look("during")
        await look("after")

    play(file, main)
    return seen


@pytest.mark.usefixtures("engine")
@pytest.mark.parametrize("name", CASES)
def test_services_see_what_they_see_with_plain_compose(tmp_path, monkeypatch, name):
    monkeypatch.setenv("NETWORK", f"corp-{os.getpid()}.test")
    file = shutil.copytree(STACK, tmp_path / "stack") / "compose.yaml"
    expected = with_plain_compose(file, CASES[name])
    working = {"long name": True, "broadcast": True, "store:8001/process": "same"}
    assert {key: expected["before"][f"before/front/{key}"] for key in working} == working
    views = [{at.partition("/")[2]: value for at, value in view.items()} for view in expected.values()]
    assert any(view.items() - views[0].items() for view in views), "the fault changed nothing"
    found = with_splitbrain(file, CASES[name], expected)
    for step, view in expected.items():
        assert found[step] == view
