"""Loads user-defined faults from Python files, such as ``./compact.py``.

A file defines a blocking function ``begin(host, port)``, which injects the fault through a node's client address,
and optionally ``end(host, port)``, which undoes it. Alternatively it defines a complete ``FAMILY``
(nemeses/family.py).
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from functools import partial
from traceback import walk_tb
from typing import Any

import msgspec

from nemeses.draws import Draws
from nemeses.family import LIFE, MOTION, Effect, Family, Shape, Words, each, linger
from nemeses.fault import Fault
from nemeses.port import FaultPort
from nemeses.targets import resolve
from nemeses.words import Phrase, listing, of_nodes
from splitbrain_loader import OwnFileError, failure, load

Act = Callable[[str, int], Any]
"""a user's function that is called with a member's host and port; it returns False if it had no effect"""
SHAPES = (
    Shape("one", "one node", 3),
    Shape("leader", "the leader", 2, (("leader", 1),)),
    Shape("all", "all nodes", 1, (("all", 1),)),
)


def from_file(name: str) -> Family:
    """Load a user's family of faults from a Python file. The path is the family's name.

    Raises OwnFileError with a one-line message.
    """
    file = load(name)
    namespace = file.settings
    found = namespace.get("FAMILY")
    if isinstance(found, Family):
        return msgspec.structs.replace(found, name=name, applied=partial(_blaming_file, name, found))
    if not callable(namespace.get("begin")):
        raise OwnFileError(f"{name}: the file must define either FAMILY or the function begin(host, port)")
    summary = (file.module.__doc__ or "").strip().partition("\n")[0]
    return Family(
        name,
        summary,
        SHAPES,
        partial(_applied, name, namespace["begin"], namespace.get("end")),
        needs=(LIFE, MOTION),
        visits=True,
        words=Words(partial(_phrase, file.path.stem), _observed),
    )


@asynccontextmanager
async def _blaming_file(
    name: str, family: Family, fault: Fault, port: FaultPort, stream: Draws
) -> AsyncIterator[Effect]:
    """Apply a user's ``FAMILY``. Its own exceptions become OwnFileError; the harness's pass through."""
    try:
        async with family.applied(fault, port, stream) as effect:
            yield effect
    except Exception as e:
        packages = {
            frame.f_globals.get("__name__", "").partition(".")[0] for frame, _ in walk_tb(e.__traceback__)
        }
        if "harness" in packages:
            raise
        raise OwnFileError(f"{name}: `applied` raised {failure(name, e)}") from e


def _applied(
    name: str, begin: Act, end: Act | None, fault: Fault, port: FaultPort, stream: Draws
) -> AbstractAsyncContextManager[Effect]:
    @asynccontextmanager
    async def applied() -> AsyncIterator[Effect]:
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
                    raise OwnFileError(f"{name}: `end` failed on {node} with {failure(name, e)}") from e

        try:
            await each(port, chosen.nodes, act)
            yield effect
            await linger(fault, port, since)
            effect.evidence = {"nodes": seen, "bit": any(one["did"] for one in seen.values())}
        finally:
            await each(port, chosen.nodes, undo)

    return applied()


def _phrase(name: str, targets: list[str], _: dict[str, Any]) -> Phrase:
    return Phrase(listing(targets), "suffered", name)


def _observed(evidence: dict[str, Any]) -> str:
    return "; ".join(
        f"{name} {'was affected' if node.get('did') else node.get('why', 'was not affected')}"
        for name, node in of_nodes(evidence)
    )
