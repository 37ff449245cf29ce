"""``python -m nodes.tcp.ask SYSTEM HOST:PORT... BODY``: send one client request to a cluster over TCP.

It needs the cluster's secret, in ``SPLITBRAIN_KEY`` or ``--key-file``.
The request is signed if the protocol requires it, and sent to all addresses at once. The reply is printed once enough
members agree on it. The exit status is 1 if that does not happen before the timeout.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import ssl
import sys
from collections import Counter
from collections.abc import Awaitable, Iterable
from pathlib import Path
from typing import Any

import msgspec

from nodes.systems import SYSTEMS
from nodes.tcp.client_session import ClientSession
from nodes.tcp.reading import READ_MAX
from nodes.tcp.seal import Channel, RefusedError
from nodes.tcp.settings import CLUSTER, KEY_VARIABLE, Address, address, read_secret
from nodes.tcp.tls import dialling_context

_encode = msgspec.json.Encoder(order="deterministic").encode


class _Answer(msgspec.Struct):
    body: dict[str, Any]


async def _connect(member: Address) -> tuple[asyncio.StreamReader, asyncio.StreamWriter, Channel]:
    """Connect with TLS if the node has it. One that has it rejects a connection without."""
    try:
        reader, writer = await asyncio.open_connection(*member, ssl=dialling_context())
    except (ssl.SSLError, ConnectionResetError):
        return *await asyncio.open_connection(*member), Channel()
    return reader, writer, Channel(writer.get_extra_info("ssl_object").getpeercert(binary_form=True))


async def answers(member: Address, line: bytes, secret: bytes, cluster: str) -> dict[str, Any] | None:
    """Return a node's response to a request; None if it hangs up. Raises OSError, RefusedError or ValueError."""
    reader, writer, channel = await _connect(member)
    try:
        session = ClientSession(secret, writer.write, cluster, channel)
        session.send(line + b"\n")
        while data := await reader.read(READ_MAX):
            for reply in session.feed(data):
                return msgspec.json.decode(reply, type=_Answer).body
        return None
    finally:
        writer.transport.abort()


async def agreed(
    asked: Iterable[Awaitable[dict[str, Any] | None]], equal: int, *, signed: bool = False
) -> dict[str, Any] | None:
    """Return the first response on which ``equal`` nodes agree, or None. Raises RefusedError if that is why."""
    said: Counter[bytes] = Counter()
    refusal = None
    for answer in asyncio.as_completed(list(asked)):
        try:
            body = await answer
        except RefusedError as e:
            body, refusal = None, e
        except (OSError, ValueError):
            body = None
        if body is not None:
            text = _encode({**body, "signature": None} if signed else body)  # each node has its own
            said[text] += 1
            if said[text] >= equal:
                return body
    if refusal is not None:
        raise refusal
    return None


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m nodes.tcp.ask", description=__doc__)
    parser.add_argument("system", choices=sorted(SYSTEMS))
    parser.add_argument("addresses", nargs="+", metavar="HOST:PORT", help="the nodes' client addresses")
    parser.add_argument("body", metavar="BODY", help='\'{"type": "read", "key": "x"}\'')
    parser.add_argument(
        "--key-file",
        type=Path,
        metavar="FILE",
        help=f"the cluster's secret; alternatively, set {KEY_VARIABLE}",
    )
    parser.add_argument("--cluster", default=CLUSTER, metavar="ID", help="the nodes' cluster ID")
    parser.add_argument(
        "--signing-keys", metavar="DIR", help="the clients' keys, if the system signs requests"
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
        secret = read_secret(given.key_file, os.environ)
        asked = [answers(member, line, secret, given.cluster) for member in addresses]
        asking = agreed(asked, system.answers(len(addresses)), signed=system.signs_replies)
        answer = asyncio.run(asyncio.wait_for(asking, given.timeout_s))
    except ValueError as e:
        sys.stderr.write(f"{parser.prog}: {e}\n")
        return 2
    except RefusedError as e:
        sys.stderr.write(f"{parser.prog}: {e}\n")
        return 1
    except TimeoutError:
        answer = None
    if answer is None:
        sys.stderr.write(f"{parser.prog}: not enough nodes agreed on a response\n")
        return 1
    sys.stdout.write(_encode(answer).decode() + "\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
