"""What counts as the effect of a pause on a service, whose pod is a stand-in."""

from __future__ import annotations

import asyncio
from unittest.mock import MagicMock, Mock

import pytest

from harness.live.compose import service
from harness.live.third_party.sockets import ESTABLISHED, Socket
from harness.systems.compose.project import Project, Settings

CLOSE_WAIT = 8
ABANDONED = Socket("10.0.0.2", 40000, "10.0.0.3", CLOSE_WAIT, 1)
IDLE = Socket("10.0.0.2", 40001, "10.0.0.3", ESTABLISHED, 20)


@pytest.mark.parametrize(("arrived", "stalled"), [(0, 0), (5, 1)])
def test_data_that_was_unread_before_a_pause_is_no_effect(
    monkeypatch: pytest.MonkeyPatch, arrived: int, stalled: int
) -> None:
    tables = [[ABANDONED, IDLE], [ABANDONED, IDLE._replace(unread=IDLE.unread + arrived)]]
    monkeypatch.setattr(service, "sockets_at", Mock(side_effect=tables))
    worker = service.Service(MagicMock(project=Project((), Settings(), {})), Mock(), "worker", ())
    assert asyncio.run(worker.stalled_traffic(is_paused=False)) == 0
    assert asyncio.run(worker.stalled_traffic(is_paused=True)) == stalled
