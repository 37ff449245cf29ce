"""How a stack's operator treats a service that exits with status 0. The stack and the cluster are stand-ins."""

from __future__ import annotations

import asyncio
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest

from harness.live.compose.cluster import StackOperator
from harness.live.compose.rewrite import Replica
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
    operator = StackOperator(subject, Path(), stack, {name: service}, 1)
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
