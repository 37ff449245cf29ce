"""Requests that workloads send to provoke a bug, and what correct services and client files make of them."""

from __future__ import annotations

from pathlib import Path
from unittest.mock import patch

import pytest

from harness.planning.spec import RunSpec
from harness.running.run import execute
from nodes.kernel import PRECONDITION_FAILED, error
from nodes.systems import SYSTEMS
from tests.workloads.drive import drive, invoked
from tests.workloads.guarantees import bugs, services
from tests.workloads.guarantees.rows import REGISTER
from tests.workloads.guarantees.table import SYSTEM, system_of
from workloads.registry import WORKLOADS

DESK = Path(__file__).parents[1] / "docs" / "desk_client.py"
KEEPS_HANDLES = """

class Client(Client):
    def invoke(self, op):
        handles = vars(self).setdefault("handles", {})
        if op["type"] == "acquire":
            if token := super().invoke(op):
                handles[op["key"]] = token
            return token
        token = handles.pop(op["key"]) if op["type"] == "release" else handles[op["key"]]
        return super().invoke({**op, "token": token})
"""


@pytest.mark.parametrize(
    ("token", "options", "is_sent"), [(7, {}, True), (None, {}, False), (7, {"stale_percent": 0}, False)]
)
def test_old_tokens_are_sent_even_if_no_acquire_is_rejected(token, options, is_sent):
    history = drive(WORKLOADS["lock"].generator(options), lambda op: (1, "ok", op.value or token))
    assert {op.f for op in invoked(history) if "stale" in (op.value or ())} == (
        {"use", "release"} if is_sent else set()
    )


def test_an_outage_leaves_no_empty_keys_at_which_the_final_reads_would_stop():
    history = drive(WORKLOADS["mv-register"].generator({"keys": 2}), lambda op: (1, "fail", op.value))
    assert {op.key for op in history} == {0, 1}


@pytest.mark.nightly
@pytest.mark.parametrize("declared", ["", "unknown_errors = (KeyError,)"])
def test_a_client_file_may_raise_for_a_lock_that_it_has_released(tmp_path, declared):
    client = tmp_path / "client.py"
    client.write_text(DESK.read_text().replace("__file__", repr(str(DESK))) + KEEPS_HANDLES + declared)
    spec = RunSpec(
        system=str(client), env="process", nodes=1, workload="lock", concurrency=4, time_limit=2, quiet=0.1
    )
    outcome = execute(spec, tmp_path / "run", report=False)
    assert outcome.verdict == "valid", outcome.results
    assert "KeyError" in (tmp_path / "run" / "history.jsonl").read_text()


class RejectsSomeCas(bugs.Correct):
    def answer(self, exchange):
        return error(PRECONDITION_FAILED, "mismatch") if self._is_due(exchange) else super().answer(exchange)


class ReportsConflicts(bugs.Correct):
    def answer(self, exchange):
        return error(30, "conflict") if self._is_due(exchange) else super().answer(exchange)


def linearizability_of(service, folder, **checker):
    spec = RunSpec(system=SYSTEM, nodes=1, time_limit=1, options={"checker": checker})
    with patch.dict(SYSTEMS, {SYSTEM: system_of(REGISTER, service(services.Store(), "cas"))}):
        return execute(spec, folder, report=False).results[0]


def test_a_run_fails_for_a_wrong_rejection_unless_it_is_reported_as_a_conflict(tmp_path):
    assert linearizability_of(bugs.Correct, tmp_path / "correct").verdict == "valid"
    assert linearizability_of(ReportsConflicts, tmp_path / "conflicts").verdict == "valid"
    anomaly = linearizability_of(RejectsSomeCas, tmp_path / "wrong").anomalies[0]
    assert anomaly.data["kind"] == "wrongly rejected compare-and-set"
    assert "RefusedError(30" in anomaly.facts.assumption


def test_a_stored_run_is_checked_with_the_strictness_that_it_had(tmp_path, call):
    linearizability_of(RejectsSomeCas, tmp_path / "run")
    history = tmp_path / "run" / "history.jsonl"
    imported = tmp_path / "history.jsonl"
    imported.write_bytes(history.read_bytes())

    def exit_code(file):
        return call("check", str(file), "--checker", "linearizability").code

    assert (exit_code(history), exit_code(imported)) == (1, 0)
    run_file = tmp_path / "run" / "run.yaml"
    run_file.write_text(run_file.read_text().replace("strict_cas", "unused"))
    assert exit_code(history) == 0
