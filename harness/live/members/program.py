"""What a node runs, wherever that is: the interface, and a protocol on Splitbrain's own host."""

from __future__ import annotations

import secrets
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import NamedTuple

import msgspec

from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.planning.subject import Subject
from nemeses.types.upgrade import NEW, OLD


class Program(ABC):
    """The command line and variables of each start of a node."""

    is_ours = False
    """whether it is Splitbrain's host for protocols, which starts no other processes"""
    version = ""
    """``old`` or ``new``: the version of the latest start, in a run with upgrades"""
    directory: Path | None = None
    """the working directory for the latest command, if it is not that of the harness"""
    members: tuple[str, ...] = ()
    """the members that a node without data joins, if they are no longer the run's first ones"""
    ports: tuple[int, ...] = ()
    """the ports on which a third-party node serves its clients"""

    @abstractmethod
    def command(self, incarnation: int) -> list[str]:
        """Return the command for a start that is about to happen. Raises UsageError."""

    def variables(self) -> dict[str, str]:
        """Return the environment variables that go with the latest command."""
        return {}

    def install(self, version: str) -> None:
        """Run another version from the next start on."""
        raise NotImplementedError(f"this program has no version {version}")


class Build(NamedTuple):
    """A version of a protocol: the system and settings in ``spec``, imported from ``python_path`` if one is given."""

    spec: RunSpec
    python_path: str = ""


class ProtocolProgram(Program):
    """``python -m nodes``, for a built-in protocol or a user's.

    ``builds`` has the version ``NEW``, and in a run with upgrades also ``OLD``, on which the node starts.
    ``directory`` and ``python`` are paths as the node sees them. ``links`` returns the flags with which an
    incarnation finds its peers; without it the node speaks over stdio. All nodes of a run have the same ``secret``.
    """

    is_ours = True

    def __init__(
        self,
        name: str,
        builds: Mapping[str, Build],
        streams: Streams,
        directory: str,
        *,
        python: str = "python3",
        links: Callable[[int], list[str]] | None = None,
        secret: str = "",
    ) -> None:
        self._builds = builds
        self._directory = directory
        self._python = python
        self._links = links
        self._seed = streams.stream("time-outs", name).bits() >> 2
        self._secret = secret
        self._installed = OLD if OLD in builds else NEW
        self.version = OLD if OLD in builds else ""

    def install(self, version: str) -> None:
        self._installed = version

    def command(self, incarnation: int) -> list[str]:
        if self.version:
            self.version = self._installed
        # -P keeps a `nodes` in the working directory from shadowing ours.
        return [
            *(self._python, "-P", "-m", "nodes", *system_arguments(self._build.spec, self.members)),
            *("--data", f"{self._directory}/data", "--power"),
            *("--trace", f"{self._directory}/trace-{incarnation}.jsonl"),
            *("--seed", str((self._seed + incarnation) % (1 << 63))),
            *(self._links(incarnation) if self._links is not None else ()),
        ]

    def variables(self) -> dict[str, str]:
        variables = {}
        if self._build.python_path:
            variables["PYTHONPATH"] = self._build.python_path
        if self._secret:
            variables["SPLITBRAIN_KEY"] = self._secret
        return variables

    @property
    def _build(self) -> Build:
        return self._builds[self.version or NEW]


def secret_of(subject: Subject) -> str:
    """Return a secret for the nodes of a run to share. It must not follow from the seed, which is easy to guess."""
    return subject.secret or secrets.token_hex(32)


def system_arguments(spec: RunSpec, members: tuple[str, ...] = ()) -> list[str]:
    """Return the ``python -m nodes`` arguments that select the system, bug, configuration and initial members."""
    arguments = [spec.system]
    if spec.bug is not None:
        arguments += ["--bug", spec.bug]
    config = spec.options.get("config", {})
    if config:
        arguments += ["--config", msgspec.json.encode(config).decode()]
    if spec.spares:
        arguments += ["--members", ",".join(members or spec.member_names())]
    return arguments


def tcp_arguments(name: str, book: Mapping[str, tuple[str, int]], signing_keys: str | None) -> list[str]:
    """Return the flags with which a node reaches the peers in an address book, and finds its keys if it has any."""
    peers = ",".join(f"{peer}={host}:{port}" for peer, (host, port) in book.items())
    arguments = ["--tcp", "--node", name, "--peers", peers, "--replays"]
    if signing_keys is not None:
        arguments += ["--signing-keys", signing_keys]
    return arguments
