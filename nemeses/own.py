"""Loads user-defined faults from Python files, such as ``./compact.py``.

A file defines a blocking function ``begin(host, port)``, which injects the fault through a node's client address,
and optionally ``end(host, port)``, which undoes it. Alternatively it defines a complete ``FAMILY``
(nemeses/family.py).
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterable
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
        return guarded(msgspec.structs.replace(found, name=name), name)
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


def guarded(family: Family, source: str) -> Family:
    """Wrap a user's family so that its mistakes raise an OwnFileError that names ``source``, its file or module."""
    return msgspec.structs.replace(family, applied=partial(_guarded, source, family))


@asynccontextmanager
async def _guarded(
    source: str, family: Family, fault: Fault, port: FaultPort, stream: Draws
) -> AsyncIterator[Effect]:
    outside = None
    try:
        async with family.applied(fault, port, stream) as effect:
            _check_effect(source, effect, port)
            try:
                yield effect
            except Exception as e:
                outside = e
                raise
    except Exception as e:
        if e is outside or isinstance(e, OwnFileError) or _is_port_failure(e):
            raise
        raise OwnFileError(f"{source}: `applied` raised {failure(source, e)}") from e
    _check_effect(source, effect, port)  # now with its evidence


def _is_port_failure(error: Exception) -> bool:
    """Return whether the harness raised ``error`` for another reason than a bad argument, such as an unknown node."""
    return not isinstance(error, LookupError | TypeError | ValueError | AttributeError) and any(
        frame.f_globals.get("__name__", "").startswith("harness.")
        for frame, _ in walk_tb(error.__traceback__)
    )


def _check_effect(source: str, effect: object, port: FaultPort) -> None:
    """Raise OwnFileError unless ``effect`` can be recorded in the history."""
    if not isinstance(effect, Effect):
        raise OwnFileError(f"{source}: `applied` yielded {type(effect).__name__}; expected an Effect")
    if not (isinstance(effect.detail, dict) and isinstance(effect.evidence, dict)):
        raise OwnFileError(f"{source}: the `detail` and `evidence` of an Effect must be dicts")
    if isinstance(effect.targets, str) or not isinstance(effect.targets, Iterable):
        raise OwnFileError(
            f"{source}: the `targets` of an Effect must be a list of nodes, such as {[*port.nodes[:1]]}"
        )
    try:
        msgspec.json.encode([effect.detail, effect.evidence])
    except (TypeError, ValueError, RecursionError) as e:
        raise OwnFileError(f"{source}: the Effect cannot be stored as JSON: {e}") from e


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
