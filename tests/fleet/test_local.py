"""Members of a fleet as processes of this machine, which outlive who started them."""

from __future__ import annotations

import json
import socket
from urllib.request import urlopen

import pytest

from fleet import ports
from fleet.cli.up import _create
from fleet.errors import Refused
from fleet.local import Local, free_name, members
from fleet.ports import free_port

HERE = "127.0.0.1"


@pytest.fixture
def local(tmp_path):
    local = Local(tmp_path)
    local.create()
    first = {"n1": f"{HERE}:{free_port(HERE)}"}
    local.save_members(first)
    local.start("n1", first["n1"], first)
    try:
        local.await_ready()
        yield local
    finally:
        local.stop()


@pytest.mark.nightly
def test_a_fleet_replaces_its_only_member_grows_and_keeps_its_notes(local):
    with local.client() as fleet:
        fleet.put("plan", "x")
    local.join("n2", HERE, instead_of="n1")
    local.remove("n1")
    local.join("n3", HERE)
    with local.client() as fleet:
        assert set(members(fleet)) == {"n2", "n3"}
        assert fleet.get("plan").value == "x"
    described = json.loads((local.root / "fleet.json").read_text())
    assert set(described["members"]) == {"n2", "n3"}
    assert local.stop() == ["n2", "n3"]
    assert local.restart() == ["n2", "n3"]
    local.await_ready()
    with local.client() as fleet:
        assert fleet.get("plan").value == "x"


@pytest.mark.nightly
def test_the_figures_are_at_metrics(local):
    with local.client() as fleet:
        fleet.add("t")
    described = json.loads((local.root / "fleet.json").read_text())
    page = urlopen(f"http://{described['members']['n1']['metrics']}/metrics").read().decode()
    assert "\nsplitbrain_tasks_ready 1\n" in page


@pytest.mark.nightly
def test_a_member_that_cannot_start_says_why(local):
    local.stop()
    host, _, port = local.processes["n1"].address.rpartition(":")
    with socket.create_server((host, int(port))):
        local.restart()
        with pytest.raises(Refused, match=r"n1 .* in use"):
            local.await_ready()


def test_names_are_not_given_twice():
    assert free_name([]) == "n1"
    assert free_name(["n1", "n3", "other"]) == "n4"


def test_a_stranger_address():
    with pytest.raises(Refused, match="cannot listen on 203"):
        free_port("203.0.113.9")


def test_a_chosen_port_is_not_chosen_again_before_its_node_listens(monkeypatch):
    port = free_port(HERE)
    monkeypatch.setattr(ports, "PORTS", [port])
    monkeypatch.setattr(ports, "PORT_ATTEMPTS", 1)
    with pytest.raises(Refused):
        free_port(HERE)
    assert ports.is_free(HERE, port)


def test_nodes_on_one_named_host_get_different_ports(tmp_path, monkeypatch):
    for method in ("start", "await_ready"):
        monkeypatch.setattr(Local, method, lambda *_: None)
    _create(Local(tmp_path), 3, "127.0.0.77", 0)
    assert len(set(Local(tmp_path).saved_members.values())) == 3
