"""Loads user-defined faults from Python files, such as ``./compact.py``.

A file defines a blocking function ``begin(host, port)``, which injects the fault through a node's client address,
and optionally ``end(host, port)``, which undoes it. Alternatively it defines a complete ``FAMILY``
(nemeses/family.py). Calls for different nodes run concurrently, and an exception in ``end`` ends the run early.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from traceback import walk_tb
from typing import Any

import msgspec

from nemeses.draws import Draws
from nemeses.family import EXECUTION, LIFE, Effect, Family, Shape, Words, each, linger
from nemeses.fault import Fault
from nemeses.phrases import Phrase, of_nodes
from nemeses.port import BasePort, ClientPort
from nemeses.targets import resolve
from splitbrain_io.english import listing
from splitbrain_loader import UserFileError, failure, load

Act = Callable[[str, int], Any]
"""a user's function that is called with a member's host and port; it returns False if it had no effect"""
SHAPES = (
    Shape("one", "one node", 3),
    Shape("leader", "the leader", 2, (("leader", 1),)),
    Shape("all", "all nodes", 1, (("all", 1),)),
)


def from_file(name: str) -> Family:
    """Load a user's fault family from a Python file, whose path is its name. Raises a one-line UserFileError."""
    file = load(name)
    namespace = file.settings
    found = namespace.get("FAMILY")
    if isinstance(found, Family):
        return guarded(msgspec.structs.replace(found, name=name), name)
    if not callable(namespace.get("begin")):
        raise UserFileError(
            f"{name}: the file must define either `FAMILY` or the function `begin(host, port)`"
        )
    summary = (file.module.__doc__ or "").strip().partition("\n")[0]
    return Family(
        name,
        summary,
        SHAPES,
        partial(_applied, name, namespace["begin"], namespace.get("end")),
        needs=(LIFE, EXECUTION),
        visits=True,
        uses=(ClientPort,),
        words=Words(partial(_phrase, file.path.stem), _observed),
    )


def guarded(family: Family, file: str) -> Family:
    """Wrap a user's family so that its mistakes raise an UserFileError that names ``file``."""
    return msgspec.structs.replace(family, applied=partial(_guarded, file, family))


@asynccontextmanager
async def _guarded(
    file: str, family: Family, fault: Fault, port: BasePort, stream: Draws
) -> AsyncIterator[Effect]:
    outside = None
    try:
        async with family.applied(fault, port, stream) as effect:
            _check_recordable(file, effect, "detail")
            _check_targets(file, effect)
            try:
                yield effect
            except Exception as e:
                outside = e
                raise
    except Exception as e:
        if e is outside or isinstance(e, UserFileError) or not _is_mistake(e, file, port):
            raise
        raise UserFileError(f"{file}: `applied` raised {failure(file, e)}") from e
    _check_recordable(file, effect, "evidence")


def _is_mistake(error: Exception, file: str, port: BasePort) -> bool:
    """Return whether the code in ``file`` caused ``error``, and not the harness that it called."""
    called = None  # the harness function that the user's innermost frame called
    for frame, _ in walk_tb(error.__traceback__):
        if frame.f_globals.get("__name__", "").startswith("harness."):
            called = called or frame
        elif Path(frame.f_code.co_filename).name == Path(file).name:
            called = None
    return called is None or called.f_locals.get("node", port.nodes[0]) not in port.nodes


def _check_targets(file: str, effect: object) -> None:
    targets = getattr(effect, "targets", None)
    if not isinstance(targets, Iterable):
        raise UserFileError(f"{file}: the `targets` of the Effect must be a list of node names")
    if isinstance(targets, list):
        _check_recordable(file, effect, "targets")


def _check_recordable(file: str, effect: object, field: str) -> None:
    """Raise UserFileError unless this field of ``effect`` can be written to the history."""
    if not hasattr(effect, field):
        raise UserFileError(f"{file}: `applied` yielded {type(effect).__name__}; expected an Effect")
    try:
        msgspec.json.encode(getattr(effect, field))
    except (TypeError, ValueError, RecursionError) as e:
        raise UserFileError(f"{file}: the `{field}` of the Effect cannot be stored as JSON: {e}") from e


@asynccontextmanager
async def _applied(
    name: str, begin: Act, end: Act | None, fault: Fault, port: ClientPort, stream: Draws
) -> AsyncIterator[Effect]:
    chosen = await resolve(fault.target, port, stream)
    effect = Effect(list(chosen.nodes), {"shape": fault.shape, **chosen.detail})
    seen: dict[str, Any] = {}
    since = port.now()

    async def act(node: str) -> None:
        try:
            result = await port.visit(node, begin)
        except Exception as e:  # noqa: BLE001  a member that refuses suffers nothing, and the record says why
            seen[node] = {"did": False, "why": f"{type(e).__name__}: {e}"}
        else:
            seen[node] = {"did": result is not False}

    async def undo(node: str) -> None:
        if end is not None and seen.get(node, {}).get("did"):
            try:
                await port.visit(node, end)
            except Exception as e:
                raise UserFileError(f"{name}: `end` failed on {node} with {failure(name, e)}") from e

    try:
        await each(port, chosen.nodes, act)
        yield effect
        await linger(fault, port, since)
        effect.evidence = {"nodes": seen, "bit": any(one["did"] for one in seen.values())}
    finally:
        await each(port, chosen.nodes, undo)


def _phrase(name: str, targets: list[str], _: dict[str, Any]) -> Phrase:
    return Phrase(listing(targets), "suffered", name)


def _observed(evidence: dict[str, Any]) -> str:
    return "; ".join(
        f"{name} {'was affected' if node.get('did') else node.get('why', 'was not affected')}"
        for name, node in of_nodes(evidence)
    )
