"""Keys stay off the disk, also on a Python without ``os.memfd_create``, such as conda-forge's."""

import os
from pathlib import Path
from unittest.mock import Mock

import pytest

from fleet.cli import up
from nodes.files import in_memory
from nodes.tcp.tls import Encryption


@pytest.fixture(autouse=True, params=["as built", "missing", "rejected"])
def memfd(request, monkeypatch):
    if request.param == "missing":
        monkeypatch.delattr(os, "memfd_create", raising=False)
    elif request.param == "rejected":
        monkeypatch.setattr(os, "memfd_create", Mock(side_effect=PermissionError), raising=False)


def test_the_file_can_be_read_again_has_no_name_and_ends_with_the_block():
    with in_memory(b"secret") as name:
        path = Path(name)
        assert path.read_bytes() == path.read_bytes() == b"secret"
        assert path.stat().st_nlink == 0
    assert not path.exists()


def test_a_node_makes_its_certificate():
    assert Encryption(None, Mock()).certificate


def test_a_joining_machine_passes_the_key_to_its_client(monkeypatch):
    monkeypatch.setattr(up, "_first_seed", lambda _, key_file: Path(key_file).read_text())
    assert up._ask_seed("127.0.0.1:7200", "secret") == "secret"
