"""The image that the images of nodes, pods and third-party systems start from.

By default it is ``splitbrain-base``, which compose/base-image.sh makes without a registry. An engine that lacks it
uses Debian's public image instead, with Python added.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import docker
import docker.errors

from harness.errors import UsageError
from harness.live.containers import debian
from harness.live.containers.engine import TROUBLE, labels, one_line
from harness.live.leftovers import scratch

BASE = "splitbrain-base"
PUBLIC_BASE = "debian:bookworm-slim"
WITH_PYTHON = "splitbrain-python"


def image_id(client: docker.DockerClient, image: str) -> str:
    """Return an image's id, or "" if the engine lacks it."""
    try:
        return str(client.images.get(image).id)
    except docker.errors.ImageNotFound:
        return ""


def image_contents(client: docker.DockerClient, image: str) -> tuple[Any, ...]:
    """Return what decides how an image runs: its layers and its settings. Empty if the engine lacks it.

    Ids do not tell, because with the containerd image store even a fully cached build has a new one.
    """
    try:
        found = client.api.inspect_image(image)
    except docker.errors.ImageNotFound:
        return ()
    # The classic builder also records the image and the container of the last step.
    settings = {key: value for key, value in found["Config"].items() if key not in ("Image", "Hostname")}
    return found["RootFS"].get("Layers"), settings


def base_id(client: docker.DockerClient, base: str) -> str:
    """Return the id of a base image. Raises UsageError if the engine lacks it."""
    if found := image_id(client, base):
        return found
    hint = "pull or build it, or choose another image with options.base_image"
    raise UsageError(f"docker: image {base!r} not found; {hint}")


def resolve(client: docker.DockerClient, base: str) -> str:
    """Return ``base``, or the substitute for the default one if the engine lacks that. Raises UsageError."""
    if base != BASE or image_id(client, BASE):
        return base
    try:
        if not image_id(client, PUBLIC_BASE):
            client.images.pull(PUBLIC_BASE)
    except TROUBLE as e:
        hint = "run compose/base-image.sh, or name a Debian image with --option base_image=IMAGE"
        raise UsageError(f"docker: cannot pull {PUBLIC_BASE}: {one_line(e)}; {hint}") from e
    return with_python(client, PUBLIC_BASE)


def with_python(client: docker.DockerClient, base: str) -> str:
    """Return ``base`` if it has python3, or else an image that adds it, which is built once. Raises UsageError."""
    tag = f"{WITH_PYTHON}:{base_id(client, base).removeprefix('sha256:')[:12]}"
    if image_id(client, tag):
        return tag
    try:
        find = ["command -v python3 || true"]
        if client.containers.run(base, find, entrypoint=["sh", "-c"], remove=True, labels=labels()).strip():
            return base
        with scratch() as name:
            install = debian.installation(client, base, ["python3"], Path(name))
            Path(name, "Dockerfile").write_text(f"FROM {base}\n{install}\n")
            client.images.build(path=name, tag=tag, rm=True, forcerm=True)
    except (*TROUBLE, OSError, ValueError) as e:
        raise UsageError(
            f"docker: cannot build an image with Python from {base!r}: {debian.reason(e)}"
        ) from e
    return tag
