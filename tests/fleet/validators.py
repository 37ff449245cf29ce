"""Validators for tests."""

from __future__ import annotations

from collections import defaultdict
from itertools import count

from fleet.bft.config import BoardConfig
from fleet.bft.member import BoardMember
from fleet.quorum import agreed
from nodes.bft import ed25519, keys
from nodes.bft.messages import (
    Command,
    command_bytes,
    reply_bytes,
)
from nodes.kernel import Now, Request
from tests.nodes.bft.chain import Chain

START = 1_800_000_000_000
CONFIG = BoardConfig()
OPERATOR, AGENT, OTHER = (keys.derived_key(CONFIG.chain, name) for name in (keys.CLIENTS, "a", "b"))
LOCK = {"type": "lock", "name": "l", "holder": "h", "lease_ms": 5000}
PUT = {"type": "put", "key": "k", "value": 1}


class Validators(Chain):
    """``ms`` is the true time, and ``skew`` the error of each validator's wall clock."""

    def __init__(self, **config):
        self.ms, self.skew, self.numbers = START, defaultdict(int), count(1)
        super().__init__(member=BoardMember, settings=BoardConfig, **config)
        for name, key in (("a", AGENT), ("b", OTHER)):
            self.call({"type": "issue", "name": name, "key": ed25519.public_key(key)})

    def now(self, name):
        return Now((self.ms - START) * 10**6, (self.ms + self.skew[name]) * 10**6)

    def signed(self, body, key=OPERATOR, client=None):
        by, number = ed25519.public_key(key), next(self.numbers)
        client = client or f"{number}-{by[:20]}"
        body = {"by": by, "expires": self.ms + self.skew["client"] + 60_000, **body}
        signature = ed25519.sign(key, command_bytes(CONFIG.chain, client, number, body))
        return Request(client, number, {**body, "signature": signature})

    def send(self, request):
        self.replies.pop((request.client, request.msg_id), None)
        for name in self.names:
            if name not in self.away:
                self.give(name, request)
        self.settle()
        return request

    def reply(self, request):
        """Return what a client accepts."""
        good = {}
        for name, body in self.replies.get((request.client, request.msg_id), {}).items():
            rest = {field: value for field, value in body.items() if field != "signature"}
            key = keys.derived(CONFIG.chain, self.names).members[name]
            message = reply_bytes(CONFIG.chain, request.client, request.msg_id, rest)
            if ed25519.is_signed(key, body.get("signature", ""), message):
                good[name] = rest
        return agreed(good, 4)

    def call(self, body, key=OPERATOR):
        request = self.send(self.signed(body, key))
        self.wait(0)
        return self.reply(request)

    def wait(self, ms):
        self.ms += ms
        for timer in ("wake", "status", "propose", "prevote", "precommit") * 2:
            self.pass_time(timer)

    def ledger(self, name="n0"):
        return self.members[name].core.ledger

    def is_locked(self):
        return bool(self.ledger().machine.claims.on_locks)

    def proposer(self):
        return self.names[self.members["n0"].core.height % 4]


def command(request):
    body = dict(request.body)
    signature = body.pop("signature")
    return Command(request.client, request.msg_id, body, signature)


def is_valid(chain, *batch):
    return chain.ledger().is_valid(batch, "", chain.config.batch_max, (chain.ms, chain.ms))
