"""Assembles a node at startup: builds its state machine, recovers its log, and wraps both in a ``Host``."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import msgspec

from nodes import panics
from nodes.bad_disk import Trouble, TroubledFiles
from nodes.clock import Clock
from nodes.description import LED, Roles
from nodes.files import Files, RealFiles, make_private
from nodes.host import Draws, Host
from nodes.kernel import Core, Reply, Send, SigningCore, Trace
from nodes.liar import Way
from nodes.wal import Wal
from nodes.wal_files import WalCorruptError


class Settings(msgspec.Struct, frozen=True):
    """The settings of a node. ``{node}`` in ``data`` stands for the node's name."""

    build: Callable[[str, tuple[str, ...], tuple[str, ...]], Core]
    """makes a core from ``(node_id, members, spares)``"""
    messages: Any
    """the msgspec union of messages between members"""
    records: Any
    """the msgspec union of the records in a member's log"""
    data: str
    seed: int
    trace: Path | None = None
    power: bool = False
    """whether a harness may cause power losses (nodes/power.py) and disk faults (nodes/bad_disk.py)"""
    log: Callable[[Files, Any], Wal] = Wal
    joins: bool = False
    """whether a node may begin outside the cluster, and become a member later"""
    signing_keys: Path | None = None
    lies: Mapping[str, Way] = {}
    """ways to lie that are specific to the protocol, by name"""
    roles: Roles = LED
    gauges: Mapping[str, tuple[str, str]] = {}
    asked_together: bool = False
    """whether clients send each request to all nodes. One that cannot serve it then gives an indefinite error:
    the others may execute it, and a Byzantine node may repeat the error
    """
    logged: frozenset[str] = frozenset()
    """kinds of trace events that the node also writes to its log"""

    def directory(self, node_id: str) -> Path:
        return Path(self.data.replace("{node}", node_id))

    def trouble(self) -> Trouble | None:
        """Return a new disk-fault injector, or None if fault injection (``power``) is disabled."""
        return Trouble() if self.power else None


class CannotOpenError(Exception):
    """A startup failure caused by unusable storage or invalid settings. The message is one line."""


def open_host(
    settings: Settings,
    node_id: str,
    members: tuple[str, ...],
    spares: tuple[str, ...],
    clock: Clock,
    trouble: Trouble | None,
    *,
    send: Callable[[Send], None],
    reply: Callable[[Reply], None],
    trace: Callable[[Trace], None],
    flush_trace: Callable[[], None],
    failed: Callable[[Exception], None],
    synced: Callable[[int], None] | None = None,
) -> tuple[Host, list[Any]]:
    """Return a node's new ``Host``, and the recovered log records for ``Host.start``. Raises CannotOpenError."""

    def panic(data: dict[str, Any]) -> None:
        trace(Trace(panics.KIND, data))
        flush_trace()

    try:
        core = settings.build(node_id, members, spares)
    except Exception as e:
        data = panics.raised(e)
        panic(data)
        raise CannotOpenError(str(e) if isinstance(e, ValueError) else data["why"]) from e
    try:
        if settings.signing_keys is not None:
            if not isinstance(core, SigningCore):
                raise ValueError("--signing-keys: this system does not sign its messages")  # noqa: TRY301
            core.read_keys(settings.signing_keys)
    except (OSError, ValueError) as e:
        raise CannotOpenError(str(e)) from e
    try:
        path = settings.directory(node_id)
        files = RealFiles(path) if trouble is None else TroubledFiles(path, trouble)
        for pattern in ("wal*", "summary*"):  # earlier releases let everybody read these
            for file in path.glob(pattern):
                make_private(file)
        wal = settings.log(files, settings.records)
        recovered = wal.recover()
    except Exception as e:
        why = f"{files.path}/{e}" if isinstance(e, WalCorruptError) else str(e)
        panic({**panics.of_host(e), "why": why})
        raise CannotOpenError(why) from e
    host = Host(
        core,
        wal,
        clock,
        Draws(settings.seed),
        send=send,
        reply=reply,
        trace=trace,
        flush_trace=flush_trace,
        failed=failed,
        synced=synced,
        measured=settings.trace is not None,
    )
    return host, recovered
