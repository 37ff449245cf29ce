"""What HTTP statuses say about a request's outcome."""

from __future__ import annotations

from http import HTTPStatus
from typing import Any

from harness.systems.port import TXN_CONFLICT, UNAVAILABLE, RefusedError

CLIENT_ERROR = 4
ABANDONED = (HTTPStatus.REQUEST_TIMEOUT, 499)
"""statuses for a request that was given up, perhaps after it took effect; gRPC gateways send 499"""
CUSTOM_CODE_BASE = 1000
"""Systems define their own error codes from this one on. Such an error leaves the outcome of the request unknown."""
SHOWN_CHARACTERS = 200
CONFLICTS = (HTTPStatus.CONFLICT, HTTPStatus.PRECONDITION_FAILED)
UNCONDITIONAL = frozenset(
    {"read", "write", "add", "enqueue", "send", "poll", "broadcast", "topology", "generate", "echo"}
)
"""requests that no state of a working server can rule out, so that to reject them all is an outage"""


def code_of(status: int) -> int:
    """Convert an HTTP error status to a Maelstrom error code.

    307, 308 and all 4xx statuses except ``ABANDONED`` map to ``UNAVAILABLE``: the request had no effect. Any other
    status maps to a custom code, which means that the outcome is unknown.
    """
    refused = status // 100 == CLIENT_ERROR and status not in ABANDONED
    elsewhere = status in (HTTPStatus.TEMPORARY_REDIRECT, HTTPStatus.PERMANENT_REDIRECT)
    return UNAVAILABLE if refused or elsewhere else CUSTOM_CODE_BASE + status


class HttpError(OSError):
    """A response with an error ``status``. ``body`` is its JSON value or its text."""

    def __init__(self, status: int, body: Any) -> None:
        reason = body.get("error") or body.get("message") or body if isinstance(body, dict) else body
        super().__init__(f"HTTP {status}: {str(reason or '').strip()[:SHOWN_CHARACTERS]}")
        self.status = status
        self.body = body

    def code_for(self, request: str) -> int:
        """Return the Maelstrom error code for a request of this type. A conflict counts as service."""
        if not isinstance(self, RefusedError):
            return CUSTOM_CODE_BASE + self.status
        return TXN_CONFLICT if self.status in CONFLICTS and request not in UNCONDITIONAL else UNAVAILABLE
