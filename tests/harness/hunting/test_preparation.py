"""Which workloads a hunt of a simulated protocol leaves out."""

from pathlib import Path

import pytest

from harness.cli.init_templates import PROTOCOL
from harness.hunting.preparing.preparation import prepare
from harness.planning.spec import RunSpec

REJECTING = """
import msgspec
import splitbrain

def build(node_id, *arguments, inner=SYSTEM.build):
    core = inner(node_id, *arguments)
    handle = core.handle
    def rejecting(event, now):
        if isinstance(event, splitbrain.Request) and node_id != "n0":
            return [splitbrain.Reply(event.client, event.msg_id, splitbrain.error(11, "not the primary"))]
        return handle(event, now)
    core.handle = rejecting
    return core

SYSTEM = msgspec.structs.replace(SYSTEM, build=build, sessions=True, unpromised={unpromised})
"""


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("addition", "skipped"),
    [
        ("", False),
        (REJECTING.format(unpromised=()), True),
        (REJECTING.format(unpromised=("linearizability",)), False),
    ],
    ids=["forwards", "rejects", "has no other workload"],
)
def test_reads_are_not_compared_if_only_one_node_serves_them(tmp_path, addition, skipped):
    (tmp_path / "mine.py").write_text(PROTOCOL + addition)
    prepared = prepare(RunSpec(system=str(tmp_path / "mine.py"), recovery_s=0.5))
    assert list(prepared.skipped) == ["lww-register"] * skipped
    assert ("lww-register" in prepared.space.workloads) is not skipped


PICKY = """
import msgspec
import splitbrain

def build(*arguments, inner=SYSTEM.build):
    core = inner(*arguments)
    handle = core.handle
    def picky(event, now):
        if isinstance(event, splitbrain.Request) and event.body["type"] == "{request}":
            return [splitbrain.Reply(event.client, event.msg_id, {answer})]
        return handle(event, now)
    core.handle = picky
    return core

SYSTEM = msgspec.structs.replace(SYSTEM, build=build)
"""


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("answer", "named", "skipped"),
    [
        ("splitbrain.error(10, 'no')", (), True),
        ("splitbrain.error(10, 'no')", ("register",), False),
        ("1 / 0", (), False),
    ],
    ids=["rejects", "named by the user", "panics"],
)
def test_a_workload_is_skipped_if_one_of_its_requests_is_rejected(tmp_path, answer, named, skipped):
    (tmp_path / "mine.py").write_text(PROTOCOL + PICKY.format(request="cas", answer=answer))
    prepared = prepare(RunSpec(system=str(tmp_path / "mine.py"), recovery_s=0.5), workload=named)
    assert ("register" in prepared.skipped) is skipped
    assert ("register" in prepared.space.workloads) is not skipped


def test_a_set_is_not_hunted_with_counters():
    prepared = prepare(RunSpec(system=str(Path(__file__).parents[3] / "benchmarks/protocols/delta_set.py")))
    assert set(prepared.skipped) == {"g-counter", "pn-counter"}
    assert "g-set" in prepared.space.workloads
