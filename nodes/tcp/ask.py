"""``python -m nodes.tcp.ask SYSTEM HOST:PORT... BODY``: send one client request to a cluster over TCP.

The request is signed if the protocol requires it, and sent to all addresses at once. The reply is printed once enough
members agree on it. The exit status is 1 if that does not happen before the timeout.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import sys
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

import msgspec

from nodes.systems import SYSTEMS
from nodes.tcp.settings import Address, address

ANSWER_MAX = 128 << 20

_encode = msgspec.json.Encoder(order="deterministic").encode


class _Answer(msgspec.Struct):
    body: dict[str, Any]


async def answers(member: Address, line: bytes) -> dict[str, Any] | None:
    """Return a member's answer to a request; None if it hangs up. Raises OSError, or ValueError if malformed."""
    reader, writer = await asyncio.open_connection(*member, limit=ANSWER_MAX)
    try:
        writer.write(line + b"\n")
        reply = await reader.readline()
        return msgspec.json.decode(reply, type=_Answer).body if reply else None
    finally:
        writer.close()


async def ask(
    addresses: Sequence[Address], line: bytes, equal: int, *, signed: bool = False
) -> dict[str, Any] | None:
    """Send a request to all nodes. Return the first reply on which ``equal`` of them agree, or None."""
    said: Counter[bytes] = Counter()
    for answer in asyncio.as_completed([answers(member, line) for member in addresses]):
        with suppress(OSError, ValueError):
            if (body := await answer) is not None:
                text = _encode({**body, "signature": None} if signed else body)  # each node has its own
                said[text] += 1
                if said[text] >= equal:
                    return body
    return None


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m nodes.tcp.ask", description=__doc__)
    parser.add_argument("system", choices=sorted(SYSTEMS))
    parser.add_argument("addresses", nargs="+", metavar="HOST:PORT", help="the nodes' client addresses")
    parser.add_argument("body", metavar="BODY", help='\'{"type": "read", "key": "x"}\'')
    parser.add_argument(
        "--signing-keys",
        metavar="DIR",
        help="directory of client keys; needed if the nodes use generated keys",
    )
    parser.add_argument("--timeout-s", type=float, default=5.0)
    given = parser.parse_args()
    system = SYSTEMS[given.system]
    try:
        body = msgspec.json.decode(given.body, type=dict[str, Any])
        body.pop("msg_id", None)  # always use msg_id 1, since each invocation is a new client
        client = f"c-{os.urandom(6).hex()}"
        if system.sign is not None:
            config = {"signing_keys": given.signing_keys} if given.signing_keys else {}
            body = system.sign(config, client, 1, body)
        line = _encode({"src": client, "dest": "", "body": {**body, "msg_id": 1}})
        addresses = [*map(address, given.addresses)]
        asking = ask(addresses, line, system.answers(len(addresses)), signed=system.signs_replies)
        answer = asyncio.run(asyncio.wait_for(asking, given.timeout_s))
    except ValueError as e:
        sys.stderr.write(f"{parser.prog}: {e}\n")
        return 2
    except TimeoutError:
        answer = None
    if answer is None:
        sys.stderr.write(f"{parser.prog}: not enough nodes agreed on a response\n")
        return 1
    sys.stdout.write(_encode(answer).decode() + "\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
