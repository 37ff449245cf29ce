"""Files of the users' own: what is wrong with one is said in a line, before the run where that can be."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from checkers import create
from checkers.record import Record
from harness.errors import UsageError
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import execute
from harness.running.verdict.checking import own_histories
from harness.sim.cluster import SimCluster
from nemeses import registry as nemeses
from splitbrain_loader import UserFileError
from tests.checkers.histories import History
from workloads import registry as workloads

CLIENT = str(Path(__file__).with_name("desk_client.py"))


def file(folder: Path, text: str) -> str:
    path = folder / "mine.py"
    path.write_text(text)
    return str(path)


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("", "`check(operations)` or `CHECKER`"),
        ("import nothing_like_it", "ModuleNotFoundError: No module named 'nothing_like_it' (line 1)"),
    ],
)
def test_a_file_that_is_no_checker(tmp_path: Path, text: str, words: str) -> None:
    with pytest.raises(UsageError) as raised:
        make_plan(RunSpec(checkers=[file(tmp_path, text)]))
    assert str(raised.value).startswith("checkers: ")
    assert words in str(raised.value)


@pytest.mark.parametrize(
    ("body", "words"),
    [
        ("return [3]", "check yielded 3"),
        ("1 / 0", "ZeroDivisionError: division by zero (line 2)"),
    ],
)
def test_a_checker_that_errs_cannot_judge(tmp_path: Path, body: str, words: str) -> None:
    checker = create(file(tmp_path, f"def check(operations):\n    {body}\n"))
    with pytest.raises(UserFileError) as raised:
        checker.check(Record([]))
    assert words in str(raised.value)


def test_what_a_checker_yields_is_an_anomaly(tmp_path: Path) -> None:
    checker = create(file(tmp_path, "def check(operations):\n    yield 'late', operations[:1], 'too late'\n"))
    history = History()
    history.done(0, "write", 1)
    result = history.judge(checker)
    assert (result.verdict, result.checker, result.why) == ("invalid", "mine", "found 1 late")
    assert (result.anomalies[0].op_indexes, result.anomalies[0].explanation) == ([0, 1], "too late")


@pytest.mark.parametrize(
    ("spec", "words"),
    [
        ({"workload": "absent.py"}, "workload: absent.py: no such file"),
        ({"nemesis": ["absent.py"]}, "nemesis: absent.py: no such file"),
        (
            {"checkers": ["totl-queue"]},
            "mean total-queue?",
        ),
        ({"histories": {"a.jsonl": "queue"}}, "histories: this setting needs"),
    ],
)
def test_unknown_names_and_missing_files_are_rejected(spec: dict[str, Any], words: str) -> None:
    with pytest.raises(UsageError) as raised:
        make_plan(RunSpec(**spec))
    assert words in str(raised.value)


def test_a_fault_that_calls_members_needs_a_client_file(tmp_path: Path) -> None:
    fault = file(tmp_path, "def begin(host, port): pass\n")
    assert nemeses.parse(f"{fault}:leader")[1].name == "leader"
    with pytest.raises(UsageError, match=r"raft has no client.*`system`"):
        make_plan(RunSpec(nemesis=[fault]))
    planned = make_plan(RunSpec(system=CLIENT, env="process", workload="queue", nemesis=[fault]))
    assert {one.family for one in planned.schedule.faults} == {fault}


def test_a_workload_that_is_none(tmp_path: Path) -> None:
    with pytest.raises(ValueError, match=r"WORKLOAD.*`requests`"):
        workloads.get(file(tmp_path, "requests = {'read'}"))


def test_a_history_that_nobody_wrote_is_unknown_and_others_are_judged(tmp_path: Path) -> None:
    spec = RunSpec(
        histories={"a.jsonl": "queue", "b.jsonl": "queue"}, options={"checker": {"min_ok_fraction": 0.1}}
    )
    (tmp_path / "histories").mkdir()
    (tmp_path / "histories" / "b.jsonl").write_text(
        '{"process":0,"type":"invoke","f":"dequeue"}\n{"process":0,"type":"ok","f":"dequeue","value":3}\n'
    )
    absent, judged = own_histories(spec, tmp_path)
    assert (absent.verdict, absent.why) == ("unknown", "no client wrote histories/a.jsonl")
    assert (judged.verdict, judged.checker) == ("invalid", "queue of b.jsonl")
    assert judged.anomalies[0].op_indexes == []


BROKEN_FAMILY = """\
from contextlib import asynccontextmanager
from splitbrain.faults import Effect, Family, Shape

@asynccontextmanager
async def applied(fault, port, stream):
    yield Effect(["n0"], {})
    [].pop()

FAMILY = Family("mine", "fails to heal", (Shape("one", "one node", 1),), applied)
"""


@pytest.mark.nightly_except("end", "no-effect")
@pytest.mark.parametrize(
    ("text", "spec", "words"),
    [
        (
            "def begin(host, port): pass\ndef end(host, port): [].pop()\n",
            {"system": CLIENT, "env": "process", "workload": "queue", "nodes": 1},
            "mine.py: `end` failed on n0 with IndexError: pop from empty list (line 2)",
        ),
        (BROKEN_FAMILY, {}, "mine.py: `applied` raised IndexError: pop from empty list (line 7)"),
        (BROKEN_FAMILY.replace("[].pop()", "await port.kill('n99')"), {}, "KeyError: 'n99' (line 7)"),
        (BROKEN_FAMILY.replace('Effect(["n0"], {})', ""), {}, "yielded NoneType; expected an Effect"),
        (BROKEN_FAMILY.replace('["n0"]', "0"), {}, "list of node names"),
        (BROKEN_FAMILY.replace("[].pop()", "await port.at_once([lambda: 1 / 0])"), {}, "by zero (line 7)"),
        (
            BROKEN_FAMILY.replace("{}", "{'a': object()}"),
            {},
            "stored as JSON",
        ),
    ],
    ids=["end", "family", "unknown-node", "no-effect", "targets", "callback", "not-json"],
)
def test_an_exception_in_a_fault_names_its_file(tmp_path, text, spec, words):
    spec = RunSpec(nemesis=[file(tmp_path, text)], time_limit=4.0, interval=1.0, seed=1, **spec)
    outcome = execute(spec, tmp_path / "run", report=False)
    assert outcome.verdict == "unknown"
    assert any(words in result.why for result in outcome.results)


def test_a_failure_of_the_harness_is_not_blamed_on_the_fault_that_called_it(tmp_path, monkeypatch):
    family = file(tmp_path, BROKEN_FAMILY.replace("[].pop()", "await port.kill('n0')"))
    kill = SimCluster.kill
    monkeypatch.setattr(SimCluster, "kill", lambda _, node: kill(None, node))
    with pytest.raises(AttributeError):
        execute(
            RunSpec(nemesis=[family], time_limit=4.0, interval=1.0, seed=1), tmp_path / "run", report=False
        )
