"""Each kind of board, on real nodes, stores a note and a task at the documented limits, and rejects larger ones."""

from __future__ import annotations

import re

import pytest

from fleet.client import Fleet
from fleet.errors import MALFORMED, Refused
from tests.fleet.bft_machines import machines_in
from tests.fleet.directories import at  # noqa: F401
from tests.fleet.hybrid_machines import HYBRID, join
from tests.fleet.processes import until
from tests.fleet.running import running
from tests.nodes.tcp.processes import STEADY

# ruff: noqa: F811  the fixture is imported

pytestmark = pytest.mark.nightly

REQUEST_MAX = 8 << 20
PATIENCE_S = 120


def rejection(call, *arguments):
    with pytest.raises(Refused) as caught:
        call(*arguments)
    assert caught.value.code == MALFORMED
    return str(caught.value)


def store_largest(store):
    """Store the longest text that fits into a request, and return it. A rejection reveals the request's overhead."""
    error = rejection(store, "k", "v" * REQUEST_MAX)
    size = int(re.search(r"([\d,]+) bytes", error)[1].replace(",", ""))
    text = "v" * (2 * REQUEST_MAX - size)
    rejection(store, "k", text + "v")
    store("k", text)
    return text


def check_limits(writer, reader):
    for number in range(10):  # from here on, each msg_id has two digits
        writer.put("k", number)
    note = store_largest(writer.put)
    until(lambda: reader.get("k").value == note)
    description = store_largest(writer.add)
    assert len(reader.task("k")["what"]) == len(description)
    for store in (writer.put, writer.add):
        rejection(store, "k" * 201, "v")
        store("k" * 200, "v")


def test_raft(tmp_path):
    with running(tmp_path, 3, *STEADY), Fleet(str(tmp_path), patience_s=PATIENCE_S) as fleet:
        check_limits(fleet, fleet)


def test_hybrid(at, tmp_path):
    voter, other = tmp_path / "a", tmp_path / "b"
    assert at("a", *HYBRID).code == join(at, other, voter).code == 0
    with (
        Fleet(str(other), patience_s=PATIENCE_S) as writer,
        Fleet(str(voter), patience_s=PATIENCE_S) as reader,
    ):
        check_limits(writer, reader)


def test_bft(tmp_path):
    with machines_in(tmp_path) as machines:
        machines.set_up()
        with machines.operator() as fleet:
            check_limits(fleet, fleet)
