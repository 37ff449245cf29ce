"""``splitbrain doctor`` names the mistake in a setup, and passes the same setup without it."""

import re
import socket
from pathlib import Path

import pytest
import typer

from harness.cli import doctor as doctor_command
from harness.cli import gate, hunt
from harness.cli.init_templates import FILES, PROTOCOL
from tests.command_line import refused
from tests.harness.gating import projects
from tests.text import mentions

project = projects.project
CORRECT = Path(__file__).with_name("register.py").read_text()
TWO_NODES = ('"nodes": 1', '"nodes": 2')
SWALLOWING = "try:\n            result = self.call(op)\n        except (OSError, ValueError):\n            "
UNANSWERED_WRITES = ("result = self.call(op)", 'result = op["type"] == "read" and self.call(op)')

MISTAKES = {
    "missing package": ("file", "no_such_driver", ("import json", "import json, no_such_driver")),
    "missing program": ("start", "PATH", ("[sys.executable,", '["no-such-server",')),
    "command as text": ("start", "list", ("return [sys.executable", 'return "server"  # [')),
    "wrong flag": ("start", "flag", ('"-S"', '"--no-such-flag"')),
    "other port": ("start", "9001", ("place.address, port,", "place.address, 9001,")),
    "raising hook": ("start", "KeyError", ("def leads(", "def ready(host, port):\n    {}[1]\ndef leads(")),
    "data elsewhere": ("data", "place.folder", ("port, place.folder", 'port, "."')),
    "text": ("requests", "int()", ("return result", "return str(result) if type(result) is int else result")),
    "missing return": ("requests", "return", ("return result", "return None if op['type'] == 'read' else result")),
    "cas that never fails": ("requests", "False", ("return result", "return result or None")),
    "zero for no key": ("requests", "None", ('return values.get(op["key"])', 'return values.get(op["key"], 0)')),
    "exception": ("requests", "NameError", ("result = self.call(op)", "result = self.call(request)")),
    "field of another workload": ("requests", "'workloads'", ("result = self.call(op)", 'result = op["element"]')),
    "rejected writes": ("requests", "False", UNANSWERED_WRITES),
    "fixed port": ("requests", "`open`", ("connection((host, port)", "connection((host, 9001)")),
    "separate nodes": ("requests", "place.addresses", TWO_NODES, ('sys.argv[1] != "n0"', "False")),
    "undeclared refusal": ("requests", "RefusedError", TWO_NODES, ("raise RefusedError(11, ", "raise OSError(")),
    "two leaders": ("hooks", "n1", TWO_NODES, ('"leads"}) is True', '"leads"})  is not None')),
    "wrong leader": ("hooks", "n1", TWO_NODES, ('"leads"}) is True', '"leads"}) is not True')),
    "false after a crash": ("outcomes", "False", ("result = self.call(op)", f"{SWALLOWING}return False")),
    "success after a crash": ("outcomes", "success", ("result = self.call(op)", f"{SWALLOWING}return None")),
    "undeclared error": ("outcomes", "unknown_errors", ("result = self.call(op)", f"{SWALLOWING}raise LookupError")),
    "mkdir": ("restart", "place.starts", ("    return [sys", '    (place.folder/"a").mkdir()\n    return [sys')),
}  # fmt: skip
"""the row that must be the first problem, a word of its text, and the edits that make the mistake"""


def edited(*edits):
    text = CORRECT
    for old, new in edits:
        assert old in text
        text = text.replace(old, new)
    return text


def doctor(call, *edits, flags=()):
    Path("client.py").write_text(edited(*edits))
    return call("doctor", "--system=client.py", *flags)


def rows(called, status):
    return re.findall(rf"^(\S+) +{status} +(.*)", called.out, re.MULTILINE)


@pytest.mark.nightly_except("missing package", "missing program", "wrong flag")
@pytest.mark.parametrize("name", MISTAKES)
def test_a_mistake_is_named(call, name):
    part, word, *edits = MISTAKES[name]
    called = doctor(call, *edits, flags=["--option=init_timeout_s=3"] if name == "other port" else [])
    assert called.code == 1, called
    found_part, text = rows(called, "problem")[0]
    assert found_part == part, called.out
    assert word in text, called.out


@pytest.mark.nightly
def test_a_correct_setup_is_ready_and_missing_faults_have_a_remedy(call):
    called = doctor(
        call, TWO_NODES, flags=["--promise=skip_faults=pause,restart", "--strict", "--clusters=2"]
    )
    assert called.code == 2, called
    assert not rows(called, "problem")
    working = dict(rows(called, "ok"))
    assert {"start", "data", "requests", "hooks", "outcomes", "restart", "time"} <= working.keys(), called.out
    assert mentions(working["faults"], "kill")
    assert mentions(dict(rows(called, "missing"))["faults"], "partition", "skip_faults")


@pytest.mark.nightly
def test_an_undeclared_refusal_and_a_short_budget_are_warnings(call):
    only_writes = (
        "raise RefusedError",
        'raise OSError("READONLY") if op["type"] != "read" else RefusedError',
    )
    called = doctor(call, TWO_NODES, only_writes, flags=["--nemesis=pause", "--minutes=0.1"])
    assert called.code == 0, called
    warnings = dict(rows(called, "warning"))
    assert mentions(warnings["requests"], "n1", "READONLY", "RefusedError")
    assert mentions(warnings["time"], "--minutes")


@pytest.mark.nightly
def test_a_taken_port_is_not_mistaken_for_the_node(call, monkeypatch):
    monkeypatch.setattr("harness.live.third_party.namespaces.Machines._reserve", lambda _: 255)
    with socket.create_server(("127.18.255.1", 0)) as other:
        called = doctor(call, ("port = 9000", f"port = {other.getsockname()[1]}"))
    [(part, text)] = rows(called, "problem")
    assert part == "start"
    assert mentions(text, "port", "in use")


def test_without_a_system_the_machine_is_checked(call):
    called = call("doctor")
    assert called.code == 0
    assert "partitions" in dict(rows(called, "missing"))


def test_conflicting_flags_are_no_problem_of_the_setup(call):
    refused(call("doctor", "--system=raft", "--bin=node"), "--bin")


def test_a_protocol_takes_the_flags_of_a_hunt(call):
    Path("protocol.py").write_text(projects.CORRECT)
    called = call("doctor", "--system=protocol.py", "--nemesis=kill", "--first", "--jobs=2", "--time-limit=3")
    assert called.code == 0, called
    assert {"workloads", "replay", "faults"} <= dict(rows(called, "ok")).keys(), called.out


def test_a_protocol_without_a_leader_is_ready_for_all_faults_of_a_hunt(call):
    Path("protocol.py").write_text(projects.CORRECT)
    called = call("doctor", "--system=protocol.py")
    assert called.code == 0, called
    assert "request" in dict(rows(called, "ok"))["faults"]


def test_a_type_whose_usual_variants_need_a_leader_suggests_another(call):
    Path("protocol.py").write_text(projects.CORRECT)
    refused(call("test", "--system=protocol.py", "--nemesis=request"), "variant", "request:read-back")


def test_every_flag_of_a_gate_and_a_hunt_is_accepted():
    app = typer.Typer()
    for command in (doctor_command, gate, hunt):
        command.register(app)
    flags = {
        name: {flag for parameter in command.params for flag in parameter.opts}
        for name, command in typer.main.get_group(app).commands.items()
    }
    assert not (flags["gate"] | flags["hunt"]) - flags["doctor"]


def test_a_protocol_that_raises_an_error_is_not_ready(call):
    Path("protocol.py").write_text(PROTOCOL.replace("self.writes += 1", "self.wrties += 1"))
    called = call("doctor", "--system=protocol.py")
    assert called.code == 1
    assert "wrties" in rows(called, "problem")[0][1]


@pytest.mark.needs("git")
def test_a_build_that_fails_is_quoted(project, call):
    project.commit(CORRECT)
    called = call("doctor", "--system=protocol.py", "--build=echo no compiler; false")
    assert called.code == 1
    assert "no compiler" in dict(rows(called, "problem"))["build"]


@pytest.mark.nightly
@pytest.mark.needs("git")
def test_both_versions_and_an_upgrade_are_tried_without_a_change(project, call):
    project.commit(CORRECT.replace("__file__, place", '"protocol.py", place'))
    called = call("doctor", "--system=protocol.py", "--base=main", "--nemesis=kill", "--clusters=2")
    assert called.code == 0, called
    working = dict(rows(called, "ok"))
    assert "versions" in working
    assert mentions(working["faults"], "kill", "upgrade"), called.out


@pytest.mark.nightly
@pytest.mark.needs("git")
def test_a_gate_stops_if_a_request_works_on_neither_version(project, call):
    client = edited(UNANSWERED_WRITES, ("__file__, place", '"protocol.py", place'))
    project.commit(client)
    project.edit(f"{client}CHANGED = True\n")
    refused(call("gate", "--base=main", "--system=protocol.py", "--clusters=2"), "register", "False")


@pytest.mark.nightly
@pytest.mark.needs("git", "compose")
def test_a_stack_whose_images_miss_the_change_is_not_ready(project, call):
    command = "[python3, /app/service.py, 0.0.0.0, 0.0.0.0, /tmp]"
    service = f"{{image: splitbrain-base, command: {command}, expose: [8080], volumes: ['./dist:/app:ro']}}"
    client = FILES["splitbrain/client.py"] + "\ndel programs\n"
    files = {"compose.yaml": f"services: {{kv: {service}}}", "client.py": client, ".gitignore": "dist\n"}
    project.commit("", **files)
    Path("dist").mkdir()
    Path("dist/service.py").write_text(FILES["splitbrain/service.py"])
    project.edit("CHANGED = True\n")
    stack = ("--system=compose.yaml", "--option=compose={client: client.py}", "--nodes=1", "--recovery-s=2")
    called = call("doctor", *stack, "--base=main", "--workload=register", "--nemesis=kill", "--clusters=2")
    assert called.code == 1, called
    assert mentions(rows(called, "problem")[0][1], "dist/service.py", "--build")
