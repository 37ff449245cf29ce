"""Drivers and checks: their rules on a cluster without nodes, and whole runs of a small shop."""

import asyncio
import json
import threading
from itertools import chain, repeat
from pathlib import Path
from subprocess import CalledProcessError

import pytest

import splitbrain
from checkers.history import Op
from checkers.record import Record
from checkers.runs.assertions import Assertions
from harness.campaigns.defining import campaign
from harness.errors import UsageError, UserCodeError
from harness.planning.plan import make_plan
from harness.running.drivers.failed_assertion import failure_of
from harness.running.drivers.stack import Call, Stack
from harness.running.drivers.user_functions import Functions
from harness.running.recording.history_recorder import Recorder
from splitbrain._api import spec_of
from tests.harness.running.stacks import SHOP, Nodes

BRIEF = {"time_limit": 1.2, "quiet": 0.1, "rate": 30, "options": {"settling_s": 0.2, "eventually_s": 10}}
KILL = {"start_ms": 700, "stop_ms": 800, "family": "kill", "shape": "explicit", "target": ["worker"]}


def played(calls=0, options=None, **fields):
    """Call the first driver, and run the checks. Return the checker's result and the completions."""
    times = {"eventually_s": 0.1, "settling_s": 0.04, "check_timeout_s": 30, **(options or {})}
    planned = make_plan(spec_of(SHOP, (), {"options": times, **fields}))
    history, done = Recorder(None, unbuffered=False), []

    async def main():
        cluster = Nodes(None)
        functions = Functions(planned, cluster, history)
        functions.begin()
        for n in range(calls):
            op = history.record(Op(-1, 0, n, "invoke", fields["drivers"][0].__name__, value=n))
            done.append(await functions.invoke(op, None, None))
        finished = asyncio.ensure_future(functions.finish())
        await next(asyncio.as_completed([finished, cluster.failed]))

    asyncio.run(main())
    return Assertions().check(Record(history.ops)), done


def scripted(*outcomes):
    """Return a check that passes (True), fails (False) or raises in this order, and then repeats the last."""
    remaining = chain(outcomes, repeat(outcomes[-1]))

    def check(_stack, _calls):
        if isinstance(outcome := next(remaining), Exception):
            raise outcome
        assert outcome

    return check


def paid_twice(_stack, _calls):
    raise splitbrain.Violation("payout 8 was paid twice")


@pytest.mark.parametrize("kind", ["drivers", "always", "eventually"])
def test_a_violation_in_any_function_ends_the_wait_for_all_checks(kind):
    functions = {"eventually": [scripted(False)]}
    functions.setdefault(kind, []).append(paid_twice)
    result, _ = played(kind == "drivers", {"eventually_s": 600, "settling_s": 0.04}, **functions)
    [anomaly] = result.anomalies
    assert anomaly.type == "paid_twice-violated"
    assert "payout 8" in anomaly.summary


@pytest.mark.parametrize(
    ("kind", "outcomes", "verdict"),
    [
        ("eventually", (False, OSError(), True), "valid"),
        ("eventually", (True, OSError(), True), "valid"),
        ("eventually", (False,), "invalid"),
        ("eventually", (True, False, True), "invalid"),
        ("eventually", (OSError(),), "unknown"),
        ("eventually", (True, OSError()), "unknown"),
        ("always", (OSError(), True), "valid"),
        ("always", (True, False, True), "invalid"),
        ("always", (OSError(),), "unknown"),
    ],
)
def test_verdicts_of_checks(kind, outcomes, verdict):
    lists = {"eventually": [scripted(True)], kind: [scripted(*outcomes)]}
    patient = {"eventually_s": 30} if verdict == "valid" else {}
    assert played(options=patient, **lists)[0].verdict == verdict


def test_a_check_may_fail_by_returning_false_or_with_pytest():
    result, _ = played(always=[lambda *_: False], eventually=[lambda *_: pytest.fail("lost")])
    assert len({anomaly.type for anomaly in result.anomalies}) == 2


def test_a_check_that_never_concluded_is_unknown():
    assert Assertions().check(Record([], options={"checks": ["always balanced"]})).verdict == "unknown"


def test_blocked_functions_are_abandoned():
    release = threading.Event()

    def blocked(*_):
        release.wait()

    result, done = played(
        1, {"check_timeout_s": 0.01}, drivers=[blocked], eventually=[blocked], op_timeout=0.01
    )
    release.set()
    assert (result.verdict, done[0].type) == ("unknown", "info")


def test_checks_receive_the_outcome_of_each_call():
    seen = []

    def place(stack, n):
        if n == 1:
            raise ConnectionError("reset \udc80")
        return {0: stack["api"].address(80), 2: object()}[n]

    _, done = played(3, drivers=[place], eventually=[lambda _, calls: seen.append(calls)])
    assert [(call.n, call.ok) for call in seen[0]] == [(0, True), (1, False), (2, True)]
    assert seen[0][0].result == "api:80"
    assert isinstance(seen[0][1].error, ConnectionError)
    assert [op.type for op in done] == ["ok", "info", "ok"]
    assert done[0].value == [0, "api:80"]


def test_an_assertion_in_a_driver_is_a_failure():
    def pay(_stack, n):
        assert n < 1, "paid twice \udc80"

    (anomaly,) = played(3, drivers=[pay])[0].anomalies
    assert anomaly.type.startswith("pay")
    assert "paid twice" in anomaly.summary


@pytest.mark.parametrize("body", ["nowhere", "stack['apj']", "n + ''", "n.missing", "exit()"])
def test_a_bug_in_a_driver_ends_the_run(tmp_path, body):
    (tmp_path / "broken.py").write_text(f"def order(stack, n):\n    {body}\n")
    planned = make_plan(spec_of(SHOP, (), {"drivers": [f"{tmp_path}/broken.py:order"]}))

    async def main():
        await Functions(planned, Nodes(None), None).invoke(
            Op(0, 0, 0, "invoke", "order", value=0), None, None
        )

    with pytest.raises(UserCodeError, match=r"broken\.py, line 2"):
        asyncio.run(main())


def failure(tmp_path, *lines):
    """Run a check that pytest has not rewritten."""
    path, scope = tmp_path / "checks.py", {}
    path.write_text("def check(calls, log):\n" + "".join(f"    {line}\n" for line in lines))
    exec(compile(path.read_text(), path, "exec"), scope)
    log = [1, 2]
    try:
        scope["check"]([Call(n, "order", 0.0, ok=True, index=10 + n) for n in range(3)], log)
    except AssertionError as e:
        return failure_of(e), log
    raise pytest.fail.Exception("the check passed")


def test_a_plain_assert_shows_its_line_its_values_and_its_call(tmp_path):
    found, _ = failure(tmp_path, "for call in calls:", "    assert [0, 1, 1].count(", "        call.n) == 1")
    assert found.where == "checks.py:3"
    assert found.values == {"[0, 1, 1].count(call.n)": "2", "call.n": "1"}
    assert found.ops == [11]


def test_explaining_an_assertion_repeats_no_side_effect(tmp_path):
    found, log = failure(tmp_path, "rows = iter([1])", "assert log.pop() == sum(rows), 'differs'")
    assert (log, found.message) == ([1], "differs")
    assert "sum(rows)" not in found.values


def test_an_assert_inside_a_library_is_an_ordinary_error(tmp_path):
    assert failure(tmp_path, "import threading", "threading.Thread(group=1)")[0] is None


def test_a_group_stands_for_a_running_node():
    nodes = Nodes.__new__(Nodes)
    nodes.down = ("w0",)
    stacks = [Stack({"w": ("w0", "w1", "w2"), "w0": ("w0",)}, nodes, turn) for turn in range(4)]
    assert {stack["w"].address(1) for stack in stacks} == {"w1:1", "w2:1"}
    assert [node.address(1) for node in stacks[0]["w"].nodes] == ["w0:1", "w1:1", "w2:1"]


async def asynchronous(_stack, _n):
    pass


@pytest.mark.parametrize(
    ("system", "fields", "word"),
    [
        (SHOP, {}, "--checks"),
        (SHOP, {"drivers": [asynchronous]}, "async"),
        (SHOP, {"drivers": [lambda _: None]}, "stack, n"),
        (SHOP, {"drivers": asynchronous}, "list"),
        (SHOP, {"checks": SHOP, "setup": lambda _stack, _n: None}, r"\(stack\)"),
        (SHOP, {"setup": lambda _: None}, "has none"),
        (SHOP, {"checks": SHOP, "workload": "bank"}, "workload"),
        (SHOP, {"checks": __file__}, "expected a list"),
        (SHOP, {"checks": SHOP, "options": {"settling_s": 0}}, "settling_s"),
        ("raft", {"checks": SHOP}, "client file"),
    ],
)
def test_mistakes_are_rejected_before_the_run(system, fields, word):
    with pytest.raises(UsageError, match=word):
        make_plan(spec_of(system, (), fields))


def test_a_campaign_reads_a_file_of_checks():
    defaults = {"system": SHOP, "env": "process", "checks": SHOP, "time_limit": 3}
    content = campaign.Campaign(
        name="shop", defaults=defaults, vary=True, expect="invalid", signs=["assertions:charged_once-failed"]
    )
    (run,) = campaign.plan(content, campaign.Overrides(), "shop.yaml")
    assert (run.spec.workload, run.spec.rate, run.spec.time_limit) == ("drivers", 10, 3)
    assert run.spec.eventually == [f"{SHOP}:charged_once"]


SETUP = "def setup(stack): ...\ndef order(stack, n): {body}\ndrivers = [order]\n{declared}"


@pytest.mark.parametrize(
    ("body", "declared", "runs", "warns"),
    [
        ("...", "__splitbrain__ = {'setup': setup}", True, False),
        ("...", "", False, True),
        ("setup(stack)", "", False, False),
        ("...", "__splitbrain__ = {'setup': None}", False, False),
    ],
)
def test_a_file_must_declare_its_setup(tmp_path, capsys, body, declared, runs, warns):
    (file := tmp_path / "checks.py").write_text(SETUP.format(body=body, declared=declared))
    assert spec_of(SHOP, (), {"checks": file}).setup == ([f"{file}:setup"] if runs else [])
    assert ("__splitbrain__" in capsys.readouterr().err) == warns


def test_the_setup_of_a_client_file_stays_its_hook(tmp_path):
    hook = "def create(members): ...\n__splitbrain__['setup'] = create\n"
    (file := tmp_path / "client.py").write_text(Path(SHOP).read_text() + hook)
    assert spec_of(file, (), {"checks": file}).setup == []


def test_a_failed_setup_ends_the_run_with_its_error():
    def login(_stack):
        raise PermissionError("401")

    planned = make_plan(spec_of(SHOP, (), {"checks": SHOP, "setup": login}))

    async def main():
        await Functions(planned, Nodes(None), None).set_up()

    with pytest.raises(UserCodeError, match=r"login.*401.*test_functions\.py"):
        asyncio.run(main())


def reaches_nodes(stack, _calls):
    assert stack["worker"].exec("sh", "-c", "echo $SPLITBRAIN_NODE") == "worker\n"
    with pytest.raises(CalledProcessError):
        stack["api"].exec("false")


def test_a_correct_shop_is_valid(tmp_path):
    prepared = []

    def prepare(stack):
        prepared.append(stack["api"].exec("sh", "-c", "cat $SPLITBRAIN_DATA/orders"))

    found = splitbrain.run(
        SHOP, checks=SHOP, setup=prepare, eventually=[reaches_nodes], store=tmp_path, **BRIEF
    )
    found.assert_valid()
    assert prepared == [""], "once, and before the first call"
    ops = list(map(json.loads, (found.directory / "history.jsonl").read_text().splitlines()))
    numbers = [op["value"] for op in ops if op["type"] == "invoke"]
    assert numbers == list(range(len(numbers)))
    assert splitbrain.check(found.directory).verdict == "valid"


@pytest.mark.nightly
def test_a_double_charge_is_the_headline_and_a_hunt_finds_it(tmp_path, monkeypatch):
    monkeypatch.setenv("BUG", "forgets")
    times = {"time_limit": 3, "options": {"settling_s": 2, "eventually_s": 2}}
    late = {**KILL, "start_ms": 2000, "stop_ms": 2100}
    found = splitbrain.run(SHOP, checks=SHOP, faults=[late], store=tmp_path, **BRIEF | times)
    assert found.signs == splitbrain.check(found.directory).signs == ["assertions:charged_once-failed"]
    assert "rows.count(str(call.n)) = 2" in found.diagnosis
    assert "charged_once" in found.report.read_text().partition("<h1>")[2].partition("</hgroup>")[0]
    hunted = splitbrain.hunt(
        SHOP, checks=SHOP, runs=6, shrink=False, store=tmp_path, options={"eventually_s": 5}
    )
    assert hunted.signs[:1] == found.signs


@pytest.mark.nightly
def test_a_test_that_never_worked_gets_no_fault(tmp_path):
    def order(_stack, _n):
        raise PermissionError("401")

    with pytest.raises(UsageError, match="401"):
        splitbrain.run(SHOP, drivers=[order], faults=[KILL], store=tmp_path, options={"init_timeout_s": 5})
    (history,) = {path.resolve() for path in tmp_path.glob("*/*/history.jsonl")}
    assert b'"kill"' not in history.read_bytes()


@pytest.mark.nightly
def test_drivers_that_keep_failing_after_the_faults_are_invalid(tmp_path):
    def order(_stack, n):
        if n > 10:
            raise ConnectionError

    times = {"time_limit": 3, "options": {"eventually_s": 1}}
    found = splitbrain.run(SHOP, drivers=[order], faults=[KILL], store=tmp_path, **BRIEF | times)
    assert found.signs == ["progress:no-progress-after-heal"]


def test_the_cluster_learns_which_addresses_are_for_checks(monkeypatch):
    asked = set()
    monkeypatch.setattr(
        Nodes, "address", lambda _, _node, port, for_check=False: asked.add((port, for_check))
    )

    def driver(stack, _n):
        stack["worker"].address(1)

    def check(stack, _calls):
        stack["worker"].nodes[0].address(2)

    played(1, drivers=[driver], always=[check])
    assert asked == {(1, False), (2, True)}
