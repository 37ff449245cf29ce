"""The tools that ``splitbrain-mcp`` offers to an agent: their schemas and implementations."""

from __future__ import annotations

import json
import os
import socket
import threading
from collections.abc import Callable
from typing import Any, NamedTuple

from fleet.client import Claim, Fleet
from fleet.errors import MALFORMED, PRECONDITION_FAILED, Refused
from fleet.keeper import Keeper

PATIENCE_S = 5.0
WAIT_S = 20
WAIT_MAX_S = 50
"""Longest time that ``task_claim`` may block. Many MCP clients time a call out after a minute."""
LIST_LIMIT = 100
AGENT_VARIABLE = "SPLITBRAIN_AGENT"

Json = dict[str, Any]
TEXT = {"type": "string"}
NUMBER = {"type": "number"}
INTEGER = {"type": "integer"}


class Tool(NamedTuple):
    description: str
    arguments: Json
    """name of an argument -> its JSON schema"""
    required: tuple[str, ...]
    call: Callable[..., Json]


class Agent:
    """The agent that this process serves, with the locks and tasks that it holds.

    The methods that return ``Json`` are the tools (``TOOLS``).
    """

    def __init__(self) -> None:
        self.name = ""
        self.set_name("agent")
        self._lock = threading.Lock()
        self._fleet: Fleet | None = None
        self._keeper: Keeper

    def set_name(self, client: str) -> None:
        """Set the agent's name to ``$SPLITBRAIN_AGENT``, or derive it from the MCP client's name, host and pid."""
        own = f"{client[:100]}@{socket.gethostname()[:60]}-{os.getpid()}"
        self.name = os.environ.get(AGENT_VARIABLE) or own

    def close(self) -> None:
        """Cancel pending calls so that they acquire nothing more, then release the agent's locks and tasks."""
        if self._fleet is not None:
            self._fleet.close()
            self._keeper.close()

    @property
    def fleet(self) -> Fleet:
        """The fleet's client, created on first use so that the fleet can be started after the agent.

        Raises Refused if there is no fleet.
        """
        with self._lock:
            if self._fleet is None:
                self._fleet = Fleet(patience_s=PATIENCE_S)
                self._keeper = Keeper(self._fleet)
            return self._fleet

    def store(self, key: str, value: Any, namespace: str = "default", if_revision: int | None = None) -> Json:
        revision = self.fleet.put(_full_key(namespace, key), value, if_revision=if_revision)
        return {"success": True, "key": key, "namespace": namespace, "revision": revision}

    def retrieve(self, key: str, namespace: str = "default") -> Json:
        note = self.fleet.get(_full_key(namespace, key))
        found = {"found": note.revision > 0, "value": note.value, "revision": note.revision}
        return {"key": key, "namespace": namespace, **found}

    def list(self, namespace: str = "default", prefix: str = "", limit: int = LIST_LIMIT) -> Json:
        if limit < 0:
            raise Refused(MALFORMED, f"memory_list: 'limit' must not be negative, got {limit}")
        keys = sorted(self.fleet.keys(_full_key(namespace, prefix)))
        skip = len(_full_key(namespace, ""))
        return {"entries": [{"key": key[skip:]} for key in keys[:limit]], "total": len(keys)}

    def create(self, name: str, what: str = "", after: tuple[str, ...] = ()) -> Json:
        self.fleet.add(name, what, after=after)
        return {"success": True}

    def claim(self, wait_s: float = WAIT_S) -> Json:
        task = self.fleet.claim(holder=self.name, wait_s=min(max(wait_s, 0), WAIT_MAX_S))
        if task is None:
            counts = self.fleet.tasks("claimed").counts
            return {"success": False, "error": "no task is ready", "tasks": counts}
        # Fetch the dependencies' results before starting lease renewal. If the fetch raises, the lease then expires
        # and another agent can claim the task.
        results = self.fleet.dependency_results(task.name)
        self._keeper.keep(task)
        return {
            "success": True,
            "name": task.name,
            "what": task.what,
            "token": task.token,
            "results": results,
        }

    def complete(self, name: str, result: Any = None, token: int | None = None) -> Json:
        task = self._find_claim(name, token)
        try:
            self.fleet.done(task, result)
        except Refused as e:
            if e.code == PRECONDITION_FAILED:
                self._keeper.drop(task)
            raise
        self._keeper.drop(task)
        return {"success": True}

    def lock(self, name: str) -> Json:
        claim = self.fleet.claim(name, holder=self.name)
        assert claim is not None, "only a claim without a name finds nothing"
        self._keeper.keep(claim)
        return {"success": True, "name": name, "token": claim.token}

    def unlock(self, name: str) -> Json:
        claim = self._find_claim(name)
        self._keeper.drop(claim)
        self.fleet.release(claim)
        return {"success": True}

    def status(self) -> Json:
        claimed = self.fleet.tasks("claimed")
        agents: dict[str, list[str]] = {}
        for task in claimed.tasks:
            agents.setdefault(task["holder"], []).append(task["name"])
        held = {"you": self.name, "yours": [claim.name for claim in self._keeper.held]}
        locks = {lock["name"]: lock["holder"] for lock in self.fleet.locks()}
        return {
            "tasks": claimed.counts,
            "agents": agents,
            "locks": locks,
            **held,
            "members": self.fleet.members(),
        }

    def _find_claim(self, name: str, token: int | None = None) -> Claim:
        claim = self._keeper.get(name) if self.fleet else None
        if token is not None and (claim is None or claim.token != token):
            return Claim(name, token, until=0)  # another process's claim; the server checks the token
        if claim is None:
            raise Refused(PRECONDITION_FAILED, f"this agent does not hold {name!r}")
        return claim


def _full_key(namespace: str, key: str) -> str:
    """Return ``namespace/key``, or just ``key`` in the default namespace."""
    return key if namespace == "default" else f"{namespace}/{key}"


TOOLS = {
    "memory_store": Tool(
        "Write a shared note; null removes it. With if_revision only if it still has that revision (0: is new).",
        {"key": TEXT, "value": {}, "namespace": TEXT, "if_revision": INTEGER},
        ("key", "value"),
        Agent.store,
    ),
    "memory_retrieve": Tool(
        "Read a shared note.", {"key": TEXT, "namespace": TEXT}, ("key",), Agent.retrieve
    ),
    "memory_list": Tool(
        f"List the keys of shared notes, at most limit ({LIST_LIMIT}).",
        {"namespace": TEXT, "prefix": TEXT, "limit": INTEGER},
        (),
        Agent.list,
    ),
    "task_create": Tool(
        "Add a task for any agent. It is ready once all tasks in after are done. "
        "A failed one that is added again is tried again.",
        {"name": TEXT, "what": TEXT, "after": {"type": "array", "items": TEXT}},
        ("name",),
        Agent.create,
    ),
    "task_claim": Tool(
        f"Take the next ready task, waiting for one up to wait_s seconds ({WAIT_S}; at most {WAIT_MAX_S}). "
        "Includes the results of the tasks that it depends on.",
        {"wait_s": NUMBER},
        (),
        Agent.claim,
    ),
    "task_complete": Tool(
        "Finish a task that you claimed.",
        {"name": TEXT, "result": {}, "token": INTEGER},
        ("name",),
        Agent.complete,
    ),
    "lock": Tool(
        "Lock a name (a file, a branch, a role) against all other agents. token grows with each holder.",
        {"name": TEXT},
        ("name",),
        Agent.lock,
    ),
    "unlock": Tool(
        "Give back a lock, or a task that you will not finish.", {"name": TEXT}, ("name",), Agent.unlock
    ),
    "status": Tool(
        "Show tasks by state, who works on what, locks, what you hold, members.", {}, (), Agent.status
    ),
}

TYPES: dict[str, tuple[type, ...]] = {
    "string": (str,),
    "integer": (int,),
    "number": (int, float),
    "array": (list,),
}


def check_arguments(name: str, tool: Tool, arguments: Json) -> None:
    """Raise Refused if a required argument of the tool is missing or an argument has the wrong type."""
    for argument, schema in tool.arguments.items():
        if argument not in arguments:
            if argument in tool.required:
                raise Refused(MALFORMED, f"{name} needs {argument!r}; nothing was done")
        elif "type" in schema and not _matches_schema(arguments[argument], schema):
            got = json.dumps(arguments[argument])[:80]
            expected = f"array of {schema['items']['type']}" if "items" in schema else schema["type"]
            raise Refused(MALFORMED, f"{name}: {argument!r} must be {expected}, got {got}; nothing was done")


def _matches_schema(value: object, schema: Json) -> bool:
    if not isinstance(value, TYPES[schema["type"]]) or isinstance(value, bool):
        return False
    return not isinstance(value, list) or all(_matches_schema(item, schema["items"]) for item in value)
