"""Bad input as a new user gives it: one clear line, code 254, and nothing written."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.command_line import Call, refused

FLAGS = [
    ([], ["no command given"]),
    (["tset"], ["tset", "test"]),
    (["frobnicate"], ["frobnicate", "run, hunt, gate"]),
    (["cluster", "frobnicate"], ["frobnicate", "available commands: up, add, remove, replace, status"]),
    (["cluster", "up", "--nodes", "x"], ["cluster up: ", "--nodes"]),
    (["cluster"], ["Missing command", "available commands: up, add, remove, replace, status"]),
    (["test", "--sead", "3"], ["--sead", "--seed"]),
    (["test", "--seed"], ["--seed"]),
    (["test", "--seed", "x"], ["--seed"]),
    (["test", "--seed", "-1"], ["--seed", "-1"]),
    (["test", "--seed", str(1 << 63)], ["--seed"]),
    (["test", "--nodes", "0"], ["--nodes", "got 0"]),
    (["test", "--nodes", "five"], ["--nodes"]),
    (["test", "--time-limit", "0"], ["--time-limit"]),
    (["test", "--time-limit", "nan"], ["--time-limit"]),
    (["test", "--time-limit", "inf"], ["--time-limit"]),
    (["test", "--rate", "-5"], ["--rate"]),
    (["test", "--concurrency", "2x"], ["--concurrency", "2x"]),
    (["test", "--concurrency", "0"], ["--concurrency", "a number of clients, or 2n"]),
    (["test", "--transport", "udp"], ["--transport", "'udp'", "available: stdio, tcp"]),
    (["test", "--hosts", "hosts.yaml"], ["--hosts", "--env ssh"]),
    (["test", "--image", "redis"], ["--image", "--env docker"]),
    (["test", "--arg", "x"], ["--arg", "--bin"]),
    (
        ["test", "--schedule", "absent.yaml"],
        ["--schedule", "absent.yaml", "no such file", "a fault schedule"],
    ),
    (["test", "--schedule", "."], ["--schedule", "is a directory", "a fault schedule"]),
    (["test", "--env", "simm"], ["simm", "'sim'"]),
    (["test", "--system", "rafft"], ["rafft", "'raft'"]),
    (["test", "--workload", "regster"], ["regster", "'register'"]),
    (["test", "--nemesis", "partitoin"], ["partitoin", "'partition'"]),
    (["test", "--nemesis", "partition:halfs"], ["partition:halfs", "partition:halves"]),
    (["test", "--nemesis", "kill,,pause"], ["--nemesis", "empty name"]),
    (["test", "--bug", "short-red-quorum"], ["short-red-quorum", "'short-read-quorum'"]),
    (["test", "--option", "keys"], ["--option", "NAME=VALUE"]),
    (["test", "--option", "config={null: 1}"], ["options.config", "Expected `str`"]),
    (["test", "--bin", "./node", "--env", "sim"], ["./node", "simulation"]),
    (["test", "--workload", "unique-ids"], ["unique-ids", "generate", "raft"]),
    (["run"], ["CAMPAIGN"]),
    (["run", "absent.yaml"], ["absent.yaml", "no such file"]),
    (["run", "."], [".", "directory", "campaign file"]),
    (["run", "c.yaml", "--seeds", "0"], ["--seeds"]),
    (["run", "c.yaml", "--jobs", "0"], ["--jobs"]),
    (["run", "c.yaml", "--seeds", "2", "--seed", "3"], ["--seeds", "--seed"]),
    (["run", "c.yaml", "--env", "docekr"], ["docekr", "'docker'"]),
    (["run", "c.yaml", "--time-limit", "-1"], ["--time-limit"]),
    (["run", "c.yaml", "--group", "x"], ["unknown group 'x'"]),
    (["run", "c.yaml", "--junit", "no/such/folder/j.xml"], ["--junit", "no/such/folder"]),
    (["run", "c.yaml", "--junit", "."], ["--junit", "is a directory"]),
    (["run", "c.yaml", "--summary", "."], ["--summary", "is a directory"]),
    (["replay"], ["RUN"]),
    (["replay", "latest"], ["no runs yet"]),
    (["replay", "absent"], ["absent", "does not exist"]),
    (["replay", "."], ["run.yaml"]),
    (["report", "absent"], ["absent", "does not exist"]),
    (["check", "absent.jsonl"], ["absent.jsonl", "no such file"]),
    (["check", "h.jsonl", "--model", "registre"], ["registre", "'register'"]),
    (["check", "h.jsonl", "--workload", "regster"], ["regster", "'register'"]),
    (["check", "h.jsonl", "--model", "register", "--workload", "register"], ["mutually exclusive"]),
    (["check", "h.jsonl", "--format", "jsnl"], ["jsnl", "'jsonl'"]),
    (["check", "h.jsonl", "--budget-s", "0"], ["--budget-s"]),
    (["check", "h.jsonl", "--workload", ""], ["--workload", "''"]),
    (["check", "h.jsonl", "--trace", "absent"], ["--trace", "absent", "a trace"]),
    (["check", "h.jsonl", "--option", "budgt_s=3"], ["--option budgt_s", "'budget_s'"]),
    (["check", "h.jsonl", "--option", "budget_s=x"], ["--option budget_s", "a number", "'x'"]),
    (["check", "h.jsonl", "--workload", "monotonic", "--option", "fs=1"], ["--option fs", "a list of names"]),
    (["list", "checkers", "--into", "absent.md"], ["absent.md", "no such file", "a Markdown file"]),
    (["list", "sytems"], ["sytems", "'systems'"]),
    (["bugs", "no-sesions"], ["no-sesions", "'no-sessions'"]),
    (["bugs", "--campaign", "c.yaml"], ["c.yaml", "does not enable all of the requested bugs"]),
    (["test", "--option", "checker={budget_s: 5, budget_s: 6}"], ["'budget_s' is given twice"]),
    (
        ["test", "--option", "checker={total: 5}"],
        ["options.checker.total", "not an option of linearizability"],
    ),
    (["check", "h.jsonl", "--option", "wfr_keys=true"], ["--option wfr_keys", "it applies to rw-register"]),
]


@pytest.mark.parametrize(
    ("argv", "words"), FLAGS, ids=lambda v: " ".join(v)[:40] if isinstance(v, list) else None
)
def test_flags(call: Call, argv: list[str], words: list[str]) -> None:
    Path("c.yaml").write_text("name: c\nmatrix: {nemesis: [[power-loss]]}\n")
    Path("h.jsonl").write_text('{"index":0,"time":0,"process":0,"type":"invoke","f":"read","key":0}\n')
    refused(call(*argv), *words)
    assert not Path("store").exists()


GOOD = "name: c\nmatrix:\n  nemesis: [[partition]]\nseeds: {start: 1, count: 2}\ncriteria: {invalid: 0}\n"

KILL = "{family: kill, shape: one, start_ms: 1, stop_ms: 2, target: all}"
FILES = [
    ("", ["mapping"]),
    ("- a\n- b\n", ["mapping"]),
    ("matrix: {}\n", ["`name` is missing"]),
    ("name: [c]\n", ["name", "a string"]),
    ("name: ../c\n", ["name", "letters"]),
    ("name: café\n", ["name", "ASCII"]),
    ("name: c\nmatrx: {}\n", ["'matrx'", "'matrix'"]),
    ("name: c\nmatrix: [raft]\n", ["matrix", "a mapping", "a list"]),
    ("name: c\nmatrix: {system: raft}\n", ["matrix.system", "a list"]),
    ("name: c\nmatrix: {sytem: [raft]}\n", ["matrix", "'sytem'", "'system'"]),
    ("name: c\nmatrix: {args: [fast]}\n", ["matrix.args", "list of lists", "fast"]),
    ("name: c\nseeds: many\n", ["seeds", "a count"]),
    ("name: c\nseeds: 0\n", ["seeds", "1"]),
    ("name: c\nmatrix: {nemesis: []}\n", ["matrix.nemesis", "empty"]),
    ("name: c\nmatrix: {nemesis: [[partitoin]]}\n", ["'partitoin'", "'partition'"]),
    ("name: c\nmatrix: {seed: [1]}\n", ["matrix.seed"]),
    ("name: c\nmatrix: {system: [raftt]}\n", ["'raftt'", "'raft'"]),
    ("name: c\nmatrix: {workload: [registr]}\n", ["'registr'", "'register'"]),
    ("name: c\ndefaults: {nodes: 0}\n", ["defaults.nodes", ">= 1"]),
    ("name: c\ndefaults: {nodes: many}\n", ["defaults.nodes", "an integer", "a string"]),
    ("name: c\ndefaults: {nodes: }\n", ["defaults.nodes", "an integer", "nothing"]),
    ("name: c\ndefaults: {node: 5}\n", ["defaults", "'node'", "'nodes'"]),
    ("name: c\ndefaults: {env: simm}\n", ["defaults.env", "'simm'", "'sim'"]),
    (
        "name: c\ndefaults: {env: process, bin: /bin/cat, nemesis: [power-loss]}\n",
        ["'power-loss'", "'process'"],
    ),
    ("name: c\ndefaults: {transport: udp}\n", ["defaults.transport", "'udp'", "available: stdio, tcp"]),
    ("name: c\ndefaults: {rate: -5}\n", ["defaults.rate", "> 0"]),
    ("name: c\ndefaults: {options: {checker: {budgt_s: 3}}}\n", ["options.checker.budgt_s", "'budget_s'"]),
    (
        "name: c\ndefaults: {options: {checker: {fs: [x]}}}\n",
        ["options.checker.fs", "it applies to monotonic"],
    ),
    ("name: c\nseeds: {start: -1}\n", ["seeds.start"]),
    ("name: c\nseeds: {cuont: 3}\n", ["seeds", "'cuont'", "'count'"]),
    ("name: c\nseeds: []\n", ["seeds", "empty"]),
    ("name: c\nseeds: {start: 9223372036854775807, count: 2}\n", ["seeds", "2**63"]),
    ("name: c\nseeds: {count: 1000000000}\n", ["seeds.count"]),
    ("name: c\ncriteria: {invalid: none}\n", ["criteria.invalid", "an integer"]),
    ("name: c\ncriteria: {invlid: 0}\n", ["criteria", "'invlid'", "'invalid'"]),
    ("name: c\ncriteria: {min_ok_fraction: 2}\n", ["criteria.min_ok_fraction"]),
    ("name: c\ncriteria: {min_effective: {partition: high}}\n", ["criteria.min_effective"]),
    (
        "name: c\ncriteria: {min_effective: {partitoin: 0.5}}\n",
        ["criteria.min_effective", "'partitoin'", "'partition'"],
    ),
    ("name: c\nruns: 3\n", ["runs: expected a list, got an integer"]),
    ("name: c\nexpect: vlid\n", ["expect", "'vlid'", "'valid'"]),
    ("name: c\nkeep: some\n", ["keep", "'some'"]),
    ("name: c\nruns: [{name: a}, {name: a}]\n", ["two groups", "'a'"]),
    ("name: c\nruns: [{matrix: {bug: [nosuch]}}]\n", ["nosuch"]),
    ("name: c\nruns: []\n", ["no runs"]),
    ("name: c\nsigns: ['linearizability:nonlinearizable']\n", ["signs", "expect: invalid"]),
    ("name: c\nexpect: invalid\nsigns: ['linearizability:stale']\n", ["signs", "'stale'", "nonlinearizable"]),
    (
        "name: c\nexpect: invalid\nsigns: ['linearisability:stale']\n",
        ["signs", "did you mean linearizability"],
    ),
    ("name: c\ndefaults: {faults: [{stop: 2}]}\n", ["faults[0]", "'stop'", "'stop_ms'"]),
    (f"name: c\ndefaults: {{faults: [{KILL.replace('kill', 'kil')}]}}\n", ["faults[0].family", "'kill'"]),
    (
        f"name: c\ndefaults: {{nemesis: [kill], faults: [{KILL}]}}\n",
        ["faults", "cannot be combined with `nemesis`"],
    ),
    ("name: c\nname: d\n", ["c.yaml:2", "'name'", "twice"]),
    ("name: c\n  bad: indent\n", ["c.yaml:2", "invalid YAML"]),
    ("name: c\nmatrix: {nemesis: [[partition]\n", ["c.yaml:3", "invalid YAML"]),
    ("name: !!python/object/apply:os.system [echo]\n", ["invalid YAML"]),
    ("name: c\ndefaults: &a {options: *a}\n", ["c.yaml"]),
    ("name: c\n1: 2\n", ["not a string"]),
    ("name: c\x01\n", ["invalid YAML"]),
]


@pytest.mark.parametrize(("text", "words"), FILES)
def test_campaign_files(call: Call, text: str, words: list[str]) -> None:
    Path("c.yaml").write_text(text)
    refused(call("run", "c.yaml"), "c.yaml", *words)
    assert not Path("store").exists()


@pytest.mark.parametrize("command", ["replay", "report"])
def test_an_archive_must_be_unpacked(call: Call, command: str) -> None:
    Path("run.tar.gz").write_bytes(b"\x1f\x8b")
    refused(call(command, "run.tar.gz"), "run.tar.gz", "unpack")


def test_not_text(call: Call) -> None:
    Path("c.yaml").write_bytes(b"name: c\nx: \xff\xfe\n")
    refused(call("run", "c.yaml"), "c.yaml:2", "UTF-8")


def test_deep_nesting(call: Call) -> None:
    Path("c.yaml").write_text("name: c\ndefaults: " + "[" * 5000 + "]" * 5000)
    refused(call("run", "c.yaml"), "c.yaml")


def test_store_is_a_file(call: Call) -> None:
    Path("store").write_text("")
    refused(call("test", "--time-limit", "1"), "--store", "expected a directory")


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("faults: 3", ["faults: expected a list"]),
        ("faults: [3]", ["faults[0]: expected a mapping"]),
        ("faults: [{}]", ["faults[0]: start_ms is missing"]),
        ("format: 9\nfaults: []", ["format: unknown value '9'", "1"]),
        ("faults: [", ["invalid YAML"]),
        (
            "faults:\n- {start_ms: 1, start_ms: 2}",
            ["--schedule: s.yaml:2: invalid YAML: the key 'start_ms' is given twice\n"],
        ),
        (
            "faults: [{family: kil, shape: one, start_ms: 1, stop_ms: 2, target: all}]",  # data
            ["faults[0].family", "'kil'", "'kill'"],
        ),
    ],
)
def test_schedules(call: Call, text: str, words: list[str]) -> None:
    Path("s.yaml").write_text(text)
    refused(call("test", "--schedule", "s.yaml"), "--schedule", "s.yaml", *words)
    assert not Path("store").exists()


HISTORY = (
    '{"index":0,"time":0,"process":0,"type":"invoke","f":"write","key":0,"value":1}\n'
    '{"index":1,"time":9,"process":0,"type":"ok","f":"write","key":0,"value":1}\n'
)


def test_a_history_cut_off(call: Call) -> None:
    Path("h.jsonl").write_text(HISTORY)
    assert call("check", "h.jsonl").code == 2  # a write that nobody read
    for cut in (len(HISTORY) - 2, len(HISTORY) - 30, len(HISTORY) // 2 + 3):
        Path("h.jsonl").write_text(HISTORY[:cut])
        refused(call("check", "h.jsonl"), "h.jsonl:2")


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("{}", ["h.jsonl:3"]),
        ("[1]", ["h.jsonl:3"]),
        ("\xff", ["h.jsonl:3"]),
        ('{"index":2,"time":9,"process":0,"type":"purple","f":"write"}', ["h.jsonl:3", "purple"]),
        ('{"index":2,"time":"soon","process":0,"type":"ok","f":"write"}', ["h.jsonl:3"]),
    ],
)
def test_a_line_that_is_no_op(call: Call, line: str, words: list[str]) -> None:
    Path("h.jsonl").write_bytes(HISTORY.encode() + line.encode("latin-1") + b"\n")
    refused(call("check", "h.jsonl"), *words)


def test_functions_that_say_nothing(call: Call) -> None:
    Path("h.jsonl").write_text(HISTORY.replace("write", "juggle"))
    refused(call("check", "h.jsonl"), "juggle", "--workload")
