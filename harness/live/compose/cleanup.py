"""Removes everything of one run's Compose project. The reaper runs this module if the harness cannot do it."""

from __future__ import annotations

import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from typing import Any

from harness.live.containers.engine import Engine, remove

PROJECT = "com.docker.compose.project"
ANONYMOUS = "splitbrain.anonymous-volume"
"""A volume cannot get a label later, so an empty one with this label names a volume that belongs to the project."""
THREADS = 8
LATE_S = 2.0
"""the engine may take this long to finish a request of a Compose that was killed"""


def remove_project(client: Any, project: str) -> None:
    """Remove the project's containers, networks and volumes. External volumes do not have its label."""
    own = {"label": f"{PROJECT}={project}"}
    with ThreadPoolExecutor(THREADS) as pool:
        containers = client.api.containers(all=True, filters=own)
        list(
            pool.map(
                remove, [partial(client.api.remove_container, c, force=True, v=True) for c in containers]
            )
        )
        volumes = client.volumes.list(filters=own)
        for anonymous in filter(None, (volume.attrs["Labels"].get(ANONYMOUS) for volume in volumes)):
            remove(partial(client.api.remove_volume, anonymous))
        rest = [*client.networks.list(filters=own), *volumes]
        list(pool.map(remove, [thing.remove for thing in rest]))


if __name__ == "__main__":
    time.sleep(LATE_S)
    with closing(Engine()) as engine:
        remove_project(engine.client, sys.argv[1])
