"""An error means the same in every spelling."""

import pytest

from checkers.errors import ErrorKind, classify, is_timeout

TIMEOUTS = [
    "timeout",
    "Timeout",
    "Timed out",
    "TIME-OUT",
    "ETIMEDOUT",
    "i/o timeout",
    "request_timeout",
    "context deadline exceeded",
    "DEADLINE_EXCEEDED",
    "DeadlineExceeded",
    "deadline has elapsed",
    "java.net.SocketTimeoutException",
    "no reply",
    "no response in time",
    "n1 did not respond",
    ["timeout", "read"],
    {"type": "timeout"},
    {"timeout": True},
    [13, "ReadTimeout: "],
    {"code": 13, "text": "TimeoutError: "},
]


@pytest.mark.parametrize("error", TIMEOUTS, ids=str)
def test_the_timeout_of_a_client_in_any_spelling(error):
    assert ErrorKind.TIMEOUT | ErrorKind.CLIENT_TIMEOUT in classify(error)


@pytest.mark.parametrize(
    "error",
    [[0, "Timeout"], [13, "upstream timed out"], "504 Gateway Time-out", "HTTP 408: Request Timeout"],
    ids=str,
)
def test_a_timeout_that_a_node_reports_is_not_that_of_its_client(error):
    assert is_timeout(error)
    assert ErrorKind.CLIENT_TIMEOUT not in classify(error)


@pytest.mark.parametrize(
    "error",
    [
        None,
        13,
        [],
        {"timeout": False},
        "gap in timestamps",
        "KeyError: 'deadline'",
        "missing field `timeout`",
        "bad timeout_ms",
    ],
    ids=str,
)
def test_other_errors_and_the_names_of_fields_are_no_timeouts(error):
    assert not is_timeout(error)


@pytest.mark.parametrize(
    ("error", "kind"),
    [
        ("ConnectionResetError", ErrorKind.IO | ErrorKind.UNAVAILABLE),
        ("[Errno 5] Input/output error", ErrorKind.IO),
        ("handshake_refused: unknown version", ErrorKind.UNAVAILABLE),
        ([11, "No Leader"], ErrorKind.UNAVAILABLE),
        ("Checksum mismatch", ErrorKind.DAMAGE),
        ("division by zero", ErrorKind(0)),
    ],
    ids=str,
)
def test_other_kinds(error, kind):
    assert classify(error) == kind


@pytest.mark.parametrize(
    ("error", "kind"),
    [
        ([1, "cannot open a client: EOFError"], ErrorKind.UNOPENED),  # data
        ("1: cannot open a client: ", ErrorKind.UNOPENED),  # data
        ([1, "cannot open the table"], ErrorKind(0)),
        ("rejected at first (11: no), then no response in time", ErrorKind.PASSED_ON),  # data
        ("no response in time, then rejected by n2 (11: no)", ErrorKind.REJECTED_LATE),  # data
        ([13, "rejected at first"], ErrorKind(0)),
        ("no response in time", ErrorKind(0)),
    ],
    ids=str,
)
def test_the_errors_that_our_clients_have_stored_in_histories(error, kind):
    assert classify(error) & (ErrorKind.UNOPENED | ErrorKind.PASSED_ON | ErrorKind.REJECTED_LATE) == kind
