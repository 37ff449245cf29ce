"""The steps of a deployment, on a stack and a cluster that are stand-ins."""

from __future__ import annotations

import asyncio
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import docker.errors
import pytest

from harness.errors import UsageError
from harness.live.compose.deployment import Deployment
from harness.live.compose.rewrite import Replica
from harness.systems.compose.old_version import Trees
from harness.systems.compose.project import Project, Settings
from harness.systems.compose.upgrade import Upgrade
from nemeses.types.upgrade import NEW

SERVICES = {
    "migrate": {},
    "app": {"depends_on": {"migrate": {"condition": "service_completed_successfully"}}},
}


def deployment(*failures: str) -> Deployment:
    """Return a deployment among other faults. The attempts of its migration end in these ways; "" is a success."""
    project = Project((), Settings(), {"services": SERVICES})
    upgrade = Upgrade(project, project, Trees(Path("old"), Path("new")), dict.fromkeys(SERVICES, "`image`"))
    replicas = {name: Replica(name, name, name) for name in SERVICES}
    stack = Mock(replicas=replicas, finished=set(), deploy=AsyncMock())
    made = Deployment(Mock(families=["upgrade", "kill"]), upgrade, stack, AsyncMock(), {"app": Mock()}, 1)
    made.cluster = Mock(nodes=["app"], spawn=lambda coroutine: coroutine.close())
    made.cluster.dependents = AsyncMock(release=Mock())
    made.cluster.startup.rules.timeout_s = -1  # no time for another attempt
    made._attempt = AsyncMock(side_effect=failures)
    return made


async def deploy(made: Deployment) -> None:
    await made.installing("app", NEW)
    await made.starting(SimpleNamespace(name="app", runner=Mock()))
    await made.await_recovery()


def test_an_error_of_the_engine_in_a_step_is_one_line() -> None:
    made = deployment("")
    made._stack.deploy.side_effect = docker.errors.APIError("disk full")
    with pytest.raises(UsageError, match=r"docker.*disk full"):
        asyncio.run(deploy(made))


@pytest.mark.parametrize(
    ("failures", "health"), [([""], []), (["exited", ""], [None]), (["exited", "exited"], [False])]
)
def test_a_step_that_a_job_has_prevented_does_not_pass(failures: list[str], health: list[object]) -> None:
    made = deployment(*failures)
    asyncio.run(deploy(made))
    assert [call.args[2]["healthy"] for call in made.cluster.note.call_args_list] == health
    assert made._stack.deploy.called == (not health)
