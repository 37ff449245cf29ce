"""Nodes as people first write them: errors name whose fault it is, and every run ends."""

from __future__ import annotations

import asyncio
import re
from pathlib import Path
from typing import Any

import pytest

from checkers.history import Op
from harness.cli import _store
from harness.errors import UsageError
from harness.live.cluster import LiveCluster
from harness.planning.spec import RunSpec
from harness.running.clients import phase_requests
from harness.running.run import execute
from tests.harness.live.clusters import Client, live, script, until
from tests.workloads.drive import drive
from workloads import registry
from workloads.generators import Gen
from workloads.port import CallError, CallTimeoutError

SLOW = """
import json, os, select, sys, time
def say(m, **body):
    body["in_reply_to"] = m["body"]["msg_id"]
    print(json.dumps({"src": m["dest"], "dest": m["src"], "body": body}), flush=True)
init = json.loads(sys.stdin.readline())
me = init["body"]["node_id"]
if me == "n2" and select.select([0], [], [], 0.3)[0]:
    sys.exit("something came before init_ok")
say(init, type="init_ok")
print(json.dumps({"src": me, "dest": "n2", "body": {"type": "hello", "msg_id": 1}}), flush=True)
heard = []
for line in sys.stdin:
    m = json.loads(line)
    if m["body"]["type"] == "hello":
        heard.append(m["src"])
    else:
        say(m, type="heard", who=heard)
"""


@pytest.mark.nightly
def test_a_node_gets_nothing_before_it_answered_init_and_loses_nothing_by_it(tmp_path: Path) -> None:
    async def main(cluster: LiveCluster) -> None:
        client = Client(cluster)

        async def heard(others: list[str]) -> None:
            for _ in range(1000):
                if sorted((await client.patient("n2", type="who?"))["who"]) == others:
                    return
            raise AssertionError(f"n2 did not hear {others}")

        await heard(["n0", "n1", "n2"])
        await cluster.kill("n2")
        cluster.spawn(cluster.start("n2"))
        await until(lambda: cluster.member("n2").ready)
        assert (await client.once("n2", type="who?"))["code"] == 1  # type: ignore[index]
        await heard(["n2"])

    live(main, tmp_path / "run", bin=script(tmp_path, SLOW))


HUSHED = """
import json, sys
for line in sys.stdin:
    m = json.loads(line)
    if m["body"]["type"] != "hush":
        body = {"type": m["body"]["type"] + "_ok", "in_reply_to": m["body"]["msg_id"]}
        print(json.dumps({"src": m["dest"], "dest": m["src"], "body": body}), flush=True)
"""


@pytest.mark.nightly
def test_of_a_node_that_says_nothing_more_the_trace_tells_so(tmp_path: Path) -> None:
    async def main(cluster: LiveCluster) -> None:
        client = Client(cluster)
        for _ in range(4):
            assert await client.once("n1", type="hush") is None
        assert (await client.patient("n0", type="ping"))["type"] == "ping_ok"

    cluster = live(main, tmp_path / "run", bin=script(tmp_path, HUSHED))
    silent = {event.node: event.data for event in cluster.world if event.kind == "silent"}
    assert silent == {"n1": {"received": 4}}


class Waiting:
    """A cluster with one node, in which time passes only while somebody waits."""

    nodes = ("n0",)
    time = 0

    def now(self) -> int:
        return self.time

    async def sleep_until(self, time_ns: int) -> None:
        self.time = time_ns

    def last_words(self, node: str) -> str:
        return f"words of {node}"


@pytest.mark.parametrize(
    ("said", "times", "told"),
    [
        (
            CallError(10, "no: topology", definite=True),
            1,
            "n0 .*`topology`.*error 10: no: topology",
        ),
        (CallError(1, "n0 exited with status 2: boom", definite=True), 1, "n0 exited with status 2: boom "),
        (CallError(11, "not yet", definite=True), 3, None),
        (CallError(11, "never", definite=True), 999, "n0 .*`topology`.*error 11: never"),
        (
            CallTimeoutError(),
            999,
            "n0 .*`topology`.* within 10 s.*words of n0",
        ),
    ],
)
def test_a_node_that_does_not_take_what_sets_it_up_is_named(
    said: Exception, times: int, told: str | None
) -> None:
    asked = 0

    async def call(node: str, body: Any) -> dict[str, Any]:
        nonlocal asked
        del node, body
        asked += 1
        if asked <= times:
            raise said
        return {}

    cluster: Any = Waiting()
    setting_up = phase_requests.set_up(registry.get("broadcast"), cluster, call)
    if told is None:
        asyncio.run(setting_up)
        return
    with pytest.raises(UsageError) as caught:
        asyncio.run(setting_up)
    assert re.match(told, str(caught.value))


@pytest.mark.nightly
def test_nodes_that_die_of_a_request_are_named_with_their_last_words(tmp_path: Path) -> None:
    node = """
    import json, sys
    m = json.loads(sys.stdin.readline())
    body = {"type": "init_ok", "in_reply_to": m["body"]["msg_id"]}
    print(json.dumps({"src": "n0", "dest": m["src"], "body": body}), flush=True)
    sys.stdin.readline()
    sys.exit("boom")
    """
    path = script(tmp_path, node)
    spec = RunSpec(env="process", bin=path, nodes=2, workload="kafka", time_limit=0.5, quiet=0)
    outcome = execute(spec, tmp_path / "run", report=False)
    [startup] = [r for r in outcome.results if r.checker == "startup"]
    assert outcome.verdict == "invalid"
    assert ["exited with status 1: boom" in a.explanation for a in startup.anomalies] == [True, True]


@pytest.mark.parametrize("name", ["register", "txn-rw-register", "txn-list-append", "long-fork", "kafka"])
def test_final_reads_end_whatever_nodes_answer(name: str) -> None:
    def always(op: Op) -> tuple[int, str, Any]:
        if op.f == "poll":
            return 1, "ok", [["poll", {"0": [[0, 7], [1, 8]], "other": [[5, 5]]}]]
        if name == "kafka":  # the committed offsets
            return 1, "ok", {"0": 1, "other": 5}
        return 1, "ok", 0 if op.value is None else [[f, k, [0]] for f, k, _ in op.value]

    class Asked:
        """As if there had been ten operations."""

        def __init__(self, gen: Gen) -> None:
            self.gen = gen

        def op(self, ctx: Any) -> Any:
            ctx.asked = 10
            answer = self.gen.op(ctx)
            return None if answer is None else (answer[0], Asked(answer[1]))

        def update(self, ctx: Any, op: Op) -> Gen:
            return Asked(self.gen.update(ctx, op))

    final = registry.get(name).final
    assert final is not None
    assert len(drive(Asked(final({})), always, ops_max=1000)) < 200


def test_final_reads_end_when_nobody_answers() -> None:
    def never(op: Op) -> tuple[int, str, Any]:
        return 1_000_000_000, "fail", op.value

    final = registry.get("kafka").final
    assert final is not None
    asked = drive(phase_requests.IdleTimeout(10_000_000_000, 0, final({})), never, ops_max=1000)
    assert max(op.time for op in asked) <= 12_000_000_000


@pytest.mark.parametrize(
    ("answers", "agreed"),
    [
        ([("ok", [1, 2], None), ("ok", [2, 1], None)], True),
        ([("ok", [1, 2], None), ("ok", [1], None)], False),
        ([("ok", [1], None), ("fail", None, [11, "ask the primary"])], True),
        ([("ok", [1], None), ("fail", None, [1, "n1 is down"])], False),
        ([("fail", None, [11, "no leader"])], False),
    ],
)
def test_reads_are_repeated_until_nodes_agree(answers: list[tuple[Any, Any, Any]], agreed: bool) -> None:
    read = [Op(-1, 0, 0, kind, "read", None, value, "n0", error) for kind, value, error in answers]
    assert phase_requests.agree(read) == agreed


def test_a_crash_is_written_where_the_store_is(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SPLITBRAIN_STORE", "elsewhere")
    assert _store(["test", "--store", "here"]) == _store(["test", "--store=here"]) == Path("here")
    assert _store(["test"]) == Path("elsewhere")
