"""The interfaces of a workload, and of the call by which a client reaches a node."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Protocol

import msgspec

from checkers.history import Op
from workloads.options import Option
from workloads.probes import Probe

FINAL_REQUESTS = 3
"""The number of requests per thread in the final phase of a stateless workload, to check that all nodes are up."""


class CallTimeoutError(Exception):
    """There was no answer in time, so the outcome is unknown."""


class CallError(Exception):
    """The node answered with an error of Maelstrom's protocol.

    ``definite``: the operation certainly did not happen (codes 1, 10, 11, 12, 14, 20, 21, 22, 30). If the caller
    retries, it clears this flag after an attempt with an unknown outcome.
    """

    def __init__(self, code: int, text: str, *, definite: bool, statements: Any = None) -> None:
        super().__init__(f"{code}: {text}")
        self.code = code
        self.text = text
        self.definite = definite
        self.statements = statements
        """what a SQL client had sent of the transaction"""


class Call(Protocol):
    """Sends one request to a node for one process, and returns the body of the reply."""

    async def __call__(self, node: str, body: Mapping[str, Any]) -> dict[str, Any]: ...


class Client(Protocol):
    """Turns an invocation into requests, and the replies into a completion, with type, value and error.

    It does not catch CallTimeoutError and CallError: the interpreter turns them into info or fail (for a read-only
    ``f`` always into fail).
    """

    async def invoke(self, op: Op, node: str, call: Call) -> Op: ...


class Workload(msgspec.Struct):
    """A generator, a client and checkers that belong together.

    ``generator(options)`` and ``final(options)`` return fresh generators (workloads/generators/). ``reads``: the
    names of the read-only operations. ``checkers``: names in the registry of checkers. ``requests``: the Maelstrom
    message types that a node must answer.
    """

    name: str
    client: Callable[[], Client]
    generator: Callable[[dict[str, Any]], Any]
    final: Callable[[dict[str, Any]], Any] | None
    reads: frozenset[str]
    checkers: tuple[str, ...]
    requests: tuple[str, ...]
    setup: Callable[[tuple[str, ...]], list[tuple[str, dict[str, Any]]]] | None = None
    """``(nodes)``: returns requests to send before the run, as (node, body), such as Maelstrom's topology message"""
    options: tuple[Option, ...] = ()
    """the options that ``generator`` and ``final`` take; they raise OptionError for any other"""
    spare: dict[str, dict[str, Any]] = {}
    """Maps each optional request type to the workload options that turn it off, for systems that lack it."""
    is_set_up: Callable[[str, Call], Awaitable[bool]] | None = None
    """``(node, call)``: asks whether the node shows what ``setup`` wrote, as replicas may lag"""
    extras: dict[tuple[str, ...], dict[str, Any]] = {}
    """Maps further request types to the workload options that turn them on, for systems that declare them all."""
    sees: dict[str, Callable[[Op], bool]] = {}
    """For a combination of workloads: checker -> whether it is given an op. The other checkers get all ops."""
    checker_options: dict[str, Any] = {}
    """options for the checkers; the run's own options take precedence"""
    doc: str = ""
    """for the reference: what clients do, and which bugs that finds"""
    protocol: str = ""
    """for the reference: the fields of the requests and responses"""
    probe: Probe | None = None
    """the requests that prove, after the final reads, that the system still serves (workloads/probes.py)"""

    @property
    def parts(self) -> list[Callable[[Op], bool]]:
        """For each workload that this one combines, whether an op belongs to it; empty if it combines none."""
        return list(dict.fromkeys(self.sees.values()))
