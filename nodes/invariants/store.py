"""Checks the key-value store against its specification, and that no valid request is rejected as invalid.

To a history's checkers any request may fail, and a defect of the store is the same on all nodes, so that they still
agree. A separate store therefore executes the run's requests as they arrive, beside the model.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from typing import Any

import msgspec

from nodes import kernel
from nodes.invariants.store_model import Body, StoreModel, is_write, require_reply, validity
from nodes.kernel import Now, Reply, Request
from nodes.kv import KeyValue

DESERVING = {
    kernel.NOT_SUPPORTED: (),
    kernel.MALFORMED_REQUEST: (),
    kernel.KEY_DOES_NOT_EXIST: ("read", "cas", "delete", "transfer"),
    kernel.PRECONDITION_FAILED: ("cas", "txn", "transfer", "add"),
}
"""error code -> the types of the valid requests that may get it"""
REQUESTS_MAX = 512
"""After this many requests the check starts afresh, so that long runs stay cheap."""
RELOADS = frozenset({4, 8, 16, 32, 64, 128, 256, REQUESTS_MAX})
"""after how many requests the store is dumped and loaded"""
BYTES_MAX = 10_000
"""the separate store skips larger requests"""


class StoreRules(ABC):
    """The step invariant of a protocol that replicates the store."""

    tolerates_byzantine = True

    def __init__(self) -> None:
        self._begin()

    def _begin(self) -> None:
        self._store, self._model = KeyValue(), StoreModel()
        self._requests: dict[tuple[str, int], tuple[Body, bool]] = {}
        """(client, msg_id) -> the request, and whether it is certainly valid"""

    @abstractmethod
    def applies_to(self, core: Any) -> bool:
        """Return whether a node serves the plain store. A subclass of the protocol may have its own rules."""

    def unwrapped(self, request: Request) -> Body:
        """Return what a request asks of the store."""
        return request.body

    def __call__(self, _node: str, core: Any, given: Any, effects: Sequence[Any], _now: Now) -> None:
        for event in given if type(given) is list else (given,):
            if type(event) is Request and self.applies_to(core):
                self._requested(event)
        for effect in effects:
            if type(effect) is Reply and (code := effect.body.get("code")) in DESERVING:
                body, is_valid = self._requests.get((effect.client, effect.msg_id), ({}, False))
                assert not is_valid or body["type"] in DESERVING[code], (
                    f"the node rejected a valid `{body['type']}` with error {code}: {effect.body.get('text')}"
                )

    def _requested(self, request: Request) -> None:
        identity = request.client, request.msg_id
        if identity in self._requests:
            if self._requests[identity][0] != request.body:  # a response may be to either
                self._requests[identity] = request.body, False
            return
        if len(self._requests) == REQUESTS_MAX:
            self._begin()
        body = self.unwrapped(request)
        is_valid = validity(body)
        self._requests[identity] = request.body, bool(is_valid)
        if is_valid is False:
            assert self._store.refuse(body) is not None, f"the store accepted the malformed {body!r:.150}"
        elif is_valid and len(text := msgspec.json.encode(body)) <= BYTES_MAX:
            self._execute(msgspec.json.decode(text))
        if len(self._requests) in RELOADS:
            self._reload()

    def _execute(self, body: Body) -> None:
        store, expected = self._store, self._model.respond(body)
        digest = store.digest
        if store.is_read(body):
            assert not is_write(body), f"the store took {body!r:.150} for a read"
            require_reply(body, store.read(body), expected)
            assert store.digest == digest, "a read outside the log changed the store's digest"
        data = store.dump()[:-1] if len(self._requests) in RELOADS else None
        require_reply(body, store.apply(body), expected)
        assert store.digest != digest or data in (None, store.dump()[:-1]), (
            f"a `{body['type']}` changed the store's data, but not its digest"
        )

    def _reload(self) -> None:
        """Go on with a store that was loaded from a dump, which must hold all the data."""
        text, digest = msgspec.json.encode(self._store.dump()), self._store.digest
        self._store = store = KeyValue()
        store.load(msgspec.json.decode(text))
        assert (msgspec.json.encode(store.dump()), store.digest) == (text, digest), (
            "the store changed when it was dumped and loaded"
        )
        for body in self._model.reads():
            require_reply(body, store.read(body), self._model.respond(body))
