"""Which workloads a hunt of a simulated protocol leaves out."""

import pytest

from harness.cli.init_templates import PROTOCOL
from harness.hunting.preparation import prepare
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
