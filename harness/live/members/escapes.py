"""Finds the nodes that respond although they are paused or dead, because their server is out of the harness's reach.

Only a response to a request that was sent after the fault began is proof. Where the harness delivers requests itself,
any client's request will do. The client of a third-party system may have asked another node, or a cache. So the
harness makes a request of its own there: it connects to the node's port, and closes its half of the connection at
once. The kernel accepts that for a paused server too, but only a server that runs can send data, or close its half.
"""

from __future__ import annotations

import socket
from collections.abc import Container, Iterable
from contextlib import suppress

from harness.live.members.member import Member


class EmptyRequest:
    """A TCP connection to a server on this machine, on which nothing is sent but the end of the stream."""

    def __init__(self, endpoint: tuple[str, int]) -> None:
        self._socket = socket.socket()
        self._socket.setblocking(False)
        self._socket.connect_ex(endpoint)
        self._is_sent = False
        with suppress(OSError):  # a local connection is established at once, unless it is refused or dropped
            self._socket.getpeername()
            self._socket.shutdown(socket.SHUT_WR)
            self._is_sent = True

    def is_answered(self) -> bool:
        """Return whether data or the end of the stream has arrived. A reset may come from the kernel."""
        try:
            self._socket.recv(1, socket.MSG_PEEK)
        except OSError:
            return False
        return self._is_sent

    def close(self) -> None:
        self._socket.close()


class EscapeWatch:
    """Watches those of the ``members`` that are paused now, if ``are_paused``, or else those that are down.

    With ``are_third_party``, they must be processes of this machine.
    """

    def __init__(self, members: Iterable[Member], *, are_paused: bool, are_third_party: bool) -> None:
        self._are_paused = are_paused
        self._are_third_party = are_third_party
        self._incarnations = {member: member.incarnation for member in members if self._is_held(member)}
        self._requests = {
            member.name: EmptyRequest(endpoint)
            for member in self._incarnations
            if are_third_party and (endpoint := member.channel.endpoint())
        }

    def responders(self, served: Container[str]) -> list[str]:
        """Return the nodes that have responded, and were held all along.

        ``served`` has the nodes at which a client's request has both begun and succeeded during the watch.
        """
        if self._are_third_party:
            served = {node for node, request in self._requests.items() if request.is_answered()}
        return [
            member.name
            for member, incarnation in self._incarnations.items()
            if member.name in served and member.incarnation == incarnation and self._is_held(member)
        ]

    def close(self) -> None:
        for request in self._requests.values():
            request.close()

    def _is_held(self, member: Member) -> bool:
        if member.changing.locked():
            return False
        return member.up and member.holds > member.machine.short if self._are_paused else not member.up
