"""Files that editors and PowerShell saved: UTF-8 is read, with or without a byte order mark, and all else refused."""

from __future__ import annotations

import io
import json
from pathlib import Path

import pytest

import splitbrain
from fleet.cli.plan import read_plan
from harness.cli import main
from harness.live.remote.hosts_file import read_hosts
from tests.command_line import Call, refused

SCHEDULE = "format: 1\nfaults:\n- {family: kill, shape: one, target: one, start_ms: 100, stop_ms: 300}\n"
HISTORY = '{"index":0,"time":0,"process":0,"type":"invoke","f":"read","value":null}\n'
HISTORY += '{"index":1,"time":1,"process":0,"type":"ok","f":"read","value":"é"}\n'
TRACE = '{"index":0,"time":0,"node":"n0","kind":"deliver","data":{"value":1},"step":0,"hash":0}\n'


def test_every_text_may_have_a_byte_order_mark(call: Call) -> None:
    files = {
        "c.yaml": "name: c\ndefaults: {time_limit: 0}\n",
        "s.yaml": SCHEDULE,
        "h.jsonl": HISTORY,
        "t.jsonl": TRACE,
        "hosts.yaml": "hosts: [{name: n0, host: n0.example, user: é}]\n",
    }
    for name, text in files.items():
        Path(name).write_bytes(text.encode("utf-8-sig"))
    refused(call("run", "c.yaml"), "c.yaml: defaults.time_limit: expected")
    called = call("test", "--schedule", "s.yaml", "--time-limit", "0.5", "--nodes", "3")
    assert called.code in (0, 2), called
    assert '"é"' in call("check", "h.jsonl", "--model", "register").out
    called = call("check", "h.jsonl", "--workload", "agreement", "--trace", "t.jsonl")
    assert called.code in (0, 2), called
    assert [host.user for host in read_hosts(Path("hosts.yaml")).hosts] == ["é"]


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be", "utf-32", "cp1252"])
@pytest.mark.parametrize(
    ("command", "text"),
    [
        ("run file", "name: c\n# é\n"),
        ("test --schedule file", "format: 1\n# é\n"),
        ("check file", HISTORY),
        ("check file", "process,type,f,value\n0,invoke,write,é\n"),
        ("check file", '{:type :invoke, :f :read}\n{:type :ok, :f :read, :value "é"}\n'),
        ("check h.jsonl --workload agreement --trace file", TRACE + TRACE.replace("n0", "é")),
    ],
    ids=["campaign", "schedule", "jsonl", "csv", "edn", "trace"],
)
def test_another_encoding_is_named_as_the_cause(encoding: str, command: str, text: str, call: Call) -> None:
    Path("h.jsonl").write_text(HISTORY, "utf-8")
    is_wide = encoding != "cp1252"
    Path("file").write_bytes((text.replace("é", "e") if is_wide else text).encode(encoding))
    refused(call(*command.split()), f"file:{1 if is_wide else 2}: not UTF-8", "encoding")


@pytest.mark.parametrize("encoding", ["ascii", "cp1252"])
def test_a_terminal_that_lacks_a_character(
    encoding: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "h").write_text(HISTORY.replace("é", "é🚀"), "utf-8")
    terminal = io.BytesIO()
    monkeypatch.setattr("sys.stdout", io.TextIOWrapper(terminal, encoding))
    assert main(["check", str(tmp_path / "h"), "--model", "register", "--option", "initial=1", "--json"]) == 1
    assert "é🚀" in json.loads(terminal.getvalue().decode(encoding))["anomalies"][0]["explanation"]


@pytest.mark.parametrize("name", [HISTORY * 9, "a\0b"])
def test_a_text_in_place_of_a_path(name: str) -> None:
    with pytest.raises(splitbrain.UsageError) as raised:
        splitbrain.check(name)
    assert "\n" not in str(raised.value)
    assert len(str(raised.value)) < 400


def test_json_is_not_read_as_yaml(tmp_path: Path) -> None:
    plan, path = [{"name": "no", "what": "ship 🚀", "lease_s": 1e22}], tmp_path / "plan.json"
    path.write_text(json.dumps(plan, indent="\t"))
    assert read_plan("add", [path], [], {}) == [{**plan[0], "after": []}]
    path.write_text('[{"name": "a",\n"name": "b"}]')
    with pytest.raises(splitbrain.UsageError, match=r":2: .*twice"):
        read_plan("add", [path], [], {})
