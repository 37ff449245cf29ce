"""How a stack's operator treats services that exit. The stack and the cluster are stand-ins."""

from __future__ import annotations

import asyncio
from functools import partial
from pathlib import Path
from unittest.mock import AsyncMock, MagicMock, Mock

import pytest

from harness.live import slow_starts
from harness.live.compose.cluster import StackOperator
from harness.live.compose.rewrite import Replica
from harness.live.compose.stack import Stack
from harness.live.errors import StartError
from harness.systems.compose.adapter import ComposeAdapter
from harness.systems.compose.project import Project, Settings


@pytest.mark.parametrize(
    ("name", "is_after_faults", "health"),
    [("seed-worker", False, []), ("seed-worker", True, [None]), ("worker", True, [False])],
)
def test_only_an_exit_before_the_faults_shows_a_job(name: str, is_after_faults: bool, health: list) -> None:
    project = Project((), Settings(), {"services": {name: {}}})
    stack = Mock(project=project, replicas={name: Replica(name, name, name)}, finished=set())
    service = Mock(policy={"Name": "no"}, trouble=AsyncMock(return_value="exited"), last_check=AsyncMock())
    subject = Mock(adapter=Mock(spec=ComposeAdapter), families=["kill"])
    operator = StackOperator(subject, Path(), stack, AsyncMock(), {name: service}, 1)
    member = Mock(runner=Mock(exit_status=0))
    member.name = name
    cluster = Mock(member=lambda _: member, up=lambda _: False, is_kept_down=stack.finished.__contains__)
    cluster.startup.rules.timeout_s = 0
    operator.cluster = cluster
    if is_after_faults:
        asyncio.run(operator.set_up())
    operator.restart_delay_s(member)
    asyncio.run(operator.await_recovery())
    assert [call.args[2]["healthy"] for call in cluster.note.call_args_list] == health


def starting(restarts: int, trouble: str) -> StackOperator:
    """Return the operator of a stack whose start never ends. ``front`` is not ready, and ``app`` has ``trouble``."""
    troubles = {"front": "does not listen", "app": trouble}
    state = {"Status": "restarting", "Running": True, "Restarting": True, "ExitCode": 7}
    stack = Mock(
        project=Project((), Settings(), {"services": {name: {} for name in troubles}}),
        replicas={name: Replica(name, name, name) for name in troubles},
        containers={name: Mock(id=name) for name in troubles},
        versions=None,
        start=AsyncMock(),
        clues=lambda node, *_: f"log-of-{node}",
    )
    stack._client.api.inspect_container = lambda n: {"RestartCount": restarts * (n == "app"), "State": state}
    stack.crash_loop = partial(Stack.crash_loop, stack)
    services = {
        name: Mock(state=AsyncMock(return_value=state), trouble=AsyncMock(return_value=why))
        for name, why in troubles.items()
    }
    return StackOperator(Mock(adapter=Mock(spec=ComposeAdapter)), Path(), stack, AsyncMock(), services, 0.5)


@pytest.mark.parametrize(
    ("restarts", "trouble", "slow_s", "reported", "blamed"),
    [
        (3, "is restarting", 60, ["app"], "status 7.*log-of-app"),
        (2, "is restarting", 60, [], "log-of-front"),
        (3, "", 60, [], "log-of-front"),
        (0, "", 0, ["front"], "log-of-front"),
    ],
)
def test_a_start_names_once_what_it_waits_for(
    monkeypatch: pytest.MonkeyPatch, restarts: int, trouble: str, slow_s: int, reported: list, blamed: str
) -> None:
    monkeypatch.setattr("harness.live.compose.cluster.WATCH_S", 0.01)
    monkeypatch.setattr("harness.live.compose.cluster.SLOW_S", slow_s)
    lines: list[str] = []
    with slow_starts.reported_to(lines.append), pytest.raises(StartError, match=blamed):
        asyncio.run(starting(restarts, trouble).prepare())
    assert [line.rpartition("log-of-")[2] for line in lines] == reported


@pytest.mark.parametrize(
    ("workload", "expected"), [("drivers", ["app", "cache"]), ("lin-kv", ["app", "cache", "db"])]
)
def test_a_service_that_only_checks_use_has_no_connection_from_clients(
    workload: str, expected: list[str]
) -> None:
    services = {"app0": "app", "app1": "app", "cache": "cache", "db": "db"}
    stack = MagicMock(replicas={node: Mock(service=service) for node, service in services.items()})
    stack.project.services = {}
    stack.traffic.return_value = {"connections": []}
    stack.pod_for.return_value = AsyncMock()
    subject = Mock(adapter=Mock(spec=ComposeAdapter, groups=()))
    subject.spec.workload = workload
    operator = StackOperator(subject, Path(), stack, AsyncMock(), dict.fromkeys(services, Mock()), 1)
    operator.cluster = Mock(driven_nodes={"app0"}, checked_nodes={"app1", "db"})

    async def main() -> None:
        for node in services:
            await operator.dial(node, 1)
        await operator.close()

    asyncio.run(main())
    assert operator.figures()["connections"] == [("clients", service) for service in expected]
