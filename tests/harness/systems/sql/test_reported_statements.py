"""The statements of transfers and failed transactions, on their way from the SQL client to a report."""

import asyncio
import io
import sqlite3
from unittest.mock import AsyncMock, Mock

import msgspec
import pytest

from checkers.history import Op
from harness.diagnosis.operations import Operation
from harness.live.third_party.conversation import reply_to
from harness.report.statements import involved_transactions
from harness.systems.embedded import Library, Remote, Session
from tests.harness.systems.sql.test_client import client  # noqa: F401
from workloads.bank import BankClient

TRANSFER = {"from": 0, "to": 1, "amount": 1}


@pytest.fixture
def bank(request):
    opened = request.getfixturevalue("client")
    for account in (0, 1):
        opened.invoke({"type": "write", "key": account, "value": 10})
    return opened


@pytest.mark.parametrize(("f", "value"), [("transfer", TRANSFER), ("read", None)])
def test_the_bank_records_its_statements(bank, f, value):
    call = AsyncMock(side_effect=lambda _, body: bank.invoke(body))
    done = asyncio.run(BankClient().invoke(Op(0, 0, 0, "invoke", f, value=value), "n0", call))
    assert done.statements[-1] == "COMMIT"


@pytest.mark.parametrize("last", ["SELECT", "COMMIT"])
def test_the_error_of_an_embedded_database_has_the_statements_so_far(bank, tmp_path, last):
    session = Session({"Client": lambda: Mock(invoke=bank.invoke)}, Library(None, tmp_path))
    session.answer({"workload": "bank", "config": {}})
    bank.breaks = last, sqlite3.OperationalError("disk I/O error")
    body = {"type": "txn", "txn": [["r", 0, None]]}
    remote = Mock(_lines=io.BytesIO(msgspec.json.encode(session.answer(body)) + b"\n"))
    request = AsyncMock(side_effect=lambda sent: Remote.invoke(remote, sent))
    reply = asyncio.run(reply_to(Mock(request=request), body))
    assert reply["type"] == "error"
    assert [reply["statements"][at].split()[0] for at in (0, -1)] == ["BEGIN", last]


@pytest.mark.parametrize(("cited", "quoted"), [(2, ["read", "other", "aborted"]), (0, ["aborted"])])
def test_a_report_quotes_the_transfers_that_met_a_transaction(tmp_path, cited, quoted):
    ops = [
        Op(0, 0, 0, "invoke", "transfer", value=TRANSFER),
        Op(1, 1, 1, "invoke", "transfer", value={"from": 2, "to": 3, "amount": 1}),
        Op(2, 2, 2, "invoke", "read"),
        Op(3, 3, 0, "fail", "transfer", error=[30, "deadlock"], statements=["aborted"]),
        Op(4, 4, 1, "ok", "transfer", statements=["other"]),
        Op(5, 5, 2, "ok", "read", value={"0": 9}, statements=["read"]),
    ]
    path = tmp_path / "history.jsonl"
    path.write_bytes(msgspec.json.Encoder().encode_lines(ops))
    found = involved_transactions([Operation(ops[cited], ops[cited + 3])], path)
    assert [one.statements[0] for one in found] == quoted
    assert "deadlock" in found[-1].name
