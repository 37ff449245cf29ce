"""The keys that a board knows, and what each may do.

Whoever authenticates a request puts the id of its key into the field ``by``. The board looks that up when it executes
the request, so issuing and revoking are ordered with everything else. It stores no secret.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping

from msgspec.structs import replace

from fleet import requests
from fleet.keyfile import OPERATOR
from fleet.records import Key, Records, Task
from fleet.requests import EXPORT_NOTES, OUTDATED, READS, DeniedError, RejectedError
from nodes import kernel
from nodes.machine import Body
from nodes.raft.changes import FIELDS
from nodes.raft.service import MEMBERS, TRANSFER

MEMBERSHIP = ("admit", "leave", "force_leave", TRANSFER, *FIELDS)
OPERATOR_ONLY = frozenset(
    {"enable", "issue", "revoke", "purge", "export", "import", EXPORT_NOTES, *MEMBERSHIP}
)
WITHOUT_IDENTITY = (READS - OPERATOR_ONLY) | {MEMBERS, OUTDATED, TRANSFER}
"""the requests that the shared key still allows"""
SHARED, UNKNOWN = "", "?"
STRANGERS = {SHARED: Key("(shared key)", revoked=True), UNKNOWN: Key("(unknown key)", revoked=True)}
"""the entries that count the rejected requests of clients without an identity"""
MACHINE = Key("(machine)", revoked=True)
"""the entry for each admitted node of a hybrid fleet, under the id ``machine:NAME``"""


def denial(keys: Mapping[str, Key], key_id: str, kind: str) -> str:
    """Return why this key may not send requests of this type, or "" if it may."""
    if not keys or (key_id == SHARED and kind in WITHOUT_IDENTITY):
        return ""
    if key_id == SHARED:
        return f"{kind}: this board has identities; pass a key file with --identity or $SPLITBRAIN_IDENTITY"
    if (key := keys.get(key_id)) is None:
        return f"{kind}: this key is unknown to the board"
    if key.revoked:
        return f"{kind}: this key of {key.name} was revoked"
    if kind in OPERATOR_ONLY and key.name != OPERATOR:
        return f"{kind}: only the operator may do this, not {key.name}"
    return ""


def may_vote(keys: Mapping[str, Key], machine: str) -> bool:
    return not keys or f"machine:{machine}" in keys


def check_owner(agent: str, name: str, task: Task) -> None:
    """Raise DeniedError unless this agent may change the task. Without identities, ``agent`` is empty."""
    owner = getattr(task, "added_by", "") or OPERATOR
    if agent not in ("", OPERATOR, owner):
        raise DeniedError(f"task {name!r} belongs to {owner}, so {agent} may not change it")


class Identities(Records[Key]):
    """All keys that were ever issued, by id, and the admitted machines. It is empty on a board without identities."""

    __slots__ = ()

    def __init__(self) -> None:
        super().__init__(Key)

    def admit(self, key_id: str, kind: str) -> str:
        """Return the name of the sender of a request, or "" if it has none. Raises DeniedError."""
        if why := denial(self, key_id, kind):
            raise DeniedError(why)
        return self[key_id].name if key_id and self else ""

    def count_denial(self, key_id: str) -> None:
        key_id = key_id if key_id in self or key_id == SHARED else UNKNOWN
        key = self.get(key_id) or STRANGERS[key_id]
        self[key_id] = replace(key, rejected=key.rejected + 1)

    @property
    def of_clients(self) -> dict[str, Key]:
        return {key_id: key for key_id, key in self.items() if key != MACHINE}

    @property
    def rejected(self) -> dict[str, int]:
        """The number of denied requests of each agent, by name."""
        counts: Counter[str] = Counter()
        for key in self.of_clients.values():
            counts[key.name] += key.rejected
        return dict(sorted(counts.items()))

    def add_machines(self, request: requests.Admit) -> Body:
        self._check_enabled()
        for name in request.machines:
            self[f"machine:{name}"] = MACHINE
        return {}

    def issue(self, request: requests.Issue) -> None:
        self._check_enabled()
        if self._valid_key(request.name) not in ("", request.key):
            raise RejectedError(kernel.KEY_ALREADY_EXISTS, f"{request.name} has a key; revoke that first")
        key = self[request.key] = self.get(request.key, Key(request.name))
        if key.revoked or key.name != request.name:
            raise RejectedError(kernel.KEY_ALREADY_EXISTS, "this key was used before; make a new key file")

    def revoke(self, name: str) -> None:
        if name == OPERATOR:
            raise RejectedError(kernel.PRECONDITION_FAILED, "the operator's key cannot be revoked")
        if not (key_id := self._valid_key(name)):
            raise RejectedError(kernel.KEY_DOES_NOT_EXIST, f"{name} has no valid key")
        self[key_id] = replace(self[key_id], revoked=True)

    def listing(self, _: requests.Agents) -> Body:
        rejected, valid = self.rejected, {key.name for key in self.values() if not key.revoked}
        names = sorted({key.name for key_id, key in self.of_clients.items() if key_id not in STRANGERS})
        return {
            "agents": [{"name": n, "revoked": n not in valid, "rejected": rejected[n]} for n in names],
            "revoked_keys": sorted(key_id for key_id, key in self.of_clients.items() if key.revoked),
        }

    def _check_enabled(self) -> None:
        if not self:
            raise RejectedError(kernel.PRECONDITION_FAILED, "this board has no identities; enable them first")

    def _valid_key(self, name: str) -> str:
        return next((key_id for key_id, key in self.items() if key.name == name and not key.revoked), "")
