"""The guest's harness: gets ready once, and then executes one run in each copy of the machine."""

from __future__ import annotations

import gc
import os
import pickle
import re
import sys
import traceback
from importlib import import_module
from pathlib import Path

import msgspec

from harness.errors import HarnessError, UsageError
from harness.live import guest_kernel
from harness.live.faults import lazyfs
from harness.live.third_party import points
from harness.planning.plan import make_plan
from harness.running.run import execute
from harness.vm import files
from harness.vm.guest import boot, host
from harness.vm.messages import RUN_DIRECTORY, Kind, Request

PRIVATE = ("/tmp", "/run")  # noqa: S108
"""These begin empty, because their content on the host keeps changing."""


def main() -> None:
    _warm_up()
    host.send(Kind.READY)
    guest_kernel.tell("copy")
    _, encoded = host.receive()
    try:
        request = msgspec.json.decode(encoded, type=Request)
        _enter(request, encoded.decode())
        execute(make_plan(request.spec, request.schedule), RUN_DIRECTORY, report=False)
    except (UsageError, HarnessError) as e:
        host.send(Kind.ERROR, pickle.dumps((type(e), str(e))))
    except Exception as e:  # noqa: BLE001 (the host reports it)
        text = f"in the guest, {type(e).__name__}: {e}"
        host.send(Kind.ERROR, pickle.dumps((RuntimeError, text, traceback.format_exc())))
    for piece in files.pieces(RUN_DIRECTORY):
        host.send(Kind.PIECE, piece)


def _warm_up() -> None:
    """Do what would otherwise be done in each run. It loads no user's code."""
    import_module("harness.vm.warm")
    lazyfs.missing()
    points.missing()
    gc.collect()
    gc.freeze()


def _enter(request: Request, text: str) -> None:
    """Take on the run's variables and directory. ``text`` has every path that the request names."""
    named = "\n".join((text, sys.executable, *sys.path))
    for directory in PRIVATE:
        _make_private(directory, named)
    os.environ.clear()
    os.environ.update(request.variables)
    sys.path[:0] = filter(None, request.variables.get("PYTHONPATH", "").split(os.pathsep))
    sys.path[:0] = request.search_path
    for path in (RUN_DIRECTORY, Path(request.variables["HOME"])):
        path.mkdir(parents=True, exist_ok=True)
    os.chdir(request.directory)


def _make_private(directory: str, named: str) -> None:
    """Replace a directory with an empty one, except for the entries that are ``named``."""
    shared = os.open(directory, os.O_PATH)
    boot.mount("tmpfs", directory, boot.UNLIMITED)
    for name in dict.fromkeys(re.findall(rf'(?<![\w.]){directory}/(?!\.\.?/)([^/:"\n]+)', named)):
        source = Path(f"/proc/self/fd/{shared}/{name}")
        if source.is_file():
            Path(directory, name).touch()
        if source.exists():
            boot.mount("", Path(directory, name), source=str(source), flags=boot.MS_BIND | boot.MS_REC)
    os.close(shared)
