"""Drivers and checks for an order service on DBOS Transact 3.9.0.

    pip install 'psycopg[binary]'    # beside Splitbrain, for these checks
    pip install --python-version 3.11 --only-binary :all: --target examples/dbos/vendor dbos==3.9.0

The image has Python 3.11, and copies that directory.
Where no image registry is reachable, set BASE_IMAGE to a local Debian 12 image that has apt.
"""

import json
from collections import defaultdict
from contextlib import suppress
from typing import Any
from urllib.request import urlopen

import psycopg

from splitbrain import Violation

APPS = ("east", "west")
LIMITS = {"packer": 3, "printer": 1}  # the queue's global concurrency, and one deduplication ID


def post(stack: Any, app: str, path: str) -> str:
    with urlopen(f"http://{stack[app].address(8000)}/{path}", b"", timeout=2) as reply:
        return reply.read().decode()


def sql(stack: Any, query: str) -> list[Any]:
    host, port = stack["db"].address(5432).rsplit(":", 1)
    with psycopg.connect(
        host=host,
        port=port,
        user="postgres",
        connect_timeout=2,
        tcp_user_timeout=3000,
        keepalives_idle=2,
        autocommit=True,
    ) as db:
        return db.execute(query).fetchall()


def order(stack: Any, n: int) -> None:
    """Sends the order to both services. Its workflow ID must make the second request harmless."""
    post(stack, APPS[n % 2], f"order/{n}")
    with suppress(OSError):
        post(stack, APPS[1 - n % 2], f"order/{n}")


def report(stack: Any, n: int) -> str:
    return post(stack, APPS[n % 2], f"report/{n}")


def no_entry_twice(stack: Any, calls: list[Any]) -> None:
    twice = sql(stack, "SELECT n, entry FROM ledger GROUP BY n, entry HAVING count(*) > 1")
    if twice:
        raise Violation(f"transactions committed twice: {twice}")


def no_workflow_fails(stack: Any, calls: list[Any]) -> None:
    failed = sql(
        stack,
        "SELECT workflow_uuid, status FROM dbos.workflow_status "
        "WHERE status NOT IN ('ENQUEUED', 'PENDING', 'SUCCESS')",
    )
    assert not failed, f"workflows ended although their code raises nothing: {failed}"


def limits_hold(stack: Any, calls: list[Any]) -> None:
    uses = []
    for app in APPS:
        with urlopen(f"http://{stack[app].address(8000)}/", timeout=2) as reply:
            uses += [json.loads(line) for line in reply if line.endswith(b"\n")]
    for resource, _, moment, _ in uses:
        users = [n for other, n, start, end in uses if other == resource and start <= moment < end]
        assert len(users) <= LIMITS[resource], f"{users} used the {resource} at once"


def all_complete(stack: Any, calls: list[Any]) -> None:
    """After a long outage, a call that timed out can start its workflow late, and fail this check wrongly."""
    unfinished = sql(
        stack,
        "SELECT workflow_uuid, status, executor_id FROM dbos.workflow_status "
        "WHERE status IN ('ENQUEUED', 'PENDING') ORDER BY created_at",
    )
    assert not unfinished, f"{len(unfinished)} workflows are unfinished, first {unfinished[:3]}"
    failed = sql(stack, "SELECT workflow_uuid FROM dbos.workflow_status WHERE status <> 'SUCCESS'")
    ended_badly = {name for (name,) in failed}  # `no_workflow_fails` reports these
    ledger = defaultdict(list)
    for n, entry in sql(stack, "SELECT n, entry FROM ledger ORDER BY entry"):
        ledger[n].append(entry)
    for call in calls:
        if call.driver == "report":
            expected = [] if call.result == "duplicate" else ["reported"]
        else:
            expected = ["closed packed sent None", "reserved", "shipped"] if call.n % 3 else ["refused"]
        allowed = [expected] if call.ok else [expected, []]
        if f"{call.driver}-{call.n}" not in ended_badly:
            assert ledger[call.n] in allowed, f"{call.driver} {call.n} has the entries {ledger[call.n]}"


drivers = [order, order, order, report]
always = [no_entry_twice, no_workflow_fails, limits_hold]
eventually = [all_complete]
