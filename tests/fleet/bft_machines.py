"""The machines of a BFT fleet."""

from __future__ import annotations

import io
import re
import secrets
from contextlib import contextmanager, redirect_stderr, redirect_stdout

import pytest

from fleet import local
from fleet.client import Fleet
from fleet.local import Local
from fleet.ports import Addresses
from harness.cli import main
from tests.command_line import Called
from tests.fleet.processes import until

VALIDATORS = ("n1", "n2", "n3", "n4")
LIAR, THIEF = "n4", "mallory"


class Machines:
    def __init__(self, root):
        self.root = root
        self.network = f"127.{secrets.randbelow(200) + 20}.{secrets.randbelow(200)}"

    def run(self, name, *words, command="fleet"):
        (self.root / name).mkdir(exist_ok=True)
        with (
            pytest.MonkeyPatch.context() as patch,
            redirect_stdout(io.StringIO()) as out,
            redirect_stderr(io.StringIO()) as err,
        ):
            patch.chdir(self.root / name)
            patch.setenv("XDG_CONFIG_HOME", str(self.root / f"{name}.config"))
            if name == LIAR:  # a node lies on request only if it was started for fault injection
                start = local.start
                patch.setattr(local, "start", lambda command, *rest: start([*command, "--power"], *rest))
            code = main([command, *words])
        return Called(code, out.getvalue(), err.getvalue())

    def ok(self, name, *words, command="fleet"):
        called = self.run(name, *words, command=command)
        assert called.code == 0, called
        return called.out

    def status(self, name, *words):
        """Return the first status that names a validator. On a busy machine, the command may give up too soon."""
        calls = []

        def is_complete():
            calls.append(called := self.run(name, "status", *words))
            return called.code == 0 and "evidence.json" in called.out + called.err

        until(is_complete)
        return calls[-1].out

    def card(self, name):
        printed = self.ok(name, "up", "--strategy", "bft", "--host", f"{self.network}.{name[1:]}")
        return re.search(r"\w{64}@\S+", printed)[0]

    def set_up(self):
        self.ok("operator", "up", "--validators", ",".join(map(self.card, VALIDATORS)))
        for name in VALIDATORS:
            self.ok(name, "up", "--genesis", "../operator/.fleet/genesis.json")

    def operator(self, name="operator"):
        (path,) = self.root.glob(f"{name}.config/splitbrain/*")
        return Fleet(identity=str(path), patience_s=120)

    def issue(self, agent):
        self.ok("operator", "agents", "issue", agent, str(path := self.root / f"{agent}.json"))
        return str(path)

    def process(self, name):
        return Local(self.root / name).processes[name]

    def ask(self, name, kind, /, **fields):
        """Send an unsigned request to one validator, with the shared key from the liar's directory."""
        client = Addresses.of(self.process(name).address).client
        with Fleet(client, str(self.root / LIAR / ".fleet/key"), patience_s=60) as fleet:
            return fleet.request(kind, **fields)

    def lie(self, way):
        """Change the liar's behaviour, and return the number of its lies so far."""
        lie = None if way is None else {"way": way, "victims": ["n1"], "share_ppm": 700_000, "span_ms": 100}
        return self.ask(LIAR, "splitbrain_lie", lie=lie)["lies"]


@contextmanager
def machines_in(root):
    try:
        yield Machines(root)
    finally:
        for folder in root.glob("*/.fleet"):
            Local(folder.parent).stop()
