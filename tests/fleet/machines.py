"""The machines of a fleet."""

from __future__ import annotations

import http.client
import os
import secrets
import shutil
import signal
from pathlib import Path

import pytest

from fleet.local import Local
from fleet.ports import Addresses
from nodes.tcp.settings import address
from tests.fleet.processes import until


class Machines:
    """Directories with loopback addresses of their own. ``network`` changes all addresses."""

    def __init__(self, call, root, monkeypatch):
        self.call, self.root, self.monkeypatch = call, root, monkeypatch
        self.network = f"127.{secrets.randbelow(200) + 20}.{secrets.randbelow(200)}"

    def host(self, name):
        return f"{self.network}.{ord(name[0])}"

    def run(self, name, *words):
        (self.root / name).mkdir(exist_ok=True)
        self.monkeypatch.chdir(self.root / name)
        return self.call("fleet", *words)

    def ok(self, name, *words):
        called = self.run(name, *words)
        assert called.code == 0, called
        return called

    def local(self, name):
        return Local(self.root / name)

    def node(self, name):
        (process,) = self.local(name).processes.values()
        return process

    def seed(self, name):
        return Addresses.of(self.node(name).address).client

    def found(self, strategy, names):
        if strategy == "gossip":
            hosts = ("up", "--strategy", "gossip", "--hosts")
            for name in names:
                key = ("--key-file", f"../{names[0]}/.fleet/key") if name != names[0] else ()
                # The first address that can be bound is taken, and all are local here.
                self.ok(name, *hosts, ",".join(map(self.host, names)), *key)
            return
        self.ok(names[0], "up", "--strategy", strategy, "--host", self.host(names[0]))
        self.join(names[1:], names[0])

    def join(self, names, seed):
        for name in names:
            key = f"../{seed}/.fleet/key"
            self.ok(name, "up", "--join", self.seed(seed), "--key-file", key, "--host", self.host(name))

    def await_voters(self, name):
        with self.local(name).client() as fleet:
            until(lambda: len((fleet.topology() or {"voters": "abc"})["voters"]) == 3)

    def kill(self, *names):
        for node in map(self.node, names):
            os.kill(node.pid, signal.SIGKILL)
            until(lambda: not node.up)  # noqa: B023

    def save(self, name):
        shutil.copytree(self.local(name).root, self.root / f"{name}.saved")

    def restore(self, name, *, in_place=False):
        if not in_place:
            shutil.rmtree(self.local(name).root)
        shutil.copytree(self.root / f"{name}.saved", self.local(name).root, dirs_exist_ok=True)

    def roll_back(self, name):
        """Restore as ``rsync -a`` does, which leaves alone the files whose modification time is the same."""
        saved = self.root / f"{name}.saved"
        for path in filter(Path.is_file, saved.rglob("*")):
            target = self.local(name).root / path.relative_to(saved)
            if target.stat().st_mtime_ns != path.stat().st_mtime_ns:
                shutil.copy2(path, target)

    def token(self, name):
        with self.local(name).client() as fleet:
            return fleet.lock(secrets.token_hex(4), holder="me", wait_s=10).token

    def health(self, name):
        page = http.client.HTTPConnection(*address(Addresses.of(self.node(name).address).metrics))
        page.request("GET", "/healthz")
        status = page.getresponse().status
        page.close()
        return status


@pytest.fixture
def machines(call, tmp_path, monkeypatch):
    yield Machines(call, tmp_path, monkeypatch)
    for root in tmp_path.glob("*/.fleet"):
        Local(root.parent).stop()
