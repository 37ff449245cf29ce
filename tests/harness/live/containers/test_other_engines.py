"""Podman and rootless Docker, as mocks of their answers."""

import asyncio
import os
from unittest.mock import Mock

import docker.errors
import pytest

from harness.errors import UsageError
from harness.live.containers.container import ContainerRunner
from harness.live.containers.engine import Engine, make_network


@pytest.mark.parametrize("words", ["Pool overlaps", "subnet is already used"])
def test_a_subnet_that_is_taken_is_skipped(words):
    client = Mock()
    client.networks.create.side_effect = [docker.errors.APIError(words), "network"]
    assert make_network(client, "name", {})[0] == "network"


@pytest.mark.parametrize(
    ("options", "user"),
    [(["name=seccomp", "name=rootless"], "0:0"), (["name=seccomp"], "7:8"), (None, "7:8")],
)
def test_containers_run_as_the_owner_of_their_directory(monkeypatch, options, user):
    monkeypatch.setattr(os, "getuid", lambda: 7)
    monkeypatch.setattr(os, "getgid", lambda: 8)
    engine = Engine.__new__(Engine)
    engine.client = Mock(info=lambda: {"SecurityOptions": options})
    assert engine.user == user


def test_a_kill_ends_in_an_error_if_the_engine_has_gone(tmp_path, monkeypatch):
    monkeypatch.setattr("harness.live.containers.container.EXIT_S", 0.01)
    member = ContainerRunner("n0", tmp_path, Mock(), Mock(), Mock())
    member.up, member.container = True, Mock(kill=Mock(side_effect=docker.errors.DockerException))
    with pytest.raises(UsageError, match=r"n0 .*engine"):
        asyncio.run(member.kill())
