"""The version that a report gives for the system under test."""

from __future__ import annotations

import pytest

from harness.report.tested import tested as describe_system
from harness.storage import run_reader
from harness.storage.redaction import Redactor
from tests.harness.diagnosis.runs import Run, odd
from tests.harness.report.node_logs import write_log
from tests.text import mentions


def version(directory, described: str) -> str:
    odd(Run(), directory)
    (directory / "run.yaml").write_text(described)
    return describe_system(run_reader.read(directory), Redactor([])).version


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        (
            ["[7] 04:33:24.891 [INF] Starting queue-server", "[7] 04:33:24.892 [INF]   Version:  2.12.1"],
            "queue-server 2.12.1",
        ),
        (["==> Starting Store agent...", "    Version: 'v1.7.3'"], "Store agent 1.7.3"),
    ],
)
def test_a_version_on_the_line_after_the_programs_name_is_found(tmp_path, lines, expected):
    write_log(tmp_path, [(0.1, line) for line in lines])
    assert mentions(version(tmp_path, "{system: client.py, nodes: 3}"), expected)


def test_a_patched_protocol_is_told_from_the_release_whose_number_it_has(tmp_path):
    described = "{system: gossip, nodes: 3, made_by: {splitbrain: 0.5.0, sources: HASH}}"
    released, patched = (version(tmp_path, described.replace("HASH", one)) for one in ("abc1", "def2"))
    assert mentions(released, "0.5.0")
    assert released != patched


@pytest.mark.parametrize(("roles", "is_version"), [("", False), (", roles: {first: member}", True)])
def test_the_hash_of_a_protocol_is_its_version_but_that_of_a_client_file_is_not(tmp_path, roles, is_version):
    shown = version(tmp_path, f"{{system: a.py, env: process, made_by: {{files: {{a.py: abc1}}{roles}}}}}")
    assert "abc1" in shown
    assert mentions(shown, "not recorded", "client file") is not is_version
