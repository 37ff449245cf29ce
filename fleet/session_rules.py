"""What both kinds of client session share: when to retry, and the requests that they treat specially."""

from typing import Any

REPLY_TIMEOUT_S = 2.0
"""Time to wait for a reply before trying the next member. It doubles with each attempt."""
UPLOAD_BYTES_S = 250_000
"""The first attempt of a large request has the additional time to send it at this speed."""
BACKOFF_S = 0.01
BACKOFF_MAX_S = 0.5
UNCERTAIN = (0, 13)
"""errors after which a request may still be carried out (Maelstrom's timeout and crash)"""

Body = dict[str, Any]
EVIDENCE = "evidence"
"""under ``bft``: the request that each validator answers for itself. The result has all replies, in ``validators``"""
NO_OP = {"type": "release", "name": "-", "token": 0}
