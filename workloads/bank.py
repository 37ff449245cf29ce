"""Jepsen's bank workload: clients transfer money between accounts and read all balances, whose total must not change.

The request ``transfer {from, to, amount}`` is specific to Splitbrain's nodes. Balances are read in one transaction.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from checkers.history import Op
from checkers.operations import Operation
from workloads.generators import Context, Gen, Spec, each_thread, fn, one
from workloads.options import Option, resolve
from workloads.port import Call, Workload
from workloads.probes import Send, Step, on_keys, request
from workloads.replies import Micros, field, ok

ACCOUNTS = tuple(range(8))
BALANCE = 10
"""the initial balance of each account"""

OPTIONS = (
    Option("read_percent", 50, 0, 100, "percentage of operations that are reads; the rest are transfers"),
    Option("max_transfer", 5, 1, 1_000, "maximum amount of a transfer"),
)


class BankClient:
    """A client that reads all balances in one transaction and sends each transfer as a single request."""

    async def invoke(self, op: Op, node: str, call: Call) -> Op:
        if op.f == "transfer":
            reply = await call(node, {"type": "transfer", **op.value})
            completion = ok(op, node, op.value)
        else:
            reply = await _read_all(node, call)
            completion = ok(op, node, _balances(reply))
        completion.statements = reply.get("statements")
        return completion


async def _read_all(node: str, call: Call) -> dict[str, Any]:
    return await call(node, {"type": "txn", "txn": [["r", account, None] for account in ACCOUNTS]})


def _balances(reply: dict[str, Any]) -> dict[str, Any]:
    return {str(account): balance for _, account, balance in field(reply, "txn", Micros)}


async def is_set_up(node: str, call: Call) -> bool:
    """Return whether the node shows every account with its initial balance."""
    return _balances(await _read_all(node, call)) == {str(account): BALANCE for account in ACCOUNTS}


def setup(nodes: tuple[str, ...]) -> list[tuple[str, dict[str, Any]]]:
    """Return the (node, request) pairs that create the accounts."""
    return [(nodes[0], {"type": "write", "key": account, "value": BALANCE}) for account in ACCOUNTS]


def generator(options: dict[str, Any]) -> Gen:
    """Return the generator of the main phase, which never ends."""
    o = resolve("bank", OPTIONS, options)

    def next_one(ctx: Context) -> Spec:
        stream = ctx.stream
        if stream.below(100) < o["read_percent"]:
            return "read", None, None
        giver, taker = stream.below(len(ACCOUNTS)), stream.below(len(ACCOUNTS) - 1)
        taker += taker >= giver
        amount = stream.between(1, o["max_transfer"])
        return "transfer", None, {"from": ACCOUNTS[giver], "to": ACCOUNTS[taker], "amount": amount}

    return fn(next_one)


def final(options: dict[str, Any]) -> Gen:
    """Read once on every thread."""
    resolve("bank", OPTIONS, options)
    return each_thread(one("read"))


def _transfer_with(account: int) -> Step:
    """Return a transfer that cannot overdraw: it takes 1 from the richest account, which may be ``account``."""

    async def attempt(send: Send, _number: int) -> None:
        balances = await send("read")
        amounts = {name: balances.get(str(name)) for name in ACCOUNTS}
        giver = max(ACCOUNTS, key=lambda name: amounts[name] if type(amounts[name]) is int else 0)
        taker = account if account != giver else (account + 1) % len(ACCOUNTS)
        await send("transfer", None, {"from": giver, "to": taker, "amount": 1})

    return Step("transfer", attempt)


def probe(operations: Sequence[Operation]) -> list[Step]:
    """Read all accounts, and transfer money to those whose last transfers failed."""
    transfers = (done for done in operations if done.invoke.f == "transfer")
    accounts = ((done.invoke.value[role], done) for done in transfers for role in ("from", "to"))
    accesses = [("transfer", account, done) for account, done in accounts if account in ACCOUNTS]
    return [request("read"), *on_keys(accesses, {"transfer": _transfer_with})]


WORKLOAD = Workload(
    name="bank",
    doc="Transfers between eight accounts, each of which starts with a balance of 10. Finds wrong totals and "
    "lost transfers.",
    protocol="`write` (key, value) sets a balance during setup. `transfer` (from, to, amount) must reject "
    "overdrafts. `txn` (txn) reads all accounts, as in `txn-rw-register`.",
    client=BankClient,
    generator=generator,
    final=final,
    probe=probe,
    reads=frozenset({"read"}),
    checkers=("bank", "stats", "availability", "progress"),
    requests=("write", "txn", "transfer"),
    setup=setup,
    is_set_up=is_set_up,
    checker_options={"accounts": list(ACCOUNTS), "total": BALANCE * len(ACCOUNTS), "balance": BALANCE},
    options=OPTIONS,
)
