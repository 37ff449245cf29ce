"""A node's image: a base with Python, plus remote/packages.py's packages. Tagged by digest, so it is built once."""

from __future__ import annotations

from pathlib import Path

import docker

from harness.errors import UsageError
from harness.live.containers.base import BASE, base_id, image_id, resolve, with_python
from harness.live.containers.engine import TROUBLE, labels, one_line
from harness.live.leftovers import scratch
from harness.live.remote.packages import PROBE, digest, vendor
from harness.planning.spec import RunSpec

NAME = "splitbrain-node"
USER = "10001:10001"
PACKAGES = "/opt/splitbrain"
"""where the image has the packages that nodes need"""
HEALTH = "import urllib.request as u; u.urlopen('http://127.0.0.1:7300/healthz', timeout=2)"
DOCKERFILE = f"""\
ARG BASE_IMAGE
FROM ${{BASE_IMAGE}}
COPY packages/ /opt/splitbrain/
RUN python3 -m compileall -q --invalidation-mode unchecked-hash /opt/splitbrain \\
 && mkdir /node && chown 10001:10001 /node
ENV PYTHONPATH=/opt/splitbrain PYTHONDONTWRITEBYTECODE=1 \\
    SPLITBRAIN_TCP=1 SPLITBRAIN_BIND=0.0.0.0 SPLITBRAIN_DATA=/node \\
    SPLITBRAIN_PEER_PORT=7100 SPLITBRAIN_CLIENT_PORT=7200 SPLITBRAIN_METRICS_PORT=7300
USER {USER}
EXPOSE 7100 7200 7300
HEALTHCHECK --interval=5s --timeout=3s --start-period=20s \\
    CMD ["python3", "-c", "{HEALTH}"]
ENTRYPOINT ["python3", "-m", "nodes"]
"""
"""The same text as compose/Dockerfile, which an installed Splitbrain does not have."""


def base_of(spec: RunSpec) -> str:
    return str(spec.options.get("base_image", BASE))


def ensure(client: docker.DockerClient, base: str = BASE) -> str:
    """Return the tag of the node image based on ``base``, building it if necessary. Raises UsageError."""
    base = resolve(client, base)
    tag = f"{NAME}:{digest(base_id(client, base), DOCKERFILE)}"
    if not image_id(client, tag):
        _build(client, with_python(client, base), tag)
    return tag


def _build(client: docker.DockerClient, base: str, tag: str) -> None:
    with scratch() as name:
        context = Path(name)
        packages = context / "packages"
        try:
            vendor(packages, *_python_of(client, base))
            (context / "Dockerfile").write_text(DOCKERFILE)
            client.images.build(path=name, tag=tag, buildargs={"BASE_IMAGE": base}, rm=True, forcerm=True)
        except (*TROUBLE, OSError, ValueError) as e:
            raise UsageError(f"docker: cannot build the node image from {base!r}: {one_line(e)}") from e


def _python_of(client: docker.DockerClient, base: str) -> tuple[str, str]:
    """Return the version of an image's Python, and the suffix of its extension modules. Raises ValueError."""
    probe = client.containers.run(base, ["python3", "-c", PROBE], remove=True, labels=labels())
    major, minor, suffix = probe.decode().split()
    if (int(major), int(minor)) < (3, 11):
        raise ValueError(f"it has Python {major}.{minor}; nodes need 3.11 or later")
    return f"{major}.{minor}", suffix
