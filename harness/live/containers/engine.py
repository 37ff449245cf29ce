"""Connects to Docker, labels the resources that a run creates, and removes those left by dead harness processes.

Containers and networks are labelled with their creator's machine name and with its pid and start time
(``splitbrain.harness=PID:START``). The names of temporary files also contain PID and START.
"""

from __future__ import annotations

import asyncio
import os
import socket
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, asynccontextmanager, closing, contextmanager, suppress
from functools import cached_property, partial
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlsplit

import docker
import docker.constants
import docker.credentials
import docker.errors
import requests.exceptions
from docker.types import IPAMConfig, IPAMPool, Mount

from harness.errors import UsageError
from harness.live.containers.context import is_here, where
from harness.live.containers.forward import Forward
from harness.live.leftovers import gone, namespace, owner, scratch, sweep_files
from harness.live.links.subnets import taken

LABEL = "splitbrain.harness"
MACHINE = "splitbrain.machine"
NAMESPACE = "splitbrain.pid-namespace"
INITIAL = "initial"
"""that label's value for the machine's own namespace, because a filter cannot ask for an empty value"""
RUN = "splitbrain.run"
NODE = "splitbrain.node"
LENT = "splitbrain.lent"
"""marks a container whose run lets an image write into the run's directory as any user"""
HERE = "127.0.0.1"
SUBNETS = 512
"""how many subnets 198.18.0.0/15 has; the range is reserved for tests (RFC 2544) and routed nowhere"""

TROUBLE = (
    docker.errors.DockerException,
    requests.exceptions.RequestException,
    docker.credentials.errors.StoreError,  # a credential helper named in config.json is missing
)
REMOVED = (404, 409)
"""status codes of the engine for a thing that somebody else has removed, or is removing"""


class Swept(NamedTuple):
    """The numbers of orphaned resources that a cleanup removed."""

    containers: int = 0
    networks: int = 0
    folders: int = 0


def is_there() -> bool:
    """Return whether a Docker engine is configured or its default socket exists."""
    named = where()[0] is not None or os.environ.get("DOCKER_HOST")
    return bool(named) or Path(urlsplit(docker.constants.DEFAULT_UNIX_SOCKET).path).exists()


class Engine:
    """A connection to the Docker engine. The constructor raises UsageError if the engine is unreachable.

    ``here`` is true if the engine shares this machine's files and ports (a local engine or Docker Desktop).
    Containers bind their published ports to ``publish``, and the harness connects to these ports at ``address``.
    """

    def __init__(self) -> None:
        url, tls = where()
        with ExitStack() as leaving:
            base, forward = url, None
            if urlsplit(url or "").scheme == "ssh":
                folder = Path(leaving.enter_context(scratch()))
                forward = leaving.enter_context(closing(Forward(str(url), folder)))
                base = f"unix://{forward.path}"
            try:
                self.client = docker.from_env() if base is None else docker.DockerClient(base, tls=tls)
                leaving.callback(self.client.close)
                self.client.ping()
            except TROUBLE as e:
                place = url or os.environ.get("DOCKER_HOST") or "the default socket"
                why = (forward and forward.trouble()) or one_line(_root(e)) or one_line(e)
                raise UsageError(f"docker: cannot reach the engine at {place}: {why}") from e
            self._leaving = leaving.pop_all()
        self.url = url
        self.here = is_here(url)
        self.address = HERE if self.here else urlsplit(str(url)).hostname or HERE
        # An engine on this machine publishes ports on the loopback. An engine elsewhere publishes them at all
        # addresses of its machine.
        self.publish = (HERE, None) if self.address in (HERE, "localhost") else (None, None)

    @cached_property
    def user(self) -> str:
        """The container user who owns this user's files in a bind mount. A rootless engine maps them to root."""
        return _user(self.client)

    def close(self) -> None:
        self._leaving.close()


def _user(client: Any) -> str:
    is_rootless = any("rootless" in option for option in client.info().get("SecurityOptions") or ())
    return "0:0" if is_rootless else f"{os.getuid()}:{os.getgid()}"


def require_local(system: str) -> None:
    """Raise UsageError unless the engine answers, and shares this machine's files and ports."""
    with closing(Engine()) as host:
        if not host.here:
            raise UsageError(f"docker: {system} needs a local Docker engine, not the one at {host.url}")


@contextmanager
def reported() -> Iterator[None]:
    """Turn an error of the engine in the block into UsageError."""
    try:
        yield
    except TROUBLE as e:
        raise UsageError(f"docker: {one_line(e)}") from e


@asynccontextmanager
async def held(nodes: int, *, removes: bool = True) -> AsyncIterator[Engine]:
    """Connect to Docker for a run of ``nodes`` containers.

    Orphans of dead harness processes are removed on entry, and this process's containers and networks on exit,
    unless ``removes`` is false. Raises UsageError if Docker is unreachable.
    """
    engine = Engine()
    # The default thread pool is too small to make blocking calls to all containers concurrently.
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(2 * nodes + 4))
    try:
        with reported():
            await asyncio.to_thread(sweep, engine.client)
        yield engine
    finally:
        with suppress(*TROUBLE):
            if removes:
                await asyncio.to_thread(remove_own, engine.client)
        engine.close()


def labels(**more: str) -> dict[str, str]:
    return {LABEL: owner(), MACHINE: socket.gethostname(), NAMESPACE: namespace() or INITIAL, **more}


def own_labels() -> list[str]:
    """Return the label filter that selects what this process has made."""
    return [f"{name}={value}" for name, value in labels().items()]


def is_orphan(marks: Mapping[str, str]) -> bool:
    """Return whether the process that made a thing with these labels is known to have exited."""
    return gone(marks[LABEL], marks.get(MACHINE), marks.get(NAMESPACE, "").removeprefix(INITIAL))


def sweep(client: Any) -> Swept:
    """Remove the containers, networks, volumes and temporary folders left by dead harness processes."""
    found = client.containers.list(all=True, filters={"label": LABEL}, ignore_removed=True)
    orphans = [one for one in found if is_orphan(one.labels)]
    _remove_containers(client, orphans)
    networks = 0
    for network in client.networks.list(filters={"label": LABEL}):
        if is_orphan(network.attrs["Labels"]):
            remove(network.remove)
            networks += 1
    for volume in client.volumes.list(filters={"label": LABEL}):
        if is_orphan(volume.attrs["Labels"]):
            remove(volume.remove)
    return Swept(len(orphans), networks, sweep_files())


def mount(source: Path, target: str, *, read_only: bool = False) -> Any:
    """Return a bind-mount specification. Unlike Docker's ``volumes`` syntax, it allows colons in paths."""
    return Mount(target, str(source), type="bind", read_only=read_only)


def remove(act: Callable[[], object]) -> None:
    """Call ``act``, which removes a container or network. It is no error if somebody else has removed it already."""
    try:
        act()
    except docker.errors.APIError as e:
        if e.status_code not in REMOVED:
            raise


def remove_own(client: Any) -> None:
    """Remove the containers and networks that this harness made."""
    mark = own_labels()
    _remove_containers(client, client.containers.list(all=True, filters={"label": mark}, ignore_removed=True))
    for network in client.networks.list(filters={"label": mark}):
        remove(network.remove)


def _remove_containers(client: Any, containers: list[Any]) -> None:
    """Remove containers, and return to this user the files that they have taken over, so that they can be deleted."""
    for container in containers:
        remove(partial(container.remove, force=True, v=True))
    lent = {Path(one.labels[RUN]): one.attrs["Image"] for one in containers if LENT in one.labels}
    for directory, image in lent.items():
        if is_taken_over(directory):
            chown = ["chown", "-hR", _user(client), str(directory)]
            with suppress(*TROUBLE):  # the files stay as they are
                client.containers.run(image, entrypoint=chown, remove=True, **as_root(directory))


def is_taken_over(directory: Path) -> bool:
    """Return whether this user owns a directory but not all that is in it, and is not root."""
    user = os.geteuid()
    with suppress(FileNotFoundError):
        if user and directory.lstat().st_uid == user:
            inside = (Path(at, name) for at, below, files in os.walk(directory) for name in below + files)
            return any(path.lstat().st_uid != user for path in inside)
    return False


def as_root(directory: Path) -> dict[str, Any]:
    """Return the options of a container that may change any file in ``directory``, and reaches nothing else."""
    return {
        "user": "0:0",
        "userns_mode": "host",
        "network_mode": "none",
        "mounts": [mount(directory, str(directory))],
        "labels": labels(),
        "healthcheck": {"test": ["NONE"]},
    }


def published(container: Any) -> dict[int, int]:
    """Map a started container's ports to those at which they are published."""
    ports = container.attrs["NetworkSettings"]["Ports"]
    return {
        int(inner.partition("/")[0]): int(outer[0]["HostPort"]) for inner, outer in ports.items() if outer
    }


def make_network(client: Any, name: str, marks: dict[str, str]) -> tuple[Any, str]:
    """Return a new network for up to 250 static addresses, and its prefix (``198.18.7``). Raises UsageError."""
    # Start at a pid-dependent subnet, so that concurrent harness processes rarely collide.
    first = os.getpid() % SUBNETS
    last: BaseException | None = None
    others = taken()
    for offset in range(SUBNETS):
        number = (first + offset) % SUBNETS
        prefix = f"198.{18 + number // 256}.{number % 256}"
        if prefix in others:
            continue
        pool = IPAMPool(subnet=f"{prefix}.0/24", gateway=f"{prefix}.1")
        try:
            made = client.networks.create(
                name, driver="bridge", ipam=IPAMConfig(pool_configs=[pool]), labels=marks
            )
        except docker.errors.APIError as e:
            if "overlap" not in str(e) and "already used" not in str(e):  # Docker's words, and Podman's
                raise
            last = e
        else:
            return made, prefix
    raise UsageError(f"docker: no free subnet in 198.18.0.0/15: {one_line(last)}")


def _root(error: BaseException) -> BaseException:
    """Return the root cause of a wrapped exception, such as the underlying "Connection refused"."""
    while (inner := error.__cause__ or error.__context__) is not None:
        error = inner
    return error


def one_line(error: BaseException | None) -> str:
    return " ".join(str(error).split())[:300]
