"""A pause of a node that clients never ask still shows its effect: in failed requests, or in waiting traffic."""

import os
import select
import socket

import pytest

from checkers.history import NEMESIS, Op
from harness.live.third_party.sockets import unread_connections
from harness.running.faults.failed_requests import failed_during

TIMEOUT, CONFLICT = ("info", [0, "timeout"]), ("fail", [22, "precondition"])


def fault(number, phase):
    return NEMESIS, "info", None, {"fault": number, "phase": phase, "targets": ["db"]}


def request(kind="ok", error=None):
    return [(0, "invoke", None, None), (0, kind, error, None)]


@pytest.mark.parametrize(
    ("before", "during", "failed"),
    [
        (request(), request(*TIMEOUT) * 2, 2),
        (request(), request(*CONFLICT), 0),
        (request(*TIMEOUT), request(*TIMEOUT), 0),
        ([*request(), fault(1, "start")], request(*TIMEOUT), 0),
        ([*request(), fault(1, "start")], [fault(1, "stop"), *request(*TIMEOUT)], 1),
    ],
    ids=["timeouts", "conflict", "failed-before", "other-fault", "after-other-fault"],
)
def test_only_failures_without_another_cause_count(before, during, failed):
    ops = [
        Op(index, index, process, kind, "pause" if value else "read", value=value, error=error, node="api")
        for index, (process, kind, error, value) in enumerate([*before, fault(0, "start"), *during])
    ]
    assert failed_during(ops, [op for op in ops if op.process == NEMESIS], ops[len(before)]) == failed


def test_only_unread_data_from_other_nodes_counts():
    node, peer = "127.77.0.1", "127.77.0.2"
    with socket.create_server((node, 0)) as server:
        client = socket.create_connection(server.getsockname(), source_address=(peer, 0))
        with client, server.accept()[0] as accepted:
            assert unread_connections(os.getpid(), node, [node, peer]) == 0
            client.sendall(b"query")
            select.select([accepted], [], [], 30)
            assert unread_connections(os.getpid(), node, [node, peer]) == 1
            assert unread_connections(os.getpid(), node, [node, "127.77.0.3"]) == 0
