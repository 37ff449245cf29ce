"""User-defined workloads, loaded from a Python file such as ``./seats.py``.

The file defines ``requests``, a list of request types, and ``request(number, random)``, which returns the next
request's ``type`` and fields. The history records the request's fields as the invocation's value and the reply's
fields as the completion's value. Alternatively, the file may define a complete ``WORKLOAD`` (workloads/port.py).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any

from checkers.history import Op
from splitbrain_loader import UserFileError, failure, load
from workloads import user_probe
from workloads.generators import Context, Draws, Gen, Spec, concat, count, each_thread, limit, one
from workloads.options import resolve
from workloads.port import FINAL_REQUESTS, Call, Workload
from workloads.replies import ok

ENVELOPE = ("type", "msg_id", "in_reply_to")
Request = Callable[[int, Draws], Any]
FINAL_NUMBERS_START = 1_000_000_000
"""requests of the final phase have numbers from here on, so that they differ from those of the main phase"""
DEFAULT_CHECKERS = ("stats", "availability", "progress")
"""checkers that a user's workload gets in addition to those that its file names"""


class UserClient:
    """Sends each operation as a request whose type is the operation's ``f``."""

    async def invoke(self, op: Op, node: str, call: Call) -> Op:
        key = {} if op.key is None else {"key": op.key}
        reply = await call(node, {"type": op.f, **key, **_fields(op.value)})
        answer = {name: value for name, value in reply.items() if name not in ENVELOPE}
        return ok(op, node, _value(answer) if answer else op.value)


def _value(fields: Mapping[str, Any]) -> Any:
    """Convert a message's fields to an op's value: a lone ``value`` field is unwrapped; other fields stay a dict."""
    if fields.keys() == {"value"} and not isinstance(fields["value"], dict):
        return fields["value"]
    return dict(fields) or None


def _fields(value: Any) -> dict[str, Any]:
    if value is None:
        return {}
    return dict(value) if isinstance(value, dict | frozendict) else {"value": value}


def judges_only(name: str) -> bool:
    """Return whether this is a Python file with a checker and no workload. Raises UserFileError."""
    return (
        name.endswith(".py")
        and not load(name).settings.keys() & {"request", "requests", "WORKLOAD"}
        and _has_checker(name)
    )


def _has_checker(name: str) -> bool:
    return not load(name).settings.keys().isdisjoint(("check", "CHECKER"))


def from_file(name: str) -> Workload:
    """Load a user's workload from a Python file. Raises UserFileError with a one-line message."""
    namespace = load(name).settings
    if isinstance(namespace.get("WORKLOAD"), Workload):
        found: Workload = namespace["WORKLOAD"]
        return found
    if not callable(namespace.get("request")) or not namespace.get("requests"):
        hint = (
            f"; to use only a checker, pass --checker {name} or list the file under `checkers`"
            if judges_only(name)
            else ""
        )
        raise UserFileError(
            f"{name}: the file must define either WORKLOAD, or both `requests` (a set of request types) and "
            f"the function `request(number, random)`{hint}"
        )
    judges = (*([name] if _has_checker(name) else []), *namespace.get("checkers", ()))
    first = tuple(namespace.get("setup", ()))
    return Workload(
        name=Path(name).stem,
        doc=load(name).module.__doc__ or "",
        client=UserClient,
        generator=partial(_generator, name, namespace["request"]),
        final=partial(_final, name, namespace["request"], tuple(namespace.get("final", ()))),
        probe=partial(user_probe.steps, partial(_next_request, name, namespace["request"])),
        reads=frozenset(namespace.get("reads", ())),
        checkers=(*judges, *DEFAULT_CHECKERS),
        requests=tuple(sorted(namespace["requests"])),
        setup=(lambda nodes: [(nodes[0], dict(body)) for body in first]) if first else None,
    )


def _generator(name: str, request: Request, options: dict[str, Any]) -> Gen:
    """Return the generator of the main phase, which never ends."""
    resolve(Path(name).stem, (), options)
    return count(lambda ctx, number: _next_request(name, request, ctx.stream, number))


def _final(name: str, request: Request, bodies: Sequence[Any], options: dict[str, Any]) -> Gen:
    """Return the final phase: each thread sends ``bodies`` or, by default, a few requests made by ``request``."""
    resolve(Path(name).stem, (), options)
    if bodies:
        return each_thread(concat(*(one(*_spec(name, body)) for body in bodies)))

    def later(ctx: Context, number: int) -> Spec:
        return _next_request(name, request, ctx.stream, FINAL_NUMBERS_START + 1000 * ctx.free[0] + number)

    return each_thread(limit(FINAL_REQUESTS, count(later)))


def _next_request(name: str, request: Request, stream: Draws, number: int) -> Spec:
    try:
        body = request(number, stream)
    except Exception as e:
        raise UserFileError(f"{name}: request: {failure(name, e)}") from e
    return _spec(name, body)


def _spec(name: str, body: Any) -> Spec:
    if not isinstance(body, Mapping) or "type" not in body:
        raise UserFileError(f"{name}: expected a request such as {{'type': 'read', 'key': 3}}, got {body!r}")
    fields = {field: value for field, value in body.items() if field not in ("type", "key")}
    return str(body["type"]), body.get("key"), _value(fields)
