"""A hunt sends a protocol only the requests that it declares, and says why a run could not start."""

from pathlib import Path

import pytest

from harness.hunting.recipes.simulated import dense_runs, stepped_runs
from harness.planning.random_streams import Streams
from tests.command_line import Call
from tests.text import mentions
from workloads import registry as workloads

WITHOUT_CAS = """
from msgspec.structs import replace
from nodes.raft.system import SYSTEM as RAFT

SYSTEM = replace(RAFT, name="plain", requests=frozenset({"read", "write"}), membership=None)
"""
HUNT = "hunt --system plain.py --workload register --runs 0 --short-runs 12 --seed 1 --jobs 1"


@pytest.mark.usefixtures("no_first_pass")
def test_a_protocol_without_cas_is_hunted(call: Call) -> None:
    Path("plain.py").write_text(WITHOUT_CAS)
    called = call(*HUNT.split())
    assert (called.code, called.err) == (0, "")


def test_the_reason_why_a_run_could_not_start_is_printed(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    Path("plain.py").write_text(WITHOUT_CAS)
    monkeypatch.setattr(stepped_runs, "conflicting_options", lambda *_: {"cas_percent": 30})
    called = call(*HUNT.split())
    assert called.code == 254
    assert mentions(called.err, "sends cas", "plain.py")


@pytest.mark.parametrize(
    ("name", "unused"),
    [
        ("store", {"cas_percent"}),
        ("lease", {"renew_percent", "use_percent"}),
        ("tasks", {"fail_percent", "release_percent", "list_percent", "change_percent"}),
    ],
)
def test_no_mix_turns_on_a_missing_request(name: str, unused: set[str]) -> None:
    workload = workloads.get(name)
    least = frozenset(workload.requests).difference(workload.spare)

    def drawn(requests: frozenset[str]) -> set[str]:
        streams = (Streams(seed).stream("mix") for seed in range(10))
        return {option for s in streams for option in dense_runs.conflicting_options(s, name, requests)}

    assert drawn(least.union(workload.requests, *workload.extras)) - drawn(least) == unused
