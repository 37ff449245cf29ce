"""Gives the programs in a container a node's fake clocks."""

from __future__ import annotations

from pathlib import PurePosixPath
from typing import Any

from harness.live.containers import engine
from harness.live.faults.clock_build import TRACER
from harness.live.faults.vdso_clock import VdsoClock

PROGRAMS = PurePosixPath("/.splitbrain-clock")
"""where a container finds the files of clock_build.py"""


def with_clock(options: dict[str, Any], image: dict[str, Any], clock: VdsoClock) -> dict[str, Any]:
    """Return a container's options, changed so that its command runs under the tracer.

    ``image`` is the ``Config`` of its image. Docker forgets the image's command if the entry point is replaced.
    """
    entrypoint = options.get("entrypoint", image.get("Entrypoint")) or []
    inherited = dict(entry.partition("=")[::2] for entry in image.get("Env") or ()) | options["environment"]
    return options | {
        "entrypoint": [str(PROGRAMS / TRACER), *entrypoint],
        "command": options["command"] or image.get("Cmd"),
        "environment": options["environment"] | clock.variables(PROGRAMS, inherited),
        "mounts": [
            *options["mounts"],
            engine.mount(clock.programs, str(PROGRAMS), read_only=True),
            engine.mount(clock.state, str(clock.state)),
        ],
    }
